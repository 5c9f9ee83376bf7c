/**
 * The command line of the simulators. Exit code 0: all passed; 1: a seed failed, the minimum coverage was missed or a
 * mutation went undetected; 2: wrong usage.
 */
import os from 'node:os'
import process from 'node:process'
import { Argument, Command, InvalidArgumentError, Option } from 'commander'
// The sources import a generated module.
import '../../scripts/lua/generate.js'
import { runPool } from './pool.ts'
import { describeFailure, Report } from './report.ts'
import type { RunResult } from './result.ts'
import { testMutations } from './selftest.ts'
import { type SimulatorName, simulators } from './simulators.ts'
import { TimedSearch } from './timed-search.ts'

const failuresShownMax = 3

interface Flags {
  readonly seeds?: number
  readonly seed?: number
  readonly seconds?: number
  readonly workers: number
  readonly floors?: boolean
  readonly selftest?: boolean
  readonly only?: string
  readonly trace?: boolean
}

/** Resolves with the exit code. On --help and on wrong usage it prints a message and exits. */
export async function runCommandLine(args: readonly string[]): Promise<number> {
  const command = new Command('npm run sim --')
    .description('Simulates clusters under faults, and checks each run.')
    .addArgument(new Argument('<simulator>', 'the simulator').choices(Object.keys(simulators)))
    .option('--seeds <n>', 'number of seeds (default: 100, or 1 with --seed)', count)
    .option('--seed <n>', 'the first seed, or the only one (default: 1)', count)
    .addOption(new Option('--seconds <n>', 'run seeds for this long').argParser(count).conflicts(['seeds', 'selftest']))
    .option('--workers <n>', 'number of worker processes', count, os.availableParallelism())
    .option('--floors', 'fail if the minimum coverage is missed; with --seconds, go on until it is reached')
    .option('--selftest', 'check that every mutation is detected')
    .option('--only <text>', 'with --selftest: only mutations whose names contain the text')
    .option('--trace', 'with one seed: print every step')
    .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 2))
    .parse(args, { from: 'user' })
  const flags = command.opts<Flags>()
  const passes = await (flags.selftest ? selftest : simulate)(command.args[0] as SimulatorName, flags)
  return passes ? 0 : 1
}

async function simulate(name: SimulatorName, flags: Flags): Promise<boolean> {
  const { seed = 1, seeds = flags.seed === undefined ? 100 : 1, seconds, workers, floors = false, trace } = flags
  const report = new Report<RunResult<object>>((await simulators[name].loadCoverage()).minimumCoverage)
  const began = performance.now()
  const elapsed = () => (performance.now() - began) / 1000
  if (seconds === undefined && seeds === 1) {
    const runSeed = await simulators[name].loadRun()
    const result = await runSeed(seed, trace ? { print: (line) => console.log(line) } : {})
    report.add(result)
    console.log(
      [describeFailure(result, name), ...report.lines(elapsed()), `trace hash ${result.traceHash}`].join('\n'),
    )
    return result.failure === undefined
  }
  const onResult = (result: RunResult<object>) => {
    report.add(result)
    if (result.failure !== undefined && report.failures.length <= failuresShownMax)
      console.log(describeFailure(result, name))
  }
  const search = seconds === undefined ? undefined : new TimedSearch(report, floors, () => elapsed() >= seconds)
  await runPool({ name, seeds: search?.seeds(seed) ?? rising(seed, seeds), workers, onResult })
  console.log(`${name}, seeds ${seed} to ${seed + report.runs - 1}: ${report.lines(elapsed()).join('\n')}`)
  const missed = floors && !search?.isCovered ? report.missedCoverage() : []
  for (const line of missed) console.log(`coverage is too low: ${line}`)
  const { failures } = report
  if (failures.length > 0) console.log(`failed seeds: ${failures.map(({ seed }) => seed).join(' ')}`)
  return failures.length === 0 && missed.length === 0
}

async function selftest(name: SimulatorName, { workers, only = '' }: Flags): Promise<boolean> {
  const wanted = (await simulators[name].loadMutations()).mutations.filter((each) => each.name.includes(only))
  const detected = await testMutations(wanted, { name, workers, log: console.log })
  console.log(`${detected} of ${wanted.length} mutations detected`)
  return detected === wanted.length && detected > 0
}

function* rising(first: number, count: number): Generator<number> {
  for (let seed = first; seed < first + count; seed++) yield seed
}

function count(text: string): number {
  const value = Number(text)
  if (!Number.isSafeInteger(value) || value < 1) throw new InvalidArgumentError('A whole number from 1 on is expected.')
  return value
}
