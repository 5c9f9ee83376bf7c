/** A cluster without clients comes to rest: after a bounded number of entries it has no timer left, whatever was set up. */
import { expect, it } from 'vitest'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import { fc, runs } from '../support/property.ts'
import { applyToBoth } from './beside-model.ts'
import { encodeFrame, entryOf, type TestFrame, WALL_AHEAD_MS } from './frames.ts'
import { logAndUpgrades } from './random-restarts.ts'

/** Far more than the messages and queues of a random log need, and reached at once by a timer that runs again and again. */
const ENTRIES_MAX = 2000

it('After any log, the timers of a cluster that has lost its clients end', () => {
  const property = fc.property(logAndUpgrades, ({ log, upgrades }) => {
    const { machine } = applyToBoth(log, undefined, upgrades)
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
    for (const { node, bootId } of [...machine.bootsOf()])
      apply(machine.timeMs, { kind: 'node', command: { type: 'nodeLost', node, bootId } })
    for (let i = 0; i < ENTRIES_MAX && Number.isFinite(nextMs()); i++)
      apply(Math.max(machine.timeMs, Math.ceil(nextMs())))
    expect([nextMs(), machine.brokenInvariants()]).toEqual([Infinity, []])
  })
  fc.assert(property, { numRuns: runs(150) })
})
