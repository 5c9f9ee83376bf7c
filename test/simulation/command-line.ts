/**
 * The command line that both simulators share. Exit code 0: all passed; 1: a seed failed, the minimum coverage was
 * missed or a mutation went undetected; 2: wrong usage.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import process from 'node:process'
import { Command, InvalidArgumentError } from 'commander'
import { bundle } from './bundle.ts'
import type { Mutation } from './mutation.ts'
import { runPool } from './pool.ts'
import { describeFailure, Report } from './report.ts'
import type { RunOptions, RunResult } from './result.ts'
import { type MutationResult, testMutation } from './selftest.ts'

const failuresShownMax = 3

/** One of the simulators. */
export interface Simulator<R extends RunResult<object>> {
  /** The name of its npm script. */
  readonly script: string
  readonly runSeed: (seed: number, options?: RunOptions) => Promise<R>
  readonly minimumCoverage: Partial<Record<keyof R['counts'], number>>
  /** The entry point of its worker processes. */
  readonly worker: string
  readonly mutations: readonly Mutation[]
  /** The file that lists, for each mutation, the seed that last detected it. */
  readonly witnesses: string
  /** The number of seeds that may pass before a mutation counts as undetected. */
  readonly selftestSeeds: number
}

interface Arguments {
  readonly seeds?: number
  readonly seed?: number
  readonly workers: number
  readonly floors?: boolean
  readonly selftest?: boolean
  readonly only?: string
  readonly renew?: boolean
  readonly trace?: boolean
}

interface Settings {
  readonly firstSeed: number
  readonly seeds: number
  readonly workers: number
  readonly floors: boolean
  readonly trace: boolean
}

/** Runs the simulator with the arguments of this process, and sets the exit code. */
export function runCommandLine<R extends RunResult<object>>(simulator: Simulator<R>): void {
  new CommandLine(simulator).run().then(
    (code) => {
      process.exitCode = code
    },
    (error: unknown) => {
      console.error(error)
      process.exitCode = 1
    },
  )
}

class CommandLine<R extends RunResult<object>> {
  readonly #simulator: Simulator<R>

  constructor(simulator: Simulator<R>) {
    this.#simulator = simulator
  }

  async run(): Promise<number> {
    const args = parseArguments(this.#simulator.script)
    if (args.selftest === true) return this.#selftest(args)
    const { seed = 1, seeds = args.seed === undefined ? 100 : 1, workers, floors = false, trace = false } = args
    const settings = { firstSeed: seed, seeds, workers, floors, trace }
    return seeds === 1 ? this.#simulateOne(settings) : this.#simulateMany(settings)
  }

  async #simulateOne({ firstSeed, trace }: Settings): Promise<number> {
    const began = performance.now()
    const { minimumCoverage, runSeed, script } = this.#simulator
    const result = await runSeed(firstSeed, trace ? { print: (line) => console.log(line) } : {})
    const report = new Report<R>(minimumCoverage)
    report.add(result)
    console.log(describeFailure(result, script))
    console.log(report.lines((performance.now() - began) / 1000).join('\n'))
    console.log(`trace hash ${result.traceHash}`)
    return result.failure === undefined ? 0 : 1
  }

  async #simulateMany({ firstSeed, seeds, workers, floors }: Settings): Promise<number> {
    const began = performance.now()
    const report = await this.#runInWorkers(firstSeed, seeds, workers)
    console.log(report.lines((performance.now() - began) / 1000).join('\n'))
    const missed = floors ? report.missedCoverage() : []
    for (const line of missed) console.log(`coverage is too low: ${line}`)
    const { failures } = report
    if (failures.length > 0) console.log(`failed seeds: ${failures.map(({ seed }) => seed).join(' ')}`)
    return failures.length === 0 && missed.length === 0 ? 0 : 1
  }

  /** Prints the first failures as they occur. */
  async #runInWorkers(firstSeed: number, seeds: number, workers: number): Promise<Report<R>> {
    const { minimumCoverage, script, worker } = this.#simulator
    const report = new Report<R>(minimumCoverage)
    const onResult = (result: R) => {
      report.add(result)
      if (result.failure !== undefined && report.failures.length <= failuresShownMax)
        console.log(describeFailure(result, script))
      return true
    }
    const { file, remove } = await bundle(worker)
    try {
      await runPool<R>({ seeds: rising(firstSeed, seeds), workers, file, onResult })
    } finally {
      remove()
    }
    return report
  }

  /** Tests all mutations, `workers` at a time. Those without a witness may take long, so they start first. */
  async #selftest({ workers, only, renew }: Arguments): Promise<number> {
    const { mutations, selftestSeeds: seeds, witnesses, worker } = this.#simulator
    const witnessesFile = path.resolve(import.meta.dirname, '../..', witnesses)
    const known = JSON.parse(readFileSync(witnessesFile, 'utf8')) as Record<string, number>
    const wanted = mutations.filter(({ name }) => only === undefined || name.includes(only))
    const waiting = wanted.toSorted((a, b) => Number(a.name in known) - Number(b.name in known))
    const results: MutationResult[] = []
    const testNext = async (): Promise<void> => {
      for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
        const witness = known[next.name]
        const result = await testMutation(next, { seeds, worker, witness })
        if (result.found !== undefined && result.found.seed !== witness) await this.#requirePass(result.found.seed)
        results.push(result)
        console.log(describeResult(result, seeds, witness))
      }
    }
    await Promise.all(Array.from({ length: workers }, testNext))
    if (renew === true) writeFileSync(witnessesFile, `${JSON.stringify(renewed(mutations, known, results), null, 2)}\n`)
    const found = results.filter((result) => result.found !== undefined).length
    console.log(`${found} of ${wanted.length} mutations detected`)
    return found === wanted.length ? 0 : 1
  }

  /**
   * A seed that also fails without a mutation would be recorded as its witness, and detect nothing. It runs in a worker,
   * since a run may replace the timers that the other mutations' pools use.
   */
  async #requirePass(seed: number): Promise<void> {
    if ((await this.#runInWorkers(seed, 1, 1)).failures.length > 0)
      throw new Error(`seed ${seed} fails without a mutation`)
  }
}

/** The seed that detected each mutation, in this self-test or an earlier one. */
function renewed(breaks: readonly Mutation[], known: Record<string, number>, results: readonly MutationResult[]) {
  const seeds = new Map(Object.entries(known))
  for (const { mutation, found } of results) if (found !== undefined) seeds.set(mutation.name, found.seed)
  return Object.fromEntries(breaks.flatMap(({ name }) => (seeds.has(name) ? [[name, seeds.get(name)]] : [])))
}

function* rising(first: number, count: number): IterableIterator<number> {
  for (let seed = first; seed < first + count; seed++) yield seed
}

/** Parses the arguments. On --help and on wrong usage it prints a message and exits. */
function parseArguments(script: string): Arguments {
  return new Command(`npm run ${script} --`)
    .description('Simulates clusters under faults, and checks each run.')
    .option('--seeds <n>', 'number of seeds (default: 100, or 1 with --seed)', count)
    .option('--seed <n>', 'the first seed, or the only one (default: 1)', count)
    .option('--workers <n>', 'number of worker processes', count, os.availableParallelism())
    .option('--floors', 'fail if the minimum coverage is missed')
    .option('--selftest', 'check that every mutation is detected')
    .option('--only <text>', 'with --selftest: only mutations whose names contain the text')
    .option('--renew', 'with --selftest: record the seed that detects each mutation')
    .option('--trace', 'with one seed: print every step')
    .allowExcessArguments(false)
    .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 2))
    .parse()
    .opts<Arguments>()
}

function count(text: string): number {
  const value = Number(text)
  if (!Number.isSafeInteger(value) || value < 1) throw new InvalidArgumentError('A whole number from 1 on is expected.')
  return value
}

function describeResult(
  { mutation, found, seconds }: MutationResult,
  seeds: number,
  witness: number | undefined,
): string {
  const time = `${seconds.toFixed(1).padStart(5)} s`
  if (found === undefined) return `NOT FOUND    ${time}  ${mutation.name}: ${seeds} seeds passed`
  const late =
    witness === undefined || witness === found.seed ? '' : `; its witness ${witness} no longer detects it (--renew)`
  return `found ${String(found.seed).padStart(5)}  ${time}  ${mutation.name}: ${found.failure.invariant}${late}`
}
