/**
 * `retries`: messages flow at full rate, and a few of them fail and are delayed for hours. Nearly every log entry holds
 * such a message. Measures whether the disk retains only those messages, or the rest of their entries too.
 */
import path from 'node:path'
import { nodeId } from '../brokers/cluster.ts'
import { sleep } from '../stats/figures.ts'
import { bytesIn } from '../stats/system.ts'
import { prefetchFor, windowFor } from './byte-limits.ts'
import type { Bench, Row } from './workload.ts'

const MINUTES = 10
const FAIL_EVERY = 250
const RETRY_MS = 8 * 3_600_000
const SAMPLE_SECONDS = 5
const END_MS = 60_000

export async function retriesWorkload(bench: Bench, size: number): Promise<Row> {
  const { minutes = MINUTES } = bench.options
  const window = windowFor(bench.options, size)
  const prefetch = prefetchFor(bench.options, size)
  const { topic, queues } = await bench.declareQueues(1, { retry: { initialMs: RETRY_MS, maxMs: RETRY_MS } })
  const queue = queues[0]!
  const server = await bench.cluster.clientUrl()
  const until = { warmUpSeconds: 0, seconds: 60 * minutes }
  const consumer = await bench.role('failingConsumer', { server, queue, prefetch, failEvery: FAIL_EVERY })
  const publisher = await bench.role('publisher', { server, topic, size, window, until })
  publisher.go()
  const samples: number[] = []
  for (let second = 0; second < until.seconds; second += SAMPLE_SECONDS) {
    await sleep(1000 * SAMPLE_SECONDS)
    samples.push(await largestDirectory(bench))
  }
  const published = await publisher.result(END_MS)
  consumer.stop()
  const { failed } = await consumer.result(END_MS)
  const { delayed, ready } = await bench.client.queue(queue).stats({ consistent: true })
  if (published.errors > 0) bench.problem(`${published.errors} publishes failed: ${published.lastError}`)
  if (delayed !== failed) bench.problem(`${failed} messages failed, but ${delayed} are delayed`)
  const figures = {
    'msgs/s': published.rate,
    'published MB': (published.acked * size) / 1e6,
    delayed,
    ready,
    'their bodies MB': ((delayed + ready) * size) / 1e6,
    'disk of a node MB': samples.at(-1)! / 1e6,
    'peak MB': Math.max(...samples) / 1e6,
  }
  return { name: `retries ${size} B, ${minutes} min`, runs: [figures], problems: bench.problems }
}

async function largestDirectory({ cluster }: Bench): Promise<number> {
  const sizes = cluster.urls.map((_, i) => bytesIn(path.join(cluster.directory, nodeId(i))))
  return Math.max(...(await Promise.all(sizes)))
}
