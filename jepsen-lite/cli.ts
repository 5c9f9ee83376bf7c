/**
 * The command line of jepsen-lite, for `npm run jepsen --` and `meshmq chaos`. It takes options, prints progress and
 * the verdict, and also returns the verdict as exit code:
 *
 *     0 valid   1 invalid   2 unknown, wrong usage, or the run could not start
 */

import { randomInt } from 'node:crypto'
import { rmSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { Command, CommanderError, InvalidArgumentError } from 'commander'
import { readTextFile } from '../node/base/text-file.ts'
import { networks } from './cluster/networks.ts'
import { nemeses } from './nemeses/index.ts'
import {
  defaults,
  type GivenOptions,
  networkNamed,
  type RunOptions,
  runOptionsOf,
  UsageError,
  whyNot,
} from './options.ts'
import { runReal } from './real-run.ts'
import { introductionOf, summaryOf } from './report/summary.ts'
import type { RunResult } from './run/result.ts'
import { ownBin } from './run/versions.ts'
import { workloads } from './workloads/index.ts'

interface CliOptions {
  readonly workload: string
  readonly nemesis: string
  readonly seconds: number
  readonly seed?: number
  readonly nodes: number
  readonly concurrency?: number
  readonly rate?: number
  readonly sizes: string
  readonly bin?: string
  readonly network: string
  readonly config?: string
  readonly nodeOptions?: string
  readonly results: string
  readonly repeat: number
  readonly keepData?: boolean
  readonly list?: boolean
}

const UNKNOWN = 2
const SEED_MAX = 2 ** 31

/** Resolves with the exit code and never rejects. Only a second Ctrl-C ends the process from here. */
export async function runCli(args: readonly string[], name: string): Promise<number> {
  let exitCode = 0
  const program = programOf(name).action(async (cliOptions: CliOptions) => {
    exitCode = cliOptions.list === true ? await list(cliOptions.network) : await runAll(cliOptions)
  })
  try {
    await program.parseAsync(args, { from: 'user' })
    return exitCode
  } catch (error) {
    if (error instanceof CommanderError && error.exitCode === 0) return 0
    const isMisuse = error instanceof UsageError || error instanceof CommanderError
    const text = isMisuse || !(error instanceof Error) ? String((error as Error).message ?? error) : error.stack
    process.stderr.write(`${name}: ${text?.replace(/^error: /, '')}\n`)
    return UNKNOWN
  }
}

function programOf(name: string): Command {
  return new Command(name)
    .description('Runs real clusters under faults, records what the clients see, and checks the history.')
    .exitOverride()
    .configureOutput({ outputError: () => {} })
    .showSuggestionAfterError(false)
    .option('--workload <name>', "the clients' operations and their checker", defaults.workload)
    .option(
      '--nemesis <names>',
      'faults, separated by commas; or all, none, or mix (a few, chosen by the seed)',
      defaults.nemesis,
    )
    .option('--seconds <n>', 'how long the clients work while faults happen', wholeFrom(1), defaults.seconds)
    .option('--seed <n>', 'seed for operations and faults (default: a random one)', wholeFrom(0))
    .option('--nodes <n>', 'size of the cluster', wholeFrom(1), defaults.nodes)
    .option('--concurrency <n>', 'clients at a time (default: by workload)', wholeFrom(1))
    .option(
      '--rate <n>',
      'operations per second of all clients together; 0: as fast as possible (default: by workload)',
      wholeFrom(0),
    )
    .option(
      '--sizes <kind>',
      "default: the workload's own bodies; or mixed: text and binary bodies of up to 1 MiB, in phases",
      defaults.sizes,
    )
    .option('--bin <file>', "program for the nodes: the node/cli/main.js of a build (default: this package's)")
    .option(
      '--network <kind>',
      'proxies; or namespaces: one network namespace per node, with nftables for the faults (Linux, root)',
      defaults.network,
    )
    .option('--config <file>', 'JSON file with extra settings for every node, as for `meshmq start --config`')
    .option('--node-options <json>', 'the same settings as inline JSON; they override the file')
    .option('--results <dir>', 'directory in which each run creates its folder', path.join('data', 'jepsen'))
    .option(
      '--repeat <n>',
      'number of runs, each with the next seed; stops after the first invalid one',
      wholeFrom(1),
      1,
    )
    .option('--keep-data', "keeps the nodes' data directories of valid runs too")
    .option('--list', 'lists workloads, nemeses and networks, and says which are not available here')
    .addHelpText('after', '\nExit codes: 0 valid, 1 invalid, 2 unknown or wrong usage.')
}

function wholeFrom(least: number): (value: string) => number {
  return (value) => {
    const number = Number(value)
    if (!Number.isInteger(number) || number < least)
      throw new InvalidArgumentError(`must be an integer of at least ${least}`)
    return number
  }
}

/** Lists all workloads, nemeses and networks. Whether a nemesis is available depends on the chosen network. */
async function list(network: string): Promise<number> {
  const chosen = networkNamed(network)
  const lines = ['workloads']
  for (const { name, about } of workloads) lines.push(`  ${name.padEnd(16)} ${about}`)
  lines.push('', 'nemeses')
  for (const nemesis of nemeses) {
    lines.push(lineOf(nemesis, await whyNot(nemesis, chosen)))
  }
  lines.push('', 'networks')
  for (const each of networks) lines.push(lineOf(each, await each.unavailable()))
  process.stdout.write(`${lines.join('\n')}\n`)
  return 0
}

function lineOf({ name, about }: { readonly name: string; readonly about: string }, why: string | undefined): string {
  return `  ${name.padEnd(16)} ${about}${why === undefined ? '' : ` [not here: ${why}]`}`
}

/** Returns the worst of the verdicts as exit code. */
async function runAll(cliOptions: CliOptions): Promise<number> {
  const first = cliOptions.seed ?? randomInt(SEED_MAX)
  let worst = 0
  for (let i = 0; i < cliOptions.repeat && worst !== 1; i++) {
    const options = await runOptionsOf(givenBy(cliOptions, first + i), { workloads, nemeses })
    const { valid } = (await runOne(options, cliOptions)).verdict
    if (valid === false) worst = 1
    else if (valid === 'unknown') worst = UNKNOWN
  }
  return worst
}

function givenBy(cliOptions: CliOptions, seed: number): GivenOptions {
  const {
    workload,
    nemesis,
    seconds,
    nodes,
    concurrency,
    rate,
    sizes,
    bin = ownBin(),
    network,
    config,
    nodeOptions,
  } = cliOptions
  const file = config === undefined ? {} : parseObject(config, readTextFile(config))
  const inline = nodeOptions === undefined ? {} : parseObject('--node-options', nodeOptions)
  return {
    workload,
    nemesis,
    seconds,
    seed,
    nodes,
    sizes,
    bin: path.resolve(bin),
    network,
    nodeOptions: { ...file, ...inline },
    ...(concurrency === undefined ? {} : { concurrency }),
    ...(rate === undefined ? {} : { rate }),
  }
}

function parseObject(where: string, text: string): Record<string, unknown> {
  try {
    const value: unknown = JSON.parse(text)
    if (typeof value === 'object' && value !== null && !Array.isArray(value)) return { ...value }
  } catch {
    throw new UsageError(`${where} is not valid JSON`)
  }
  throw new UsageError(`${where} must hold a JSON object`)
}

async function runOne(options: RunOptions, { results, keepData }: CliOptions): Promise<RunResult> {
  const { workload, seed } = options.settings
  const stamp = new Date().toISOString().replace(/[-:]|\..*/g, '')
  const folder = path.resolve(results, `${stamp}-${workload}-${seed}`)
  process.stdout.write(`${introductionOf(options, folder)}\n\n`)
  const { stopped, forget } = onInterrupt()
  try {
    const result = await runReal(options, { folder, terminal: process.stdout, stopped })
    if (result.verdict.valid === true && keepData !== true) {
      rmSync(path.join(folder, 'data'), { recursive: true, force: true, maxRetries: 10 })
    }
    process.stdout.write(`\n${summaryOf(result, folder)}\n`)
    return result
  } finally {
    forget()
  }
}

/**
 * The first Ctrl-C ends a run early but gracefully: faults are healed, queues drained, the history checked. The second
 * one ends the process.
 */
function onInterrupt(): { readonly stopped: AbortSignal; readonly forget: () => void } {
  const stopped = new AbortController()
  const interrupt = () => {
    if (stopped.signal.aborted) process.exit(UNKNOWN)
    stopped.abort()
  }
  process.on('SIGINT', interrupt)
  return { stopped: stopped.signal, forget: () => process.off('SIGINT', interrupt) }
}
