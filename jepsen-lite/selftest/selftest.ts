/**
 * The suite's own test. It plants one bug at a time and runs the workload and the faults that should find it. The test
 * fails if a bug is not found, or if its patch no longer applies.
 */
import path from 'node:path'
import process from 'node:process'
import type { RunResult } from '../run/result.ts'
import type { Finder, PlantedBug } from './bugs.ts'
import { plant } from './plant.ts'

/** The number of runs before a bug counts as not found. */
const ATTEMPTS_MAX = 4

export interface SelftestHooks {
  readonly packageFolder: string
  /** The folder for builds with bugs, and for the results of the runs. It must be inside the package. */
  readonly folder: string
  run(finder: Finder, seed: number, bin: string, folder: string): Promise<RunResult>
  /** Called with one line for each bug when its result is known. */
  log(line: string): void
}

export interface Finding {
  readonly bug: PlantedBug
  /** The first matching anomaly; undefined if no run found one. */
  readonly anomaly: string | undefined
  readonly seconds: number
  readonly attempts: number
  /** The error that prevented a result. */
  readonly problem?: string
}

/**
 * Resolves with the result for each bug. An error in one bug's run is reported in that result, and does not reject the
 * promise.
 */
export async function findPlantedBugs(bugs: readonly PlantedBug[], hooks: SelftestHooks): Promise<Finding[]> {
  const findings: Finding[] = []
  for (const bug of bugs) {
    const finding = await findOne(bug, hooks)
    findings.push(finding)
    hooks.log(lineOf(finding))
  }
  return findings
}

async function findOne(bug: PlantedBug, hooks: SelftestHooks): Promise<Finding> {
  const began = process.hrtime.bigint()
  const seconds = () => Number(process.hrtime.bigint() - began) / 1e9
  const folder = path.join(hooks.folder, bug.name.replaceAll(' ', '-'))
  let attempts = 0
  try {
    const bin = plant(bug.edits, hooks.packageFolder, path.join(folder, 'build'))
    while (attempts < ATTEMPTS_MAX) {
      const seed = bug.finder.seed + attempts++
      const { verdict } = await hooks.run(bug.finder, seed, bin, path.join(folder, `run-${seed}`))
      const found = verdict.anomalies.find(({ type }) => bug.anomalies.includes(type))
      if (verdict.valid === false && found !== undefined) {
        return { bug, anomaly: `${found.type}: ${found.message}`, seconds: seconds(), attempts }
      }
    }
    return { bug, anomaly: undefined, seconds: seconds(), attempts }
  } catch (error) {
    const problem = error instanceof Error ? error.message : String(error)
    return { bug, anomaly: undefined, seconds: seconds(), attempts, problem }
  }
}

function lineOf({ bug, anomaly, seconds, attempts, problem }: Finding): string {
  const { workload, nemesis } = bug.finder
  const by = `${workload} × ${nemesis}`
  const effort = `${seconds.toFixed(0)} s, ${attempts === 1 ? '1 run' : `${attempts} runs`}`
  if (anomaly !== undefined) return `found      ${bug.name.padEnd(44)} ${by.padEnd(28)} ${effort.padEnd(14)} ${anomaly}`
  return `NOT FOUND  ${bug.name.padEnd(44)} ${by.padEnd(28)} ${effort.padEnd(14)} ${problem ?? ''}`
}
