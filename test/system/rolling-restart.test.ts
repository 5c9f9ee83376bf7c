import { expect, it } from 'vitest'
import { runs } from '../support/property.ts'
import { runRollingRestart } from './rolling-restart.ts'

/** Half the time that a node gives its clients to leave, in simulated milliseconds. */
const SLOWEST_MS = 2_500

const seeds = Array.from({ length: runs(150) }, (_, i) => i + 1)

it.each(seeds)('a graceful rolling restart fails no call, and delays none for long: seed %i', async (seed) => {
  const { failures, calls, slowestMs } = await runRollingRestart(seed)
  expect(failures).toEqual([])
  expect(calls.request).toBeGreaterThan(50)
  for (const [what, ms] of Object.entries(slowestMs)) expect(ms, what).toBeLessThan(SLOWEST_MS)
})
