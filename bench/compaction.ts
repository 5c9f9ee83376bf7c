/** `compaction`: the memory, disk space and start time of one node with a large compacted topic. */
import { createHash } from 'node:crypto'
import { gzipSync } from 'node:zlib'
import { WireClient } from '../jepsen-lite/workloads/kafka/wire-client.ts'
import { MeshmqBroker } from './brokers/meshmq.ts'
import type { BenchOptions } from './options.ts'
import { requireSuccess } from './partitions/topics.ts'
import { sleep } from './stats/figures.ts'
import { cpuSeconds, totalResidentBytes } from './stats/system.ts'
import { Bench, type Row, runOn } from './workloads/workload.ts'

const TOPIC = 'bench.table'
const KEYS = 1_000_000
const VALUE_BYTES = 200
const BATCH_RECORDS = 2_000
/** Every key with a multiple of this number is written twice, so the cleaner must rewrite every batch. */
const UPDATED_EVERY = 10
const FAST_GZIP = { codec: 1, compress: (records: Buffer) => gzipSync(records, { level: 1 }) }
const SAMPLE_MS = 200
const CLEANING_MS_MAX = 3_600_000

export async function* compactionRows(options: BenchOptions, stopped: AbortSignal): AsyncGenerator<Row> {
  const keys = options.messages ?? KEYS
  const bench = new Bench(options, await MeshmqBroker.start({ ...options, protocol: 'kafka' }, 1))
  const figures = await runOn(bench, () => measure(bench, keys), stopped)
  yield { name: `compaction, ${keys} keys`, runs: [figures], problems: bench.problems }
}

/** A third of each value is a hash, so that a batch compresses to about a third. */
function valueFor(key: number, version: number): string {
  return `${version} ${createHash('sha384').update(`${key}`).digest('base64')}`.padEnd(VALUE_BYTES, ' active')
}

async function write(kafka: WireClient, keys: number, step: number, version: number): Promise<void> {
  let previous: ReturnType<WireClient['produce']> | undefined
  for (let key = 0; key < keys;) {
    const records = []
    for (; key < keys && records.length < BATCH_RECORDS; key += step)
      records.push({ key: `customer-${key}`, value: valueFor(key, version) })
    if (previous !== undefined) requireSuccess('Produce', [await previous])
    previous = kafka.produce(TOPIC, records, FAST_GZIP)
  }
  requireSuccess('Produce', [await previous!])
}

async function measure({ client, cluster }: Bench, keys: number) {
  const connect = () => WireClient.open(Number(cluster.protocolServers[0]!.split(':')[1]))
  // The metrics count the stored records, and the SDK's statistics the keys.
  const stats = async () => {
    const text = (await cluster.metrics(0)) ?? ''
    const gauge = (name: string) =>
      Number(new RegExp(`^meshmq_stream_${name}{.*"${TOPIC}".*} (.+)$`, 'm').exec(text)?.[1])
    return { records: gauge('messages'), bytes: gauge('bytes') }
  }
  let kafka = await connect()
  let peakBytes = 0
  const sampling = setInterval(() => {
    // The size is NaN while the node restarts.
    peakBytes = Math.max(peakBytes, totalResidentBytes(cluster.pids) || 0)
  }, SAMPLE_MS)
  try {
    requireSuccess('CreateTopics', [
      await kafka.createTopic(TOPIC, 1, { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '86400000' }),
    ])
    await write(kafka, keys, 1, 1)
    await write(kafka, keys, UPDATED_EVERY, 2)
    const [before, cpuBefore, cleaningFromMs] = [await stats(), cpuSeconds(cluster.pids), performance.now()]
    const configs = [
      { name: 'cleanup.policy', value: 'compact' },
      { name: 'max.compaction.lag.ms', value: '1' },
    ]
    requireSuccess(
      'AlterConfigs',
      (await kafka.call('AlterConfigs', { resources: [{ resourceType: 2, resourceName: TOPIC, configs }] })).responses,
    )
    // The cleaning may outlast the node's timeout for idle connections.
    await kafka.close()
    while ((await stats()).records !== keys) {
      if (performance.now() - cleaningFromMs > CLEANING_MS_MAX) throw new Error('the cleaner has not finished')
      await sleep(SAMPLE_MS)
    }
    kafka = await connect()
    // This read waits until the last changed segment is written.
    await kafka.fetch(TOPIC, keys - 1)
    const cleaning = {
      'cleaning s': (performance.now() - cleaningFromMs) / 1000,
      'cleaning CPU s': cpuSeconds(cluster.pids) - cpuBefore,
      'topic before MB': before.bytes / 1e6,
      'topic after MB': (await stats()).bytes / 1e6,
    }
    await Promise.all([client.close(), kafka.close()])
    await cluster.kill(0)
    const startedMs = performance.now()
    cluster.startNode(0)
    await cluster.ready()
    const startSeconds = (performance.now() - startedMs) / 1000
    kafka = await connect()
    await verify(kafka, keys, keys + Math.ceil(keys / UPDATED_EVERY))
    return { 'peak memory MB': peakBytes / 1e6, 'start s': startSeconds, ...cleaning }
  } finally {
    clearInterval(sampling)
    await kafka.close()
  }
}

/** Reads the whole topic, which must have the last version of each key, and nothing else. */
async function verify(kafka: WireClient, keys: number, end: number): Promise<void> {
  const isSeen = new Uint8Array(keys)
  for (let offset = 0; offset < end;) {
    const page = await kafka.fetch(TOPIC, offset)
    requireSuccess('Fetch', [page])
    for (const { key, value } of page.records) {
      const number = Number(key!.split('-')[1])
      if (isSeen[number]!++ > 0 || value![0] !== (number % UPDATED_EVERY === 0 ? '2' : '1'))
        throw new Error(`${key} has a replaced value`)
    }
    offset = page.next!
  }
  if (isSeen.includes(0)) throw new Error(`the key ${isSeen.indexOf(0)} is lost`)
}
