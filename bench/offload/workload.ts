/**
 * `offload`: appends to and replays of an offloaded stream beside a local one, with a real store on loopback. Then the
 * memory of a node and the time to replace one, at one and at ten times the stream's length. The longer stream also
 * has many readers at once.
 */
import { readdirSync, rmSync, statSync } from 'node:fs'
import path from 'node:path'
import type { Stream } from '../../client/index.ts'
import { nodeId } from '../brokers/cluster.ts'
import { MeshmqBroker } from '../brokers/meshmq.ts'
import { jsonRecord } from '../kafka/json-records.ts'
import type { BenchOptions } from '../options.ts'
import { sleep } from '../stats/figures.ts'
import { cpuSeconds, residentBytes } from '../stats/system.ts'
import { Bench, type Figures, type Row, runOn } from '../workloads/workload.ts'
import { BUCKET, STORE_PORTS, startObjectStore } from './object-store.ts'

const MESSAGES = 1_000_000
const SIZE = 1_000
/** No block of an object has a body twice. */
const BODIES = 4_096
const WINDOW = 2_000
const GROWTH = 10
const READERS = 100
const READER_MESSAGES = 10_000
/** The shorter stream has about this many segments, so that nearly all of a replay comes from the bucket. */
const SEGMENTS = 30
const WAIT_MS_MAX = 1_800_000

export async function* offloadRows(options: BenchOptions, stopped: AbortSignal): AsyncGenerator<Row> {
  const ports = Array.from({ length: STORE_PORTS }, (_, i) => options.port + 20 + i)
  const store = await startObjectStore(path.join(options.directory, 'object-store'), ports)
  try {
    const { endpoint, credentialsFile } = store.options
    const flags = [
      '--bucket-endpoint',
      endpoint,
      '--bucket-credentials-file',
      credentialsFile,
      '--bucket-local-bytes',
      '0',
    ]
    const bench = new Bench(options, await MeshmqBroker.start({ ...options, flags }))
    const rows = await runOn(bench, () => measure(bench, options.messages ?? MESSAGES), stopped)
    for (const [name, figures] of Object.entries(rows))
      yield { name: `offload, ${name}`, runs: [figures], problems: bench.problems }
  } finally {
    await store.close()
  }
}

async function measure(bench: Bench, messages: number): Promise<Record<string, Figures>> {
  const { client } = bench
  const bodies = Array.from({ length: BODIES }, (_, i) => Buffer.from(jsonRecord(i, SIZE)))
  const segmentBytes = Math.min(2 ** 27, Math.max(2 ** 14, Math.floor((messages * SIZE) / SEGMENTS)))
  await client.admin.setBucket(`s3://${BUCKET}/bench`)
  const stream = client.stream('bench.orders')
  // Memory is always sampled after appends, since an idle node frees its buffers.
  const residentMb = () => Math.max(...bench.cluster.pids.map(residentBytes)) / 1e6
  const round = async (offload: boolean, count: number) => {
    await stream.delete()
    await stream.declare({ retention: 'forever', segmentBytes, offload })
    const appends = await timed(bench, count, () => append(stream, bodies, count))
    const memoryMb = residentMb()
    const replays = await timed(bench, count, () => replay(stream, bodies, count))
    return {
      'append msgs/s': appends.rate,
      'append CPU s/M': appends.cpu,
      'replay msgs/s': replays.rate,
      'replay CPU s/M': replays.cpu,
      'RSS MB': memoryMb,
    }
  }
  // The first round warms up the nodes and the client. Its replay also fills the cache of downloaded blocks, which
  // would otherwise count only in the memory of the longer stream.
  await round(true, messages)
  const [local, offloaded] = [await round(false, messages), await round(true, messages)]
  const ratios = {
    'append ratio': offloaded['append msgs/s'] / local['append msgs/s'],
    'replay ratio': offloaded['replay msgs/s'] / local['replay msgs/s'],
  }
  const short = { 'RSS MB': offloaded['RSS MB'], ...(await replaceNode(bench)) }
  await append(stream, bodies, (GROWTH - 1) * messages)
  await untilEvicted(bench)
  const longMb = residentMb()
  const readers = await readAtOnce(bench, stream, GROWTH * messages)
  return {
    'local stream': local,
    'offloaded stream': { ...offloaded, ...ratios },
    [`${messages} messages`]: short,
    [`${GROWTH * messages} messages`]: { 'RSS MB': longMb, ...(await replaceNode(bench)) },
    [`${READERS} readers`]: readers,
  }
}

/** The nodes' CPU time includes the uploads that end after the work. */
async function timed(
  bench: Bench,
  messages: number,
  work: () => Promise<void>,
): Promise<{ rate: number; cpu: number }> {
  const [startMs, cpuBefore] = [performance.now(), cpuSeconds(bench.cluster.pids)]
  await work()
  const rate = (1_000 * messages) / (performance.now() - startMs)
  await untilEvicted(bench)
  return { rate, cpu: (1e6 * (cpuSeconds(bench.cluster.pids) - cpuBefore)) / messages }
}

async function append(stream: Stream, bodies: readonly Buffer[], messages: number): Promise<void> {
  let sent = 0
  const send = async () => {
    while (sent < messages) await stream.append('orders', bodies[sent++ % BODIES])
  }
  await Promise.all(Array.from({ length: WINDOW }, send))
}

async function replay(stream: Stream, bodies: readonly Buffer[], messages: number): Promise<void> {
  let read = 0
  for await (const { body } of stream.read({ from: 'first', follow: false })) {
    if (!bodies[read++ % BODIES]!.equals(body as Uint8Array)) throw new Error(`message ${read} has another body`)
  }
  if (read !== messages) throw new Error(`the replay has read ${read} of ${messages} messages`)
}

/** The readers are spread evenly over the stream, and no two read the same message. */
async function readAtOnce({ client, cluster }: Bench, stream: Stream, messages: number): Promise<Figures> {
  const downloadedBytes = async () => {
    const texts = await Promise.all(cluster.urls.map((_, i) => cluster.metrics(i)))
    return texts.reduce(
      (sum, text) => sum + Number(text?.match(/^meshmq_bucket_downloaded_bytes_total (.+)$/m)?.[1]),
      0,
    )
  }
  const distance = Math.floor(messages / READERS)
  const count = Math.min(distance, READER_MESSAGES)
  const read = async (_: unknown, number: number) => {
    const from = number * distance
    for await (const { offset } of stream.read({ from: { offset: from } })) if (offset === from + count - 1) return
  }
  const [before, startMs] = [await downloadedBytes(), performance.now()]
  await Promise.all(Array.from({ length: READERS }, read))
  const rate = (1_000 * READERS * count) / (performance.now() - startMs)
  const { objectBytes } = (await client.admin.bucketStatus())!
  const storedBytes = (objectBytes * READERS * count) / messages
  return { 'replay msgs/s': rate, 'download ratio': ((await downloadedBytes()) - before) / storedBytes }
}

/** Waits until every node has only the stream's last segment. */
async function untilEvicted(bench: Bench): Promise<void> {
  if ((await bench.client.admin.streams()).every(({ offloadedBytes }) => offloadedBytes === undefined)) return
  const isEvicted = (_: string, i: number) =>
    readdirSync(path.join(bench.cluster.directory, nodeId(i), 'streams')).length <= 1
  for (const startMs = performance.now(); !bench.cluster.urls.every(isEvicted); await sleep(200)) {
    if (performance.now() - startMs > WAIT_MS_MAX) throw new Error('the segments were not evicted')
  }
}

async function replaceNode({ client, cluster }: Bench): Promise<Figures> {
  const { offloadedBytes, objectBytes } = (await client.admin.bucketStatus())!
  const follower = ((await cluster.leader()) + 1) % cluster.urls.length
  const folder = path.join(cluster.directory, nodeId(follower))
  await cluster.kill(follower)
  rmSync(folder, { recursive: true })
  const startMs = performance.now()
  cluster.startNode(follower)
  await cluster.ready()
  const seconds = (performance.now() - startMs) / 1_000
  const sizes = readdirSync(folder, { recursive: true, encoding: 'utf8' }).map(
    (name) => statSync(path.join(folder, name), { throwIfNoEntry: false })?.size ?? 0,
  )
  return {
    'offloaded MB': offloadedBytes / 1e6,
    'in bucket MB': objectBytes / 1e6,
    'replace s': seconds,
    'new node disk MB': sizes.reduce((sum, size) => sum + size, 0) / 1e6,
  }
}
