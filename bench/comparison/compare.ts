/** `--peers`: runs the same workloads on meshmq and on other brokers, interleaved. */
import type { Broker } from '../brokers/broker.ts'
import { startFloor } from '../brokers/floor.ts'
import { MeshmqBroker } from '../brokers/meshmq.ts'
import { startMeshmqAmqp } from '../brokers/meshmq-amqp.ts'
import { startMeshmqRedis } from '../brokers/meshmq-redis.ts'
import { findPeer, optionsApart } from '../brokers/programs.ts'
import { readBuild } from '../build.ts'
import { type BenchOptions, buildOf, type ContenderName, canRun, isPeer, type WorkloadName } from '../options.ts'
import { isShared, sharedWorkloads } from '../workloads/shared.ts'
import type { Row, Workload } from '../workloads/workload.ts'
import { addRun, Contender, type Entry } from './contender.ts'
import { runInterleaved } from './interleave.ts'
import { type Comparison, formatComparison } from './table.ts'

/**
 * Prints the table of all workloads, and adds a row for each workload and broker to `rows`. If the benchmark is
 * stopped, they show the runs so far.
 */
export async function compareBrokers(options: BenchOptions, stopped: AbortSignal, rows: Row[]): Promise<void> {
  const contenders = [ownContender(options, stopped)]
  const missing: string[] = []
  for (const name of options.peers.filter((peer) => options.workloads.some((it) => canRun(peer, it)))) {
    const placed = options.reuse || options.slices !== undefined ? optionsApart(options, contenders.length) : options
    const own = { ...placed, build: buildOf(name) ?? options.build }
    const start = starterOf(name, own)
    if (start === undefined) missing.push(name)
    else contenders.push(new Contender(name, start, own, stopped))
  }
  const comparisons: Comparison[] = []
  try {
    for (const [name, workload] of workloadsOf(options)) {
      const entries = contenders
        .filter((contender, i) => i === 0 || canRun(contender.name as ContenderName, name))
        .map((contender): Entry => ({ contender, result: { name: contender.name, runs: [], problems: [] } }))
      comparisons.push({ ...workload, brokers: entries.map(({ result }) => result) })
      if (options.slices !== undefined) await runInterleaved(workload, entries, options)
      else for (let round = 0; round < options.reps; round++) await runEach(workload, entries)
    }
  } finally {
    const meanings = contenders.map(({ name, meaning }) => `${name} ${meaning ?? 'did not start'}`)
    process.stdout.write(formatComparison(comparisons, meanings, missing))
    for (const { name, brokers } of comparisons)
      rows.push(...brokers.map((broker) => ({ ...broker, name: `${name}, ${broker.name}` })))
    await Promise.all(contenders.map((contender) => contender.stop()))
  }
}

function ownContender(options: BenchOptions, stopped: AbortSignal): Contender {
  const name = options.amqp ? 'meshmq by AMQP' : options.redis ? 'meshmq by RESP' : 'meshmq'
  return new Contender(name, () => startMeshmq(options), options, stopped)
}

function startMeshmq(options: BenchOptions): Promise<Broker> {
  if (options.amqp) return startMeshmqAmqp(options)
  return options.redis ? startMeshmqRedis(options) : MeshmqBroker.start(options)
}

/** Undefined if the contender is a peer that is not installed. */
function starterOf(name: ContenderName, options: BenchOptions): (() => Promise<Broker>) | undefined {
  if (name === 'floor') return () => startFloor(options)
  if (isPeer(name)) return findPeer(name, options)
  // Fails before the first run if the checkout is not built.
  readBuild(options.build)
  return () => startMeshmq(options)
}

function workloadsOf(options: BenchOptions): [WorkloadName, Workload][] {
  return options.workloads
    .filter(isShared)
    .flatMap((name) => sharedWorkloads(name, options).map((workload): [WorkloadName, Workload] => [name, workload]))
}

/** One run of each broker. */
async function runEach(workload: Workload, entries: readonly Entry[]): Promise<void> {
  for (const { contender, result } of entries) {
    await contender.run(workload, result, async (bench) => addRun(workload, result, await workload.run(bench)))
  }
}
