import { expect, it } from 'vitest'
import {
  encodeEntry,
  frameCount,
  frameEnd,
  frameStart,
  generateId,
  readStamp,
} from '../../../node/machine/entry/entry.ts'
import { type Effect, Machine } from '../../../node/machine/index.ts'
import { viewOf } from '../../../wire/frame.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { expectEqual } from '../../support/equal.ts'
import { fc, runs } from '../../support/property.ts'
import { PRODUCER_COMMANDS } from '../model/state.ts'
import { Chooser } from '../random/draws.ts'
import { type LogEntry, randomLog, randomOf } from '../random/log.ts'
import { overload } from '../random/overload.ts'
import { applyWithRestarts, type Restart } from '../random/restarts.ts'
import { type Applied, entriesOf } from '../support/beside-model.ts'
import { encodeFrame, type TestFrame } from '../support/frames.ts'
import { PRODUCER_SECTIONS, withProducers } from './all-sections.ts'
import { ProducersBesideModel } from './beside-model.ts'
import { OPENING, ProducerClient } from './client.ts'

const ACCEPTED = ['batch', ...PRODUCER_COMMANDS].map((type) => `${type} ok`)
/** Runs are added one by one until they have reached everything. */
const MORE_RUNS_MAX = 40

/** Asserts the property, which removes from `missing` what it reaches. */
function assertAndReach<T>(property: fc.IProperty<T>, numRuns: number, missing: ReadonlySet<unknown>): void {
  const { seed = Date.now() } = fc.readConfigureGlobal()
  for (let more = 0; more === 0 || (more <= MORE_RUNS_MAX && missing.size > 0); more++) {
    fc.assert(property, { numRuns: more === 0 ? numRuns : 1, seed: seed + more, endOnFailure: true })
  }
  expect([...missing]).toEqual([])
}

it('Readers, groups, queues and compacted streams get exactly the committed messages of random producers', () => {
  const missing = new Set([
    ...ACCEPTED,
    ...['DiskFull', 'Fenced', 'NotFound', 'OutOfSequence', 'Precondition'].map((code) => `batch ${code}`),
    ...['initProducer Fenced', 'endTransaction Fenced', 'endTransaction Precondition'],
    ...['a feed', 'a sealed marker', 'a sealed aborted run'],
  ])
  const property = fc.property(fc.noBias(fc.nat()), (seed) => {
    const random = new Chooser(seed)
    const both = new ProducersBesideModel(random)
    for (let i = 0; i < 60; i++) both.step(random.maybe(0.01, 360_000) ?? random.oneOf(0, 0, 1, 20, 100))
    both.finish()
    for (const each of both.seen) missing.delete(each)
  })
  assertAndReach(property, runs(40), missing)
})

it('Producers among all other features break no invariant, and restarts change nothing', () => {
  const missing = new Set<unknown>([...ACCEPTED, ...PRODUCER_SECTIONS])
  let last: Restart | undefined
  const property = fc.property(randomLog, (log) => {
    const restarts = applyWithRestarts(withRandomProducers(log, missing), randomOf(log), true)
    for (const { sections } of restarts) for (const section of sections) missing.delete(section)
    last = restarts.at(-1) ?? last
  })
  assertAndReach(property, runs(40), missing)
  // The test of all features relies on this for its pairs of sections.
  expect([...overload(withProducers(last!)).sections]).toEqual(expect.arrayContaining(PRODUCER_SECTIONS))
})

/**
 * Adds frames of producers at the ends of the log's entries, so that all ids stay the same. They use the log's streams,
 * topics and consumer groups, so its model no longer predicts the effects.
 */
function withRandomProducers(log: readonly LogEntry[], missing: Set<unknown>): Applied {
  const machine = new Machine()
  machine.raise(MACHINE_VERSION)
  const random = randomOf(log)
  const [entries, effects]: [Uint8Array[], Effect[][]] = [[], []]
  const apply = (entry: Uint8Array, more: readonly TestFrame[], keepsFrames = true) => {
    const view = viewOf(entry)
    const length = keepsFrames ? frameCount(view) : 0
    const frames = Array.from({ length }, (_, i) => entry.subarray(frameStart(view, i), frameEnd(view, i)))
    entries.push(encodeEntry(readStamp(view), [...frames, ...more.map((frame) => encodeFrame(frame))]))
    effects.push(machine.apply(entries.length, 1, entries.at(-1)!))
    expectEqual(machine.brokenInvariants(), [])
  }
  const [first, ...others] = entriesOf(log, 1)
  apply(first!, [OPENING])
  const session = generateId(1, frameCount(viewOf(first!)))
  const client = new ProducerClient(random, machine, session, ['s', 'b.s', 'x.y', 'x.y'], true)
  for (const entry of others) {
    const frames = random.chance(0.7) ? client.draw() : []
    apply(entry, frames)
    for (const frame of frames) {
      const { code = 'ok' } = client.learn(frame, effects.at(-1)!)
      missing.delete(`${frame.kind === 'control' ? frame.command.type : 'batch'} ${code}`)
    }
  }
  for (let left = 10; left > 0; left--) apply(entries.at(-1)!, [], false)
  expect(machine.nextTimerMs() ?? Number.POSITIVE_INFINITY).toBeGreaterThan(machine.timeMs)
  return { entries, effects, versions: entries.map(() => MACHINE_VERSION), frames: [], machine }
}
