/**
 * The command line of jepsen-lite, for `npm run jepsen --` and `meshmq chaos`. It takes options, prints progress and
 * the verdict, and also returns the verdict as exit code:
 *
 *     0 valid   1 invalid   2 unknown, wrong usage, or the run could not start
 */

import { randomInt } from 'node:crypto'
import { setMaxListeners } from 'node:events'
import { mkdirSync, rmSync } from 'node:fs'
import path from 'node:path'
import process from 'node:process'
import { Command, CommanderError, InvalidArgumentError, Option } from 'commander'
import { readConfigFile } from '../node/cli/io/config-file.ts'
import { networks } from './cluster/networks.ts'
import { PortError } from './cluster/ports.ts'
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
import { ownBin } from './own-files.ts'
import { runReal } from './real-run.ts'
import { introductionOf, summaryOf } from './report/summary.ts'
import type { RunResult } from './run/result.ts'
import { workloads } from './workloads/index.ts'

interface CliOptions {
  readonly workload: string
  readonly nemesis?: string
  readonly run?: readonly string[]
  readonly check?: string
  readonly embedded?: boolean
  readonly balancer?: boolean
  readonly port?: number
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
const HELP = `
Examples:
  $ meshmq chaos --workload queue --nemesis kill,partition
  $ meshmq chaos --run 'node app.js' --check 'node verify.js'
  $ meshmq chaos --embedded --workload request-reply --nemesis kill,partition,block

Your commands get MESHMQ_SERVERS, MESHMQ_AMQP_URLS, MESHMQ_KAFKA_BROKERS, MESHMQ_REDIS_URLS and MESHMQ_SQS_ENDPOINTS,
and in MESHMQ_RUN_DIR a directory for their files. A command of --run is restarted unless it exits with 0.

Exit codes: 0 valid, 1 invalid, 2 unknown or wrong usage.`

/** Resolves with the exit code and never rejects. Only a second Ctrl-C ends the process from here. */
export async function runCli(args: readonly string[], name: string): Promise<number> {
  let exitCode = 0
  const program = programOf(name).action(async (cliOptions: CliOptions) => {
    exitCode = cliOptions.list === true ? await list(cliOptions) : await runAll(cliOptions)
  })
  try {
    await program.parseAsync(args, { from: 'user' })
    return exitCode
  } catch (error) {
    if (error instanceof CommanderError && error.exitCode === 0) return 0
    const isMisuse = error instanceof UsageError || error instanceof CommanderError || error instanceof PortError
    const text = isMisuse || !(error instanceof Error) ? String((error as Error).message ?? error) : error.stack
    process.stderr.write(`${name}: ${text?.replace(/^error: /, '')}\n`)
    return UNKNOWN
  }
}

function programOf(name: string): Command {
  return new Command(name)
    .description('Runs real clusters under faults, with a workload and its checker, or with your own application.')
    .exitOverride()
    .configureOutput({ outputError: () => {} })
    .showSuggestionAfterError(false)
    .option('--workload <name>', "the clients' operations and their checker", defaults.workload)
    .addOption(
      new Option('--run <command>', 'a command of your application, in place of a workload; repeatable')
        .argParser((text, earlier: readonly string[] = []) => [...earlier, commandFrom(text)])
        .conflicts(['workload', 'concurrency', 'rate', 'sizes', 'embedded']),
    )
    .option(
      '--check <command>',
      'runs after the faults have healed; its exit code is the verdict of --run',
      commandFrom,
    )
    .addOption(
      new Option('--embedded', "runs each node in a service, with the workload's clients in process").conflicts('bin'),
    )
    .addOption(
      new Option(
        '--balancer',
        "gives the SDK's clients one address, that of a load balancer before the nodes",
      ).conflicts('embedded'),
    )
    .option(
      '--nemesis <names>',
      `faults, separated by commas; or all, none, or mix (a few, chosen by the seed) (default: ${defaults.nemesis}; with --run: ${defaults.applicationNemesis})`,
    )
    .option('--seconds <n>', 'how long the clients work while faults happen', wholeFrom(1), defaults.seconds)
    .option('--seed <n>', 'seed for operations and faults (default: a random one)', wholeFrom(0))
    .option('--nodes <n>', 'size of the cluster', wholeFrom(1), defaults.nodes)
    .option('--port <n>', 'first of the ports of the run, where clients connect (default: any free ones)', wholeFrom(1))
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
    .addHelpText('after', HELP)
}

function commandFrom(text: string): string {
  if (text.trim() === '') throw new InvalidArgumentError('must not be empty')
  return text
}

function wholeFrom(least: number): (value: string) => number {
  return (value) => {
    const number = Number(value)
    if (!Number.isInteger(number) || number < least)
      throw new InvalidArgumentError(`must be an integer of at least ${least}`)
    return number
  }
}

/** Lists all workloads, nemeses and networks. Whether a nemesis is available depends on the other options. */
async function list({ network, embedded }: CliOptions): Promise<number> {
  const chosen = networkNamed(network)
  const lines = ['workloads']
  for (const { name, about } of workloads) lines.push(`  ${name.padEnd(16)} ${about}`)
  lines.push('', 'nemeses')
  for (const nemesis of nemeses) {
    lines.push(lineOf(nemesis, await whyNot(nemesis, chosen, embedded)))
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
  const { stopped, forget } = onInterrupt()
  try {
    for (let i = 0; i < cliOptions.repeat && worst !== 1 && !stopped.aborted; i++) {
      const options = await runOptionsOf(givenBy(cliOptions, first + i), { workloads, nemeses })
      const { valid } = (await runOne(options, cliOptions, stopped)).verdict
      if (valid === false) worst = 1
      else if (valid === 'unknown') worst = UNKNOWN
    }
  } finally {
    forget()
  }
  return worst
}

function givenBy(cliOptions: CliOptions, seed: number): GivenOptions {
  const {
    workload,
    run,
    check,
    nemesis = run ? defaults.applicationNemesis : defaults.nemesis,
    embedded,
    balancer,
    port,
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
  if (run !== undefined && check === undefined) throw new UsageError('--run needs --check, which decides the verdict')
  if (run === undefined && check !== undefined) throw new UsageError('--check needs --run')
  return {
    workload,
    nemesis,
    seconds,
    seed,
    nodes,
    sizes,
    bin: path.resolve(bin),
    network,
    nodeOptions: nodeOptions === undefined ? {} : parseObject('--node-options', nodeOptions),
    config: config === undefined ? undefined : { file: config, options: readConfig(config) },
    embedded,
    balancer,
    port,
    ...(run && check && { application: { run, check } }),
    ...(concurrency === undefined ? {} : { concurrency }),
    ...(rate === undefined ? {} : { rate }),
  }
}

function readConfig(file: string): Record<string, unknown> {
  try {
    return readConfigFile(file)
  } catch (cause) {
    throw new UsageError((cause as Error).message, { cause })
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

async function runOne(
  options: RunOptions,
  { results, keepData }: CliOptions,
  stopped: AbortSignal,
): Promise<RunResult> {
  const { workload, seed } = options.settings
  const stamp = new Date().toISOString().replace(/[-:]|\..*/g, '')
  const folder = createFolder(path.resolve(results, `${stamp}-${workload}-${seed}`))
  process.stdout.write(`${introductionOf(options, folder)}\n\n`)
  const result = await runReal(options, { folder, terminal: process.stdout, stopped })
  if (result.verdict.valid === true && keepData !== true) {
    rmSync(path.join(folder, 'data'), { recursive: true, force: true, maxRetries: 10 })
  }
  process.stdout.write(`\n${summaryOf(result, folder)}\n`)
  return result
}

/** Two runs with the same seed may begin in the same second. The later one gets a number after its name. */
function createFolder(name: string): string {
  for (let number = 1; ; number++) {
    const folder = number === 1 ? name : `${name}-${number}`
    mkdirSync(path.dirname(folder), { recursive: true })
    try {
      mkdirSync(folder)
      return folder
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
    }
  }
}

/**
 * The first Ctrl-C ends a run early but gracefully: faults are healed, queues drained, the history checked. The second
 * one ends the process.
 */
function onInterrupt(): { readonly stopped: AbortSignal; readonly forget: () => void } {
  const stopped = new AbortController()
  setMaxListeners(0, stopped.signal)
  const interrupt = () => {
    if (stopped.signal.aborted) process.exit(UNKNOWN)
    stopped.abort()
  }
  process.on('SIGINT', interrupt)
  return { stopped: stopped.signal, forget: () => process.off('SIGINT', interrupt) }
}
