/**
 * A cluster without clients becomes idle: after a bounded number of entries it has no timer left, whatever was set up.
 */

import { expect, it } from 'vitest'
import { endRedrive } from '../../node/machine/delivery/redrive.ts'
import { generateId } from '../../node/machine/entry/entry.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import type { SettingChanges } from '../../wire/model/queue-settings.ts'
import { fc, fewRuns } from '../support/property.ts'
import { brokenInvariants } from './invariants/invariants.ts'
import { logAndUpgrades } from './random/restarts.ts'
import { applyWithFewComparisons } from './support/beside-model.ts'
import { encodeFrame, entryOf, type TestFrame, WALL_AHEAD_MS } from './support/frames.ts'

/**
 * Far more than the messages and queues of a random log need, and reached at once by a timer that runs again and again.
 */
const ENTRIES_MAX = 2000

/** What an operator sets last. These settings keep messages and queues moving without any client. */
const lastOverrides = fc.array(
  fc.record({
    queues: fc.constantFrom('#', 'a', 'e'),
    settings: fc.constantFrom<SettingChanges | null>(
      { ttlMs: 1 },
      { expiresMs: 5 },
      { deadLetter: { topic: 'x.y' } },
      { deadLetter: 'e' },
      null,
    ),
  }),
  { minLength: 4, maxLength: 8 },
)

it('After any log, the timers of a cluster that has lost its clients end', async () => {
  const property = fc.property(logAndUpgrades, lastOverrides, ({ log, upgrades }, overrides) => {
    const { machine } = applyWithFewComparisons(log, undefined, upgrades)
    machine.raise(MACHINE_VERSION)
    const apply = (timeMs: number, ...frames: TestFrame[]) =>
      machine.apply(
        machine.appliedIndex + 1,
        1,
        entryOf(
          timeMs,
          frames.map((frame) => encodeFrame(frame)),
        ),
      )
    const nextMs = () =>
      Math.min(machine.nextTimerMs() ?? Infinity, (machine.nextScheduleMs() ?? Infinity) - WALL_AHEAD_MS)
    const opening = { connection: 1, nonce: 1, name: 'operator', node: 'n9', bootId: 1, leaseMs: 1, detachGraceMs: 1 }
    const session = generateId(machine.appliedIndex + 1, 0)
    apply(
      machine.timeMs,
      { kind: 'node', command: { type: 'openSession', ...opening } },
      ...overrides.map((each, i): TestFrame => {
        return {
          kind: 'control',
          session,
          epoch: session,
          sequence: i + 1,
          seen: 0,
          command: { type: 'overrideSettings', ...each },
        }
      }),
    )
    expect(machine.sessions.get(session)?.lastSequence).toBe(overrides.length)
    for (const { node, bootId } of [...machine.sessions.boots()])
      apply(machine.timeMs, { kind: 'node', command: { type: 'nodeLost', node, bootId } })
    // A move of unread messages may wait for a backfill, which only a leader proposes.
    machine.inspect((state) => {
      for (const move of state.redrives.values()) if (move.movesUnread) endRedrive(state, move)
    })
    for (let i = 0; i < ENTRIES_MAX && Number.isFinite(nextMs()); i++)
      apply(Math.max(machine.timeMs, Math.ceil(nextMs())))
    expect([nextMs(), machine.inspect(brokenInvariants)]).toEqual([Infinity, []])
  })
  await fc.assert(property, { numRuns: fewRuns(150), endOnFailure: true })
})
