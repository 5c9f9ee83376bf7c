import { expect, it } from 'vitest'
import { runs, SEED_OFFSET } from '../support/property.ts'
import { type RollingRestart, runRollingRestart } from './rolling-restart.ts'

/** Half the time that a node gives its clients to leave, in simulated milliseconds. */
const SLOWEST_MS = 2_500

/** In these runs, a link comes up just before a node stops (144), or just after it (256, 408). */
const LATE_LINK_SEEDS = [144, 256, 408]

/** In these runs, the credit of a stream overtakes its request. */
const EARLY_CREDIT_SEEDS = [60, 135]

const seeds = [...new Set([...Array.from({ length: runs(150) }, (_, i) => SEED_OFFSET + i + 1), ...EARLY_CREDIT_SEEDS])]

function expectNoHarm({ failures, calls, slowestMs }: RollingRestart): void {
  expect(failures).toEqual([])
  expect(calls.request).toBeGreaterThan(50)
  for (const [what, ms] of Object.entries(slowestMs)) expect(ms, what).toBeLessThan(SLOWEST_MS)
}

it.each(seeds)('a graceful rolling restart fails no call, and delays none for long: seed %i', async (seed) => {
  const result = await runRollingRestart(seed)
  expectNoHarm(result)
  expect(Math.min(result.calls.stream!, result.calls.requestAll!)).toBeGreaterThan(3)
})

it.each(LATE_LINK_SEEDS)('a link that comes up late fails no call either: seed %i', async (seed) => {
  expectNoHarm(await runRollingRestart(seed, { isPlain: true }))
})
