import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { type Mutation, mutate } from '../simulation/mutation.ts'
import { testMutations } from '../simulation/selftest.ts'

let folder: string
const cache = () => path.join(folder, 'witnesses.json')
const cached = () => JSON.parse(readFileSync(cache(), 'utf8'))

beforeEach(() => {
  folder = mkdtempSync(path.join(os.tmpdir(), 'meshmq-selftest-'))
})
afterEach(() => rmSync(folder, { recursive: true }))

/** Exactly one seed detects this mutation, whatever the seeds draw. `--selftest` tests those of the product. */
function failingAt(seed: number, invariant = 'planted'): Mutation {
  const result = `{ seed, failure: seed === ${seed} ? { invariant: '${invariant}' } : undefined }`
  return mutate('planted', 'none', ['test/sim/run.ts', 'return run.execute()', `return ${result}`])
}

async function selftest(mutation: Mutation, seeds: number) {
  const lines: string[] = []
  const log = (line: string) => lines.push(line)
  const detected = await testMutations([mutation], { name: 'raft', workers: 1, seeds, cache: cache(), log })
  return { detected, line: lines.join('\n') }
}

describe('a mutation', { timeout: 120_000 }, () => {
  it('whose witness is stale is found by a search, which keeps the new witness', async () => {
    writeFileSync(cache(), JSON.stringify({ planted: 9, other: 4 }))
    expect(await selftest(failingAt(3), 5)).toEqual({ detected: 1, line: expect.stringMatching(/^found +3 /) })
    expect(cached()).toEqual({ planted: 3, other: 4 })
  })

  it('is tested with its witness, also if the search would not reach that', async () => {
    writeFileSync(cache(), JSON.stringify({ planted: 9 }))
    expect(await selftest(failingAt(9), 5)).toEqual({ detected: 1, line: expect.stringMatching(/^found +9 /) })
  })

  it('is not detected by a seed beyond the search, or by a TypeError', async () => {
    const missed = { detected: 0, line: expect.stringMatching(/^NOT FOUND .*5 seeds passed/) }
    expect(await selftest(failingAt(6), 5)).toEqual(missed)
    expect(await selftest(failingAt(2, 'TypeError'), 5)).toEqual(missed)
  })

  it('whose text is no longer in the sources is an error, not a pass', async () => {
    const testing = selftest(mutate('outdated', 'none', ['raft/base/quorum.ts', 'a line that is not there', '']), 1)
    await expect(testing).rejects.toThrow(/'outdated' cannot be applied/)
    await expect(testing).rejects.toHaveProperty('cause.message', expect.stringMatching(/occurs 0 times/))
  })

  it('of a file that the simulator does not import is an error too', async () => {
    const unused = mutate('unused', 'none', ['test/simulation/main.ts', 'process.exitCode =', ''])
    await expect(selftest(unused, 1)).rejects.toThrow('a worker ended with 1')
  })
})
