import { describe, expect, it } from 'vitest'
import { describeFailure, Report } from '../simulation/report.ts'
import type { RunResult } from '../simulation/result.ts'
import { Scheduler } from '../simulation/scheduler.ts'
import { TimedSearch } from '../simulation/timed-search.ts'
import { minimumCoverage } from './minimum-coverage.ts'
import { type RunCounts, runSeed } from './run.ts'

/** Distinct from the seeds of `npm run sim -- raft`, which begin at 1. */
const firstSeed = 1_000_001
const seeds = 60

describe('a simulated cluster', () => {
  it(`keeps Raft's guarantees and recovers, for ${seeds} seeds`, { timeout: 180_000 }, async () => {
    const report = new Report<RunResult<RunCounts>>(minimumCoverage)
    for (let seed = firstSeed; seed < firstSeed + seeds; seed++) report.add(await runSeed(seed))
    expect(report.failures.map((result) => describeFailure(result, 'raft'))).toEqual([])
    // The minimum coverage applies to 1,000 seeds. So few seeds only have to show some activity.
    for (const name of ['elections', 'acknowledged', 'crashes', 'entriesLost', 'messagesDropped'] as const) {
      expect(report.perThousand(name), name).toBeGreaterThan(300)
    }
  })

  it('is deterministic: the same seed gives the same trace, and another seed a different one', async () => {
    const hashes = new Set<string>()
    for (const seed of [1, 2, 3]) {
      const { traceHash, counts } = await runSeed(seed)
      expect(await runSeed(seed)).toMatchObject({ traceHash, counts })
      hashes.add(traceHash)
    }
    expect(hashes.size).toBe(3)
  })
})

describe('the scheduler', () => {
  it('lets every promise of an event settle before the next event begins', async () => {
    const scheduler = new Scheduler()
    const order: string[] = []
    const hop = async (hops: number): Promise<void> => {
      for (let i = 0; i < hops; i++) await undefined
      order.push(`after ${hops} hops`)
    }
    scheduler.after(1, () => {
      void hop(10_000)
      void hop(3)
    })
    scheduler.after(1, () => order.push('next event'))
    await scheduler.runUntil(1, () => order.push('step'))
    expect(order).toEqual(['after 3 hops', 'after 10000 hops', 'step', 'next event', 'step'])
  })

  it('runs events by time, those of one time by the order of their calls, and cancelled ones never', async () => {
    const scheduler = new Scheduler()
    const order: string[] = []
    for (const [ms, name] of [
      [5, 'e'],
      [1, 'a'],
      [3, 'c'],
      [1, 'b'],
      [3, 'd'],
      [9, 'late'],
    ] as const) {
      scheduler.after(ms, () => order.push(name))
    }
    scheduler.after(2, () => order.push('cancelled'))()
    await scheduler.runUntil(8, () => {})
    expect(order).toEqual(['a', 'b', 'c', 'd', 'e'])
    expect(scheduler.now()).toBe(8)
  })
})

describe('the report', () => {
  const result: RunResult<RunCounts> = {
    seed: 77,
    traceHash: '00000000',
    counts: {
      elections: 1,
      commits: 1_000,
      acknowledged: 1_000,
      reads: 100,
      crashes: 0,
      stops: 0,
      diskFailures: 1,
      bytesLost: 10_000,
      entriesLost: 100,
      messagesSent: 0,
      messagesDropped: 1_000,
      partitions: 10,
      pauses: 10,
      wipes: 0,
      checkpoints: 0,
      installs: 0,
      stalls: 1,
      steps: 0,
      simulatedMs: 0,
    },
    healedMs: 0,
    failure: { invariant: 'one leader per term', message: 'one leader per term: n1 and n2', trace: ['the last step'] },
  }

  it('describes a failed seed by the violation, the last steps, and the command that replays it', () => {
    const text = describeFailure(result, 'raft')
    expect(text).toContain('one leader per term: n1 and n2')
    expect(text).toContain('the last step')
    expect(text).toContain('npm run sim -- raft --seed 77')
  })

  it('names every count that is below its minimum, and no other', () => {
    const report = new Report<RunResult<RunCounts>>(minimumCoverage)
    report.add(result)
    expect(report.missedCoverage()).toEqual([
      'elections: 1000 per 1,000 seeds, the minimum is 3000',
      'crashes: 0 per 1,000 seeds, the minimum is 5000',
      'checkpoints: 0 per 1,000 seeds, the minimum is 1200',
      'installs: 0 per 1,000 seeds, the minimum is 700',
    ])
  })
})

describe('a search for a set time', () => {
  /** The time is up after three seeds, and one seed in ten must have a crash. */
  function search(needsCoverage: boolean, crashAt: number, failureAt?: number) {
    const report = new Report<RunResult<object>>({ crashes: 100 })
    const timed = new TimedSearch(report, needsCoverage, () => report.runs >= 3)
    for (const seed of timed.seeds(1)) {
      const failure = seed === failureAt ? { invariant: 'any', message: 'any', trace: [] } : undefined
      report.add({ seed, traceHash: '', counts: { crashes: Number(seed === crashAt) }, healedMs: 0, failure })
    }
    return [report.runs, timed.isCovered]
  }

  it('ends on time if it needs no coverage, has reached it, or has failed', () => {
    expect(search(false, 7)).toEqual([3, false])
    expect(search(true, 1)).toEqual([3, true])
    expect(search(true, 7, 2)).toEqual([3, false])
  })

  it('goes on until it has reached the coverage, but not for ever', () => {
    expect(search(true, 7)).toEqual([7, true])
    expect(search(true, 11)).toEqual([2_000, false])
  })
})
