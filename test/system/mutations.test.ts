import { describe, expect, it } from 'vitest'
import { hunt } from '../simulation/selftest.ts'
import { breaks, systemWorker } from './mutations.ts'

/** Mutations that a few seeds detect. `npm run system -- --selftest` tests all of them. */
const quick = ['forget node commands when the leader changes', 'restore sessions that have published nothing']

describe('a mutation above Raft', () => {
  it.each(quick)('is detected by a few seeds: %s', { timeout: 120_000 }, async (name) => {
    const planted = breaks.filter((each) => each.name === name)
    expect(planted).toHaveLength(1)
    const { found } = await hunt(planted[0]!, { seeds: 40, worker: systemWorker })
    expect(found).toBeDefined()
  })

  it('without edits is not detected', { timeout: 120_000 }, async () => {
    const harmless = { name: 'none', rule: 'none', edits: [] }
    expect((await hunt(harmless, { seeds: 10, worker: systemWorker })).found).toBeUndefined()
  })
})
