/**
 * `npm run bench -- WORKLOAD`: measures a three-node cluster on this machine, as bench/METHOD.md defines. Each row gets
 * a new cluster, and every role runs in its own process. Results are printed as Markdown on standard output, progress
 * on standard error.
 */

import { writeFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { MeshmqBroker } from './brokers/meshmq.ts'
import { readBuild } from './build.ts'
import { cellsRows } from './cells.ts'
import { compactionRows } from './compaction.ts'
import { compareBrokers } from './comparison/compare.ts'
import { featureRows } from './features/workload.ts'
import { largeScriptsWorkload } from './frameworks/large-scripts.ts'
import { startRows } from './frameworks/start.ts'
import { frameworksWorkload } from './frameworks/workload.ts'
import { jobsWorkload } from './jobs/workload.ts'
import { kafkaWorkload } from './kafka/workload.ts'
import { listenersWorkload } from './listeners/workload.ts'
import { offloadRows } from './offload/workload.ts'
import { type BenchOptions, isProtocol, type ProtocolName, parseBenchOptions, type WorkloadName } from './options.ts'
import { partitionsWorkload } from './partitions/workload.ts'
import { measureInRounds } from './protocols/rounds.ts'
import { pythonCallsWorkload } from './python-calls/workload.ts'
import { redisWorkload } from './redis/workload.ts'
import { servicesRows } from './services/workload.ts'
import { sqsWorkload } from './sqs/workload.ts'
import { formatRows } from './stats/figures.ts'
import { describeMachine, machineTime, requireRealDisk, stolenTimeWarning } from './stats/system.ts'
import { backlogWorkload } from './workloads/backlog.ts'
import { catchUpWorkload } from './workloads/catch-up.ts'
import { failoverWorkload } from './workloads/failover.ts'
import { loadWorkload } from './workloads/load.ts'
import { memoryWorkload } from './workloads/memory.ts'
import { mixedSizesWorkload } from './workloads/mixed-sizes.ts'
import { retriesWorkload } from './workloads/retries.ts'
import { isShared, sharedWorkloads } from './workloads/shared.ts'
import { soakWorkload } from './workloads/soak.ts'
import { readSoak } from './workloads/soak-report.ts'
import { longStreamWorkload } from './workloads/streams.ts'
import { Bench, type Row, runOn, type Workload } from './workloads/workload.ts'

const defaultDirectory = fileURLToPath(new URL('../data/bench', import.meta.url))

type RowRun = (bench: Bench) => Promise<Row | Row[]>

const protocolWorkloads = {
  kafka: kafkaWorkload,
  sqs: sqsWorkload,
  redis: redisWorkload,
  jobs: jobsWorkload,
  frameworks: frameworksWorkload,
  'large-scripts': largeScriptsWorkload,
  'python-calls': pythonCallsWorkload,
  listeners: listenersWorkload,
}

function rowsOf(
  workload: Exclude<WorkloadName, ProtocolName | 'partitions' | 'compaction' | 'offload' | 'cells' | 'start'>,
  options: BenchOptions,
): RowRun[] {
  if (isShared(workload)) return sharedWorkloads(workload, options).map(repeated)
  switch (workload) {
    case 'failover':
      return [failoverWorkload]
    case 'long-backlog':
      return options.sizes.map((size) => (bench) => backlogWorkload(bench, size))
    case 'catch-up':
      return options.sizes.map((size) => (bench) => catchUpWorkload(bench, size))
    case 'soak':
      return options.sizes.map((size) => (bench) => soakWorkload(bench, size))
    case 'under-load':
      return options.like.flatMap((like) =>
        options.sizes.map(
          (size): RowRun =>
            (bench) =>
              loadWorkload(bench, size, like),
        ),
      )
    case 'long-stream':
      return options.sizes.map((size) => (bench) => longStreamWorkload(bench, size))
    case 'retries':
      return options.sizes.map((size) => (bench) => retriesWorkload(bench, size))
    case 'mixed-sizes':
      return options.sizes.flatMap((size) =>
        [undefined, ...options.largeSizes].map((large) => (bench: Bench) => mixedSizesWorkload(bench, size, large)),
      )
    case 'memory':
      return options.like.flatMap((like) =>
        options.sizes.map((size) => (bench: Bench) => memoryWorkload(bench, size, like)),
      )
  }
}

function repeated({ name, run }: Workload): RowRun {
  return async (bench) => {
    const runs = []
    for (let i = 0; i < bench.options.reps; i++) runs.push(await run(bench))
    return { name, runs, problems: bench.problems }
  }
}

async function* runRow(options: BenchOptions, run: RowRun, stopped: AbortSignal): AsyncGenerator<Row> {
  const broker = await MeshmqBroker.start(options)
  yield* [await runOn(new Bench(options, broker), run, stopped)].flat()
}

/** Turns a failure into a row with a problem, so that the other rows can continue. */
async function* tryRows(name: string, rows: () => AsyncIterable<Row>, stopped: AbortSignal): AsyncGenerator<Row> {
  try {
    yield* rows()
  } catch (error) {
    stopped.throwIfAborted()
    yield { name: `${name} failed`, runs: [], problems: [messageOf(error)] }
  }
}

async function* partitionRows(options: BenchOptions, stopped: AbortSignal): AsyncGenerator<Row> {
  for (const topics of options.topics) yield await partitionsWorkload(options, topics, stopped)
}

async function* measureRows(name: WorkloadName, options: BenchOptions, stopped: AbortSignal): AsyncGenerator<Row> {
  if (name === 'services') yield* tryRows(name, () => servicesRows(options, stopped), stopped)
  else if (name === 'features') yield* tryRows(name, () => featureRows(options, stopped), stopped)
  else if (isProtocol(name))
    yield* tryRows(name, () => measureInRounds(protocolWorkloads[name](options), options, stopped), stopped)
  else if (name === 'partitions') yield* tryRows(name, () => partitionRows(options, stopped), stopped)
  else if (name === 'offload') yield* tryRows(name, () => offloadRows(options, stopped), stopped)
  else if (name === 'compaction') yield* tryRows(name, () => compactionRows(options, stopped), stopped)
  else if (name === 'cells') yield* tryRows(name, () => cellsRows(options, stopped), stopped)
  else if (name === 'start') yield* tryRows(name, () => startRows(options, stopped), stopped)
  else for (const run of rowsOf(name, options)) yield* tryRows(name, () => runRow(options, run, stopped), stopped)
}

function report({ name, runs, notes = [], problems }: Row): void {
  process.stderr.write(runs.length > 0 ? `${name}: done\n` : `${name}\n`)
  for (const note of notes) process.stderr.write(`  - ${note}\n`)
  for (const problem of problems) process.stderr.write(`  ! ${problem}\n`)
}

/**
 * Prints a table for each workload, and adds its rows to `rows`. If the benchmark is stopped, those are the rows so
 * far.
 */
async function measureMeshmq(options: BenchOptions, stopped: AbortSignal, rows: Row[]): Promise<void> {
  for (const workload of options.workloads) {
    const own: Row[] = []
    try {
      for await (const row of measureRows(workload, options, stopped)) {
        report(row)
        own.push(row)
        rows.push(row)
        writeJson(options, rows)
      }
    } finally {
      process.stdout.write(formatRows(own.filter(({ runs }) => runs.length > 0)))
    }
  }
}

async function main(): Promise<void> {
  const options = parseBenchOptions(process.argv.slice(2), defaultDirectory)
  if (options === undefined) return
  const rows = options.samplesFile === undefined ? await measure(options) : printSoak(options.samplesFile)
  if (rows.some((row) => row.problems.length > 0)) process.exitCode = 1
}

function printSoak(file: string): Row[] {
  const rows = readSoak(file)
  process.stdout.write(formatRows(rows))
  return rows
}

async function measure(options: BenchOptions): Promise<Row[]> {
  readBuild(options.build)
  requireRealDisk(options.directory)
  const stopping = new AbortController()
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => stopping.abort(new Error('stopped')))
  const compares = options.amqp || options.redis || options.peers.length > 0
  // Only a comparison starts a new cluster for each run, which `cold-publish` needs.
  const compared = options.workloads.filter((name) => name === 'cold-publish' || (compares && isShared(name)))
  const others = options.workloads.filter((name) => !compared.includes(name))
  const rows: Row[] = []
  const before = machineTime()
  try {
    if (compared.length > 0) await compareBrokers({ ...options, workloads: compared }, stopping.signal, rows)
    await measureMeshmq({ ...options, workloads: others }, stopping.signal, rows)
  } finally {
    const warning = stolenTimeWarning(before, machineTime())
    if (warning !== undefined) process.stderr.write(`bench: ${warning}\n`)
    writeJson(options, rows)
  }
  return rows
}

function writeJson(options: BenchOptions, rows: readonly Row[]): void {
  if (options.jsonFile === undefined) return
  const result = { machine: describeMachine(), options, rows }
  writeFileSync(path.resolve(options.jsonFile), `${JSON.stringify(result, undefined, 2)}\n`)
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

main().catch((error: unknown) => {
  process.stderr.write(`bench: ${messageOf(error)}\n`)
  // An interrupted run may still have open timers or sockets, which would keep the process alive.
  process.exit(1)
})
