/** Finds a simulated run with certain events, so that a test does not depend on what one seed draws. */
import { expect } from 'vitest'
import { describeFailure } from '../simulation/report.ts'
import type { RunResult } from '../simulation/result.ts'
import { type SimulatorName, simulators } from '../simulation/simulators.ts'

const SEEDS_MAX = 40

/** Runs seeds from 1 on, each of which must pass, until one has counted all of these events. */
export async function firstRunWith(name: SimulatorName, ...events: string[]): Promise<RunResult<object>> {
  const runSeed = await simulators[name].loadRun()
  for (let seed = 1; seed <= SEEDS_MAX; seed++) {
    const result: RunResult<object> = await runSeed(seed)
    expect(describeFailure(result, name)).toBe(`seed ${seed} passes`)
    if (events.every((event) => Reflect.get(result.counts, event) > 0)) return result
  }
  throw new Error(`none of ${SEEDS_MAX} seeds has ${events.join(', ')}`)
}
