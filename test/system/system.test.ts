import { describe, expect, it } from 'vitest'
import { describeFailure, Report } from '../simulation/report.ts'
import type { RunResult } from '../simulation/result.ts'
import { minimumCoverage } from './minimum-coverage.ts'
import { type RunCounts, runSeed } from './run.ts'

/** Distinct from the seeds of `npm run sim -- system`, which begin at 1. */
const firstSeed = 2_000_001
const seeds = 20

describe('a simulated cluster with its clients', () => {
  it(`keeps every guarantee and finishes all work, for ${seeds} seeds`, {
    timeout: 600_000,
  }, async () => {
    const report = new Report<RunResult<RunCounts>>(minimumCoverage)
    for (let seed = firstSeed; seed < firstSeed + seeds; seed++) report.add(await runSeed(seed))
    expect(report.failures.map((result) => describeFailure(result, 'system'))).toEqual([])
    // The minimum coverage applies to 1,000 seeds. So few seeds only have to show some activity.
    for (const name of ['elections', 'acked', 'redeliveries', 'replies', 'crashes', 'statesCompared'] as const) {
      expect(report.perThousand(name), name).toBeGreaterThan(300)
    }
  })

  it('is deterministic: the same seed gives the same trace, and another seed a different one', async () => {
    const hashes = new Set<string>()
    for (const seed of [1, 2, 3, 4, 5]) {
      const first = await linesOf(seed)
      const second = await linesOf(seed)
      expect(second.lines).toEqual(first.lines)
      expect(second.result).toEqual(first.result)
      hashes.add(first.result.traceHash)
    }
    expect(hashes.size).toBe(5)
  })
})

async function linesOf(seed: number): Promise<{ lines: string[]; result: RunResult<RunCounts> }> {
  const lines: string[] = []
  const result = await runSeed(seed, { print: (line) => lines.push(line) })
  return { lines, result }
}
