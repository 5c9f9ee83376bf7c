import { describe, expect, it } from 'vitest'
import { testMutation } from '../simulation/selftest.ts'
import { mutations, systemWorker } from './mutations.ts'

/** Mutations that a few seeds detect. `npm run system -- --selftest` tests all of them. */
const quick = ['forget node commands when the leader changes', 'restore sessions that have published nothing']

describe('a mutation above Raft', () => {
  it.each(quick)('is detected by a few seeds: %s', { timeout: 120_000 }, async (name) => {
    const selected = mutations.filter((each) => each.name === name)
    expect(selected).toHaveLength(1)
    const { found } = await testMutation(selected[0]!, { seeds: 40, worker: systemWorker })
    expect(found).toBeDefined()
  })

  it('without edits is not detected', { timeout: 120_000 }, async () => {
    const harmless = { name: 'none', rule: 'none', edits: [] }
    expect((await testMutation(harmless, { seeds: 10, worker: systemWorker })).found).toBeUndefined()
  })
})
