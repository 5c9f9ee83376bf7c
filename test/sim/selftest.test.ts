import { describe, expect, it } from 'vitest'
import { hunt } from '../simulation/selftest.ts'
import { breaks, coreWorker } from './mutations.ts'

/** One mutation of each kind that a few seeds detect. `npm run sim -- --selftest` tests all of them. */
const quick = [
  'campaign without a pre-vote',
  'commit with less than a majority',
  'answer before the sync',
  'resolve an append before it is written',
]

describe('a mutation', () => {
  it.each(quick)('is detected by a few seeds: %s', { timeout: 120_000 }, async (name) => {
    const planted = breaks.filter((each) => each.name === name)
    expect(planted).toHaveLength(1)
    const { found } = await hunt(planted[0]!, { seeds: 40, worker: coreWorker })
    expect(found).toBeDefined()
  })

  it('without edits is not detected', { timeout: 120_000 }, async () => {
    const harmless = { name: 'none', rule: 'none', edits: [] }
    expect((await hunt(harmless, { seeds: 10, worker: coreWorker })).found).toBeUndefined()
  })

  it('is tested with its witness first, and with all other seeds if that one passes', {
    timeout: 120_000,
  }, async () => {
    const [planted] = breaks.filter(({ name }) => name === 'campaign without a pre-vote')
    const hunting = { worker: coreWorker, seeds: 40 }
    const first = (await hunt(planted!, hunting)).found!.seed
    expect(first).toBeGreaterThan(1)
    expect((await hunt(planted!, { ...hunting, seeds: 1, witness: first })).found?.seed).toBe(first)
    expect((await hunt(planted!, { ...hunting, witness: 1 })).found?.seed).toBe(first)
  })

  it('whose text is no longer in the sources is an error, not a pass', async () => {
    const outdated = { file: 'raft/base/quorum.ts', find: 'a line that is not in the file', replace: '' }
    const planted = { name: 'outdated', rule: 'none', edits: [outdated] }
    const hunting = hunt(planted, { seeds: 1, worker: coreWorker })
    await expect(hunting).rejects.toThrow(/'outdated' cannot be applied/)
    await expect(hunting).rejects.toHaveProperty('cause.message', expect.stringMatching(/occurs 0 times/))
  })
})
