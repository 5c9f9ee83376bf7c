/**
 * Mutation testing for a simulator: a worker loads the sources with a mutation, and seeds run until one fails.
 *
 * A seed that has detected a mutation is its *witness*, and runs first. It is only a hint: once the random draws have
 * changed, the search continues from seed 1, and a cache outside git keeps the seed that it finds.
 */
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { type Edit, editedSources, type Mutation } from './mutation.ts'
import { runPool } from './pool.ts'
import type { RunResult } from './result.ts'
import { type SimulatorName, simulators } from './simulators.ts'

const root = path.resolve(import.meta.dirname, '../..')

export interface SelftestOptions {
  readonly name: SimulatorName
  readonly workers: number
  /** The number of seeds that may pass before a mutation counts as undetected. */
  readonly seeds?: number
  /** The file of the seeds that searches have found. It has the format of the simulator's `witnesses.json`. */
  readonly cache?: string
  readonly log: (line: string) => void
}

/** Tests the mutations, `workers` at a time, and returns how many were detected. Throws if one does not apply. */
export async function testMutations(mutations: readonly Mutation[], options: SelftestOptions): Promise<number> {
  const { name, workers, log, seeds = simulators[name].selftestSeeds } = options
  const { cache = path.join(root, `data/witnesses/${name}.json`) } = options
  const recorded = readWitnesses(path.join(root, simulators[name].witnesses))
  const cached = readWitnesses(cache)
  for (const mutation of mutations) requireApplies(mutation)
  const waiting = mutations.values()
  let detected = 0
  const work = async (): Promise<void> => {
    for (const mutation of waiting) {
      const began = performance.now()
      const hints = [cached[mutation.name], recorded[mutation.name]].filter((seed) => seed !== undefined)
      const found = await findFailure(name, mutation.edits, new Set([...hints, ...rising(seeds)]))
      const what = `${((performance.now() - began) / 1000).toFixed(1).padStart(5)} s  ${mutation.name}`
      if (found === undefined) {
        log(`NOT FOUND    ${what}: ${seeds} seeds passed`)
        continue
      }
      const { seed, failure } = found
      if (seed !== hints[0]) {
        // Such a seed would seem to detect any mutation.
        if (await findFailure(name, [], [seed])) throw new Error(`seed ${seed} fails without a mutation`)
        writeWitnesses(cache, { ...readWitnesses(cache), [mutation.name]: seed })
      }
      detected++
      log(`found ${String(seed).padStart(5)}  ${what}: ${failure!.invariant}`)
    }
  }
  await Promise.all(Array.from({ length: workers }, work))
  return detected
}

function requireApplies({ name, edits }: Mutation): void {
  try {
    editedSources(edits)
  } catch (error) {
    throw new Error(`mutation '${name}' cannot be applied`, { cause: error })
  }
}

/** The result of the first seed that fails. */
async function findFailure(name: SimulatorName, edits: readonly Edit[], candidates: Iterable<number>) {
  let found: RunResult<object> | undefined
  const seeds = (function* () {
    for (const seed of candidates) if (found === undefined) yield seed
  })()
  const onResult = (result: RunResult<object>) => {
    // A TypeError may come from a broken simulator, which would then seem to detect every mutation.
    if (result.failure !== undefined && result.failure.invariant !== 'TypeError') found = result
  }
  await runPool({ name, edits, seeds, workers: 1, onResult })
  return found
}

function rising(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i + 1)
}

function readWitnesses(file: string): Record<string, number> {
  return existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : {}
}

/** The rename ensures that an interrupted run leaves no partial file. */
function writeWitnesses(file: string, witnesses: Record<string, number>): void {
  mkdirSync(path.dirname(file), { recursive: true })
  writeFileSync(`${file}.${process.pid}`, `${JSON.stringify(witnesses, null, 2)}\n`)
  renameSync(`${file}.${process.pid}`, file)
}
