import { expect, it } from 'vitest'
import { runs } from '../support/property.ts'
import { runRollingRestart } from './rolling-restart.ts'

/** Half the time that a node gives its clients to leave, in simulated milliseconds. */
const SLOWEST_MS = 2_500

/** In this run, a second link comes up just before a node stops, so that notes can overtake replies. */
const LINK_CHANGE_SEED = 144

const seeds = [...new Set([...Array.from({ length: runs(150) }, (_, i) => i + 1), LINK_CHANGE_SEED])]

it.each(seeds)('a graceful rolling restart fails no call, and delays none for long: seed %i', async (seed) => {
  const { failures, calls, slowestMs } = await runRollingRestart(seed)
  expect(failures).toEqual([])
  expect(calls.request).toBeGreaterThan(50)
  for (const [what, ms] of Object.entries(slowestMs)) expect(ms, what).toBeLessThan(SLOWEST_MS)
})
