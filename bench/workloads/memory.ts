/**
 * `memory`: the resident and the own memory of the nodes when they are fresh, at its peak under full load, and some time
 * after the load. The queue is not deleted, so without a consumer its backlog is part of the last figure.
 */
import type { LoadPath } from '../options.ts'
import { timeoutFor } from '../roles/role-process.ts'
import { sleep } from '../stats/figures.ts'
import { ownBytes, residentBytes, withPeakBytes } from '../stats/system.ts'
import { messagesMaxFor, prefetchFor, windowFor } from './byte-limits.ts'
import type { Bench, Row } from './workload.ts'

const POLL_MS = 100

export async function memoryWorkload(bench: Bench, size: number, like: LoadPath): Promise<Row> {
  const { idleSeconds } = bench.options
  const { pids } = bench.cluster
  const { topic, queues } = await bench.declareQueues(1)
  const queue = queues[0]!
  // A node releases some of the memory of its start within a minute, so both readings follow the same idle time.
  await sleep(idleSeconds * 1000)
  const [fresh, freshOwn] = [pids.map(residentBytes), pids.map(ownBytes)]
  const [result, nodeBytes, peakOwnBytes] = await withPeakBytes(pids, () => load(bench, topic, queue, size, like))
  await sleep(result.endedAt + idleSeconds * 1000 - performance.now())
  const [after, afterOwn] = [pids.map(residentBytes), pids.map(ownBytes)]
  const queued = like === 'publish' ? result.acked : 0
  await bench.checkStored(queue, queued)
  const megabytes = (bytes: readonly number[]) => bytes.reduce((sum, each) => sum + each) / 1e6
  const growth = after.map((bytes, i) => bytes - fresh[i]!)
  const figures = {
    'msgs/s': result.rate,
    'left in the queue': queued,
    'fresh MB': megabytes(fresh),
    'peak MB': nodeBytes / 1e6,
    [`after ${idleSeconds} s MB`]: megabytes(after),
    'fresh own MB': megabytes(freshOwn),
    'peak own MB': peakOwnBytes / 1e6,
    [`after ${idleSeconds} s own MB`]: megabytes(afterOwn),
    'above fresh MB': megabytes(growth),
    'most of one node MB': Math.max(...growth) / 1e6,
  }
  const name = `memory, ${like} ${size} B, ${windowFor(bench.options, size)} in flight`
  return { name, runs: [figures], problems: bench.problems }
}

/** Publishes at full rate. With a consumer, the load ends when the queue is empty. */
async function load(bench: Bench, topic: string, queue: string, size: number, like: LoadPath) {
  const { options } = bench
  const { warmUpSeconds, seconds } = options
  const window = windowFor(options, size)
  const prefetch = prefetchFor(options, size)
  const server = await bench.cluster.clientUrl()
  const consumer = like === 'publish' ? undefined : await bench.role('failingConsumer', { server, queue, prefetch })
  const until = { warmUpSeconds, seconds, messagesMax: messagesMaxFor(options, size) }
  const publisher = await bench.role('publisher', { server, topic, size, window, until })
  publisher.go()
  const { acked, errors, lastError, rate } = await publisher.result(
    (warmUpSeconds + seconds) * 1000 + timeoutFor(window, size),
  )
  if (errors > 0) bench.problem(`${errors} publishes failed: ${lastError}`)
  if (consumer !== undefined) {
    const deadline = performance.now() + timeoutFor(acked, size)
    while ((await bench.messagesIn(queue)) > 0 && performance.now() < deadline) await sleep(POLL_MS)
    consumer.stop()
    await consumer.result(timeoutFor(0))
  }
  return { acked, rate, endedAt: performance.now() }
}
