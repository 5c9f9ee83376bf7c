// @needs simulation
import { expect, it } from 'vitest'
import { fc, fewRuns, hasAllRuns } from '../../../support/property.ts'
import { PRODUCER_COMMANDS } from '../../model/state.ts'
import { Chooser } from '../../random/draws.ts'
import { randomLog, randomOf } from '../../random/log.ts'
import { overload } from '../../random/overload.ts'
import { applyWithRestarts, type Restart } from '../../random/restarts.ts'
import { BUCKET_CASES } from '../../streams/random-bucket.ts'
import { PRODUCER_SECTIONS, withProducers } from './all-sections.ts'
import { ProducersBesideModel } from './beside-model.ts'
import { withRandomProducers } from './mixed-log.ts'

const ACCEPTED = ['batch', 'stored batch', ...PRODUCER_COMMANDS].map((type) => `${type} ok`)
/** Runs are added one by one until they have reached everything, but only in the full check. */
const MORE_RUNS_MAX = 40

/** Asserts the property, which removes from `missing` what it reaches. */
async function assertAndReach<T>(
  property: fc.Property<T>,
  numRuns: number,
  missing: ReadonlySet<unknown>,
): Promise<void> {
  const { seed = Date.now() } = fc.readConfigureGlobal()
  for (let more = 0; more === 0 || (more <= MORE_RUNS_MAX && missing.size > 0); more++) {
    await fc.assert(property, { numRuns: more === 0 ? numRuns : 1, seed: seed + more, endOnFailure: true })
    if (!hasAllRuns) return
  }
  expect([...missing]).toEqual([])
}

it('Readers, groups, queues and compacted streams get exactly the committed messages of random producers', async () => {
  const missing = new Set([
    ...ACCEPTED,
    ...['DiskFull', 'Fenced', 'NotFound', 'OutOfSequence', 'Precondition'].map((code) => `batch ${code}`),
    ...['initProducer Fenced', 'endTransaction Fenced', 'endTransaction Precondition'],
    ...['a feed', 'a sealed marker', 'a sealed aborted run'],
    ...['stored batch Conflict', 'stored batch OutOfSequence', 'a fed stored batch', 'a sealed aborted stored batch'],
  ])
  const property = fc.property(fc.noBias(fc.nat()), (seed) => {
    const random = new Chooser(seed)
    const both = new ProducersBesideModel(random)
    for (let i = 0; i < 60; i++) both.step(random.maybe(0.01, 360_000) ?? random.oneOf(0, 0, 1, 20, 100))
    both.finish()
    for (const each of both.seen) missing.delete(each)
  })
  await assertAndReach(property, fewRuns(40), missing)
})

it('Producers among all other features break no invariant, and restarts change nothing', async () => {
  const missing = new Set<unknown>([...ACCEPTED, ...BUCKET_CASES, ...PRODUCER_SECTIONS, 'rewrite'])
  let last: Restart | undefined
  const property = fc.property(randomLog, (log) => {
    const restarts = applyWithRestarts(withRandomProducers(log, missing), randomOf(log), true)
    for (const { sections } of restarts) for (const section of sections) missing.delete(section)
    last = restarts.at(-1) ?? last
  })
  await assertAndReach(property, fewRuns(40), missing)
  // The test of all features relies on this for its pairs of sections.
  expect([...overload(withProducers(last!)).sections]).toEqual(expect.arrayContaining(PRODUCER_SECTIONS))
})
