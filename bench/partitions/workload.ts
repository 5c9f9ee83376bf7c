/** `partitions`: what many partitions and consumer groups cost one node, when it is idle and for each record. */
import { readdir } from 'node:fs/promises'
import { WireClient } from '../../jepsen-lite/workloads/kafka/wire-client.ts'
import { MeshmqBroker } from '../brokers/meshmq.ts'
import type { BenchOptions } from '../options.ts'
import { sleep } from '../stats/figures.ts'
import { cpuSeconds, residentBytes } from '../stats/system.ts'
import { MIB } from '../workloads/byte-limits.ts'
import { Bench, type Row, runOn } from '../workloads/workload.ts'
import { Consumer } from './consumer.ts'
import { createGroups, createTopics, fill, type Partition, requireSuccess, startConsumer } from './topics.ts'

const GROUPS = 1_000
/** More than the tails of all streams may hold, so that the node writes segment files. */
const FILL_BYTES = 320 * MIB
const RECORDS = 1_500
/** Without a session, the records end early when the fetches have named this many partitions in all. */
const NAMED_PARTITIONS_MAX = 200_000
const RECORD = 'x'.repeat(128)
const SAMPLE_MS = 100

export async function partitionsWorkload(
  options: BenchOptions,
  [topics, partitionsEach]: readonly [number, number],
  stopped: AbortSignal,
): Promise<Row> {
  const bench = new Bench(options, await MeshmqBroker.start({ ...options, protocol: 'kafka' }, 1))
  const figures = await runOn(bench, () => measure(bench, topics, partitionsEach), stopped)
  return { name: `partitions, ${topics} × ${partitionsEach}`, runs: [figures], problems: bench.problems }
}

async function measure(bench: Bench, topics: number, partitionsEach: number) {
  const { client, cluster, options } = bench
  const connect = () => WireClient.open(Number(cluster.protocolServers[0]!.split(':')[1]))
  const [kafka, fetching] = [await connect(), await connect()]
  const limits = await client.admin.limits()
  for (const [name, needed] of [
    ['partitions', topics * partitionsEach],
    ['streamBindings', topics],
  ] as const) {
    if (limits.find((each) => each.name === name)!.limit < needed) await client.admin.setLimit(name, needed)
  }
  let openFiles = 0
  const countFiles = async () => {
    const pid = cluster.pid(0)
    // The process may end at any moment, and has no open files then.
    const files = await readdir(`/proc/${pid}/fd`).catch(() => [])
    openFiles = Math.max(openFiles, files.length)
  }
  const sampling = setInterval(countFiles, SAMPLE_MS)
  try {
    const partitions = await createTopics(kafka, topics, partitionsEach)
    await takeStallMs(bench)
    await createGroups(kafka, partitions, GROUPS)
    await fill(kafka, partitions, Math.min(FILL_BYTES, options.runBytes))
    for (let i = 0; i < GROUPS; i++) {
      await client
        .stream(partitions[(i * partitionsEach) % partitions.length]!.topic)
        .group(`workers-${i}`)
        .declare()
    }
    await untilQuiet(bench)
    const fillStallMs = await takeStallMs(bench)
    await startConsumer(kafka, partitions)
    await client.admin.streams()
    await client.admin.queues()
    await client.admin.consumerGroups()
    await client.admin.exportDefinitions()
    const records = options.messages ?? RECORDS
    const costOf = (count: number, usesSession: boolean) =>
      recordCost(bench, kafka, new Consumer(fetching, partitions, usesSession), partitions, count)
    const withSession = await costOf(records, true)
    const withoutSession = await costOf(Math.min(records, Math.ceil(NAMED_PARTITIONS_MAX / partitions.length)), false)
    // The work of a scrape shows in the next one.
    const requestStallMs = Math.max(await takeStallMs(bench), await takeStallMs(bench))
    return {
      'record µs': withSession,
      'without session µs': withoutSession,
      'stall while filling ms': fillStallMs,
      'stall by requests ms': requestStallMs,
      ...(await restart(bench)),
      'open files': openFiles,
    }
  } finally {
    clearInterval(sampling)
    await Promise.all([kafka.close(), fetching.close()])
  }
}

/** Returns the node's CPU time for producing and fetching one record at a time, in microseconds. */
async function recordCost(
  { cluster }: Bench,
  producer: WireClient,
  consumer: Consumer,
  partitions: readonly Partition[],
  count: number,
): Promise<number> {
  const warmUp = Math.ceil(count / 4)
  let before = 0
  for (let i = 0; i < warmUp + count; i++) {
    if (i === warmUp) before = cpuSeconds(cluster.pids)
    // The step is a prime, so that the records reach all topics.
    const target = partitions[(i * 7_919) % partitions.length]!
    const [, produced] = await Promise.all([
      consumer.receive(target),
      producer.produce(target.topic, [RECORD], { partition: target.partition }),
    ])
    requireSuccess('Produce', [produced])
  }
  return (1e6 * (cpuSeconds(cluster.pids) - before)) / count
}

/** Kills the node, starts it again, and watches it while it is idle. */
async function restart(bench: Bench) {
  const { client, cluster, options } = bench
  await client.close()
  await cluster.kill(0)
  const startedMs = performance.now()
  cluster.startNode(0)
  await cluster.ready()
  const startSeconds = (performance.now() - startedMs) / 1000
  await untilQuiet(bench)
  const percentOfCore = async () => {
    const before = cpuSeconds(cluster.pids)
    await sleep(options.seconds * 1000)
    return (100 * (cpuSeconds(cluster.pids) - before)) / options.seconds
  }
  return {
    'start s': startSeconds,
    'after start % of a core': await percentOfCore(),
    'idle % of a core': await percentOfCore(),
    'idle MB': residentBytes(cluster.pid(0)!) / 1e6,
  }
}

/** Waits until the node has finished its background work, such as writing segment files, but at most for a minute. */
async function untilQuiet({ cluster }: Bench): Promise<void> {
  for (let waits = 0; waits < 120; waits++) {
    const before = cpuSeconds(cluster.pids)
    await sleep(500)
    if (cpuSeconds(cluster.pids) - before < 0.025) return
  }
}

/** Returns the longest stall of the node's event loop since the last call. The first call starts the measurement. */
async function takeStallMs({ cluster }: Bench): Promise<number> {
  return 1000 * Number(/^meshmq_event_loop_stall_max_seconds (.+)$/m.exec((await cluster.metrics(0)) ?? '')?.[1])
}
