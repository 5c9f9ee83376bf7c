/** Mixes the frames of random producers and consumers into a random log of all other features. */

import { expect } from 'vitest'
import {
  encodeEntry,
  frameCount,
  frameEnd,
  frameStart,
  generateId,
  readStamp,
} from '../../../../node/machine/entry/entry.ts'
import { type Effect, Machine } from '../../../../node/machine/index.ts'
import { viewOf } from '../../../../wire/frame.ts'
import { MACHINE_VERSION } from '../../../../wire/machine-version.ts'
import { expectEqual } from '../../../support/equal.ts'
import { brokenInvariants } from '../../invariants/invariants.ts'
import { type LogEntry, randomOf } from '../../random/log.ts'
import { RandomBucket } from '../../streams/random-bucket.ts'
import { type Applied, entriesOf } from '../../support/beside-model.ts'
import { encodeFrameFor, type TestFrame } from '../../support/frames.ts'
import { Consumers } from '../groups/consumers.ts'
import { drawCleanerFrames } from './cleaner.ts'
import { labelOf, OPENING, opening, ProducerClient } from './client.ts'

/**
 * Adds frames of producers at the ends of the log's entries, so that all ids stay the same. They use the log's streams,
 * topics and consumer groups, so its model no longer predicts the effects.
 */
export function withRandomProducers(log: readonly LogEntry[], missing: Set<unknown>): Applied {
  const machine = new Machine()
  machine.raise(MACHINE_VERSION)
  const random = randomOf(log)
  const [entries, effects]: [Uint8Array[], Effect[][]] = [[], []]
  const apply = (entry: Uint8Array, more: readonly TestFrame[], keepsFrames = true) => {
    const view = viewOf(entry)
    const length = keepsFrames ? frameCount(view) : 0
    const frames = Array.from({ length }, (_, i) => entry.subarray(frameStart(view, i), frameEnd(view, i)))
    frames.push(...more.map((frame, i) => encodeFrameFor(machine.version, entries.length + i, frame)))
    entries.push(encodeEntry(readStamp(view), frames))
    effects.push(machine.apply(entries.length, 1, entries.at(-1)!))
    expectEqual(machine.inspect(brokenInvariants), [])
  }
  const [first, ...others] = entriesOf(log, 1)
  const [session, consuming, offloading, other] = [0, 1, 2, 3].map((i) =>
    generateId(1, frameCount(viewOf(first!)) + i),
  ) as [number, number, number, number]
  // The log begins with a queue that is bound to all topics. While it is, no stream accepts a stored batch.
  const command = { type: 'unbind', queue: 'b.c', pattern: '#' } as const
  const unbinding = { kind: 'control', session: other, epoch: other, sequence: 1, seen: 0, command } as const
  apply(
    first!,
    random.chance(0.5)
      ? [OPENING, opening(21), opening(22), opening(20), unbinding]
      : [OPENING, opening(21), opening(22)],
  )
  const client = new ProducerClient(random, machine, session, ['s', 'b.s', 'x.y', 'x.y', 'own'], true)
  const consumers = new Consumers(randomOf(log), () => machine, ['s', 'b.s', 'x.y', 'own'])
  const bucket = new RandomBucket(randomOf(log), machine, offloading)
  let sequence = 0
  for (const entry of others) {
    const frames = random.chance(0.7) ? client.draw() : []
    const { command, onOutcome } = consumers.draw()
    const stamp = { session: consuming, epoch: consuming, seen: sequence, sequence: ++sequence }
    apply(entry, [
      ...frames,
      { kind: 'control', ...stamp, command },
      ...drawCleanerFrames(random, machine),
      ...bucket.draw(),
    ])
    for (const reached of bucket.check()) missing.delete(reached)
    for (const effect of effects.at(-1)!) {
      missing.delete(effect.type)
      if (effect.type === 'outcome' && effect.to.session === consuming) onOutcome(effect.outcome.code)
    }
    for (const frame of frames) {
      const { code = 'ok' } = client.learn(frame, effects.at(-1)!)
      missing.delete(`${labelOf(frame)} ${code}`)
    }
  }
  for (let left = 10; left > 0; left--) apply(entries.at(-1)!, [], false)
  expect(machine.nextTimerMs() ?? Number.POSITIVE_INFINITY).toBeGreaterThan(machine.timeMs)
  return { entries, effects, versions: entries.map(() => MACHINE_VERSION), frames: [], machine }
}
