/**
 * `long-backlog`: a long queue without a consumer. Measures its memory, its effect on the throughput of another queue, the
 * recovery time after all nodes were killed, and how fast the backlog is then consumed, in order.
 */

import { timeoutFor } from '../roles/role-process.ts'
import { sleep, wallMs } from '../stats/figures.ts'
import { residentBytes } from '../stats/system.ts'
import { backlogFor, limited, MIB, prefetchFor, windowFor } from './byte-limits.ts'
import { consumeOnce } from './consume.ts'
import type { Bench, Row } from './workload.ts'

/** The messages of a `publish-consume` run on another queue, which is measured without and with the backlog. */
const OTHER_QUEUE_MESSAGES = 500_000
const OTHER_QUEUE_BYTES = 512 * MIB
/** Time for garbage collection, and for the last batch to be applied. */
const SETTLING_MS = 5_000
const SAMPLE_MS = 250

export async function backlogWorkload(bench: Bench, size: number): Promise<Row> {
  const runs: Record<string, number>[] = []
  // The warm-up. Without it, the run without the backlog would be the slower one.
  await useOtherQueue(bench, size)
  for (let i = 0; i < bench.options.reps; i++) runs.push(await backlogOnce(bench, size))
  return {
    name: `backlog ${size} B, ${backlogFor(bench.options, size)} queued`,
    runs,
    problems: bench.problems.splice(0),
  }
}

async function backlogOnce(bench: Bench, size: number): Promise<Record<string, number>> {
  const { ackEvery } = bench.options
  const backlog = backlogFor(bench.options, size)
  const prefetch = prefetchFor(bench.options, size)
  const withoutBacklog = await useOtherQueue(bench, size)
  const { topic, queues } = await bench.declareQueues(1)
  await sleep(SETTLING_MS)
  const memory = new MemorySampler(bench)
  const emptyBytes = memory.now()
  const published = await publishBacklog(bench, topic, size)
  await sleep(SETTLING_MS)
  const fullBytes = memory.now()
  const withBacklog = await useOtherQueue(bench, size)
  const peakBytes = memory.stop()
  const readyMs = await restart(bench)
  const server = await bench.cluster.clientUrl()
  const consumer = await bench.role('consumer', { server, topic, queues, messages: backlog, prefetch, ackEvery })
  consumer.go()
  const consumed = await consumer.result(timeoutFor(backlog, size))
  if (consumed.duplicates > 0) bench.problem(`${consumed.duplicates} duplicate deliveries`)
  if (consumed.outOfOrder > 0) bench.problem(`${consumed.outOfOrder} deliveries out of order`)
  const left = await bench.messagesIn(queues[0]!)
  if (left > 0) bench.problem(`${queues[0]} still holds ${left} messages`)
  await bench.deleteQueues(queues)
  return {
    'published/s': published.rate,
    'RSS MB': fullBytes / 1e6,
    'peak RSS MB': peakBytes / 1e6,
    'bytes/msg': (fullBytes - emptyBytes) / backlog,
    'other queue before, msgs/s': withoutBacklog.rate,
    'other queue meanwhile, msgs/s': withBacklog.rate,
    'recovery ms': readyMs,
    'consumed/s': (backlog / (consumed.endedMs - consumed.startedMs)) * 1000,
  }
}

function useOtherQueue(bench: Bench, size: number) {
  return consumeOnce(bench, size, 1, limited(OTHER_QUEUE_MESSAGES, OTHER_QUEUE_BYTES, size))
}

/** Publishes `--backlog` messages to the topic. */
export async function publishBacklog(bench: Bench, topic: string, size: number) {
  const backlog = backlogFor(bench.options, size)
  const window = windowFor(bench.options, size)
  const server = await bench.cluster.clientUrl()
  const publisher = await bench.role('publisher', { server, topic, size, window, until: { messages: backlog } })
  publisher.go()
  const result = await publisher.result(timeoutFor(backlog, size))
  if (result.errors > 0) bench.problem(`${result.errors} publishes failed: ${result.lastError}`)
  return result
}

/** Kills all nodes at once with `kill -9` and starts them again. Returns the milliseconds until all are ready. */
export async function restart({ cluster }: Bench): Promise<number> {
  await Promise.all(cluster.urls.map((_, i) => cluster.kill(i)))
  const startedMs = wallMs()
  for (let i = 0; i < cluster.urls.length; i++) cluster.startNode(i)
  await cluster.ready()
  return wallMs() - startedMs
}

/** Samples the resident memory of the largest node. */
class MemorySampler {
  readonly #bench: Bench
  readonly #timer: NodeJS.Timeout
  #peakBytes = 0

  constructor(bench: Bench) {
    this.#bench = bench
    // A failed run does not stop the timer, which must not keep the benchmark alive.
    this.#timer = setInterval(() => this.now(), SAMPLE_MS).unref()
  }

  now(): number {
    const bytes = Math.max(...this.#bench.cluster.pids.map(residentBytes))
    this.#peakBytes = Math.max(this.#peakBytes, bytes)
    return bytes
  }

  /** Stops sampling and returns the peak. */
  stop(): number {
    clearInterval(this.#timer)
    return this.#peakBytes
  }
}
