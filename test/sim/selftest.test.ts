import { describe, expect, it } from 'vitest'
import { testMutation } from '../simulation/selftest.ts'
import { coreWorker, mutations } from './mutations.ts'

/** One mutation of each kind that a few seeds detect. `npm run sim -- --selftest` tests all of them. */
const quick = [
  'campaign without a pre-vote',
  'commit with less than a majority',
  'answer before the sync',
  'resolve an append before it is written',
]

describe('a mutation', () => {
  it.each(quick)('is detected by a few seeds: %s', { timeout: 120_000 }, async (name) => {
    const selected = mutations.filter((each) => each.name === name)
    expect(selected).toHaveLength(1)
    const { found } = await testMutation(selected[0]!, { seeds: 40, worker: coreWorker })
    expect(found).toBeDefined()
  })

  it('without edits is not detected', { timeout: 120_000 }, async () => {
    const harmless = { name: 'none', rule: 'none', edits: [] }
    expect((await testMutation(harmless, { seeds: 10, worker: coreWorker })).found).toBeUndefined()
  })

  it('is tested with its witness first, and with all other seeds if that one passes', {
    timeout: 120_000,
  }, async () => {
    const [mutation] = mutations.filter(({ name }) => name === 'campaign without a pre-vote')
    const options = { worker: coreWorker, seeds: 40 }
    const first = (await testMutation(mutation!, options)).found!.seed
    expect(first).toBeGreaterThan(1)
    expect((await testMutation(mutation!, { ...options, seeds: 1, witness: first })).found?.seed).toBe(first)
    expect((await testMutation(mutation!, { ...options, witness: 1 })).found?.seed).toBe(first)
  })

  it('whose text is no longer in the sources is an error, not a pass', async () => {
    const outdated = { file: 'raft/base/quorum.ts', find: 'a line that is not in the file', replace: '' }
    const mutation = { name: 'outdated', rule: 'none', edits: [outdated] }
    const testing = testMutation(mutation, { seeds: 1, worker: coreWorker })
    await expect(testing).rejects.toThrow(/'outdated' cannot be applied/)
    await expect(testing).rejects.toHaveProperty('cause.message', expect.stringMatching(/occurs 0 times/))
  })
})
