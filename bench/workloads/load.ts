/**
 * `under-load`: latency at a fixed percentage of the peak throughput, with a consumer or without one. Meanwhile another
 * client reads a backlog from the disk, and the nodes make checkpoints and compact their logs.
 */
import path from 'node:path'
import { limits } from '../../wire/limits.ts'
import type { LoadPath } from '../options.ts'
import { PACED_BYTES_MIN } from '../roles/paced-publisher.ts'
import { backgroundWorkOf } from './background-work.ts'
import { publishBacklog } from './backlog.ts'
import { backlogFor, prefetchFor } from './byte-limits.ts'
import { peakOf } from './peak.ts'
import { Sampler, WARM_UP_SECONDS } from './sampling.ts'
import { explainStalls } from './stalls.ts'
import type { Bench, Row } from './workload.ts'

const MINUTES = 2
const LOADS_PERCENT = [25, 50, 75]
const SAMPLE_SECONDS = 1
const RESULT_TIMEOUT_MS = 120_000

export async function loadWorkload(bench: Bench, size: number, like: LoadPath): Promise<Row[]> {
  const { loads, rate } = bench.options
  if (size < PACED_BYTES_MIN) throw new Error(`under-load needs a --size of at least ${PACED_BYTES_MIN}`)
  if (rate !== undefined) return [await loadOnce(bench, size, like, rate)]
  const peak = await peakOf(bench, like, size)
  const rows: Row[] = []
  for (const load of loads.length === 0 ? LOADS_PERCENT : loads) {
    const row = await loadOnce(bench, size, like, Math.round((peak * load) / 100))
    rows.push({ ...row, name: `${row.name}, ${load} % of the peak` })
  }
  return rows
}

/** Without a consumer, all messages stay in one queue. A full queue would look like a stall. */
export function checkCapacity(perSecond: number, minutes: number): void {
  const minutesMax = (limits.queueMessagesMax / perSecond - WARM_UP_SECONDS) / 60
  if (minutes <= minutesMax) return
  const full = `at ${perSecond} messages a second without a consumer, the queue is full after ${minutesMax.toFixed(1)} minutes`
  throw new Error(`${full}: choose fewer --minutes or a lower --load`)
}

async function loadOnce(bench: Bench, size: number, like: LoadPath, perSecond: number): Promise<Row> {
  const { cluster, options } = bench
  const { minutes = MINUTES } = options
  const backlog = backlogFor(options, size)
  const prefetch = prefetchFor(options, size)
  if (like === 'publish') checkCapacity(perSecond, minutes)
  const old = await bench.declareQueues(1)
  await publishBacklog(bench, old.topic, size)
  const { topic, queues } = await bench.declareQueues(1)
  const server = await cluster.clientUrl()
  const seconds = minutes * 60
  const readPerSecond = backlog / (WARM_UP_SECONDS + seconds)
  const reader = await bench.role('backlogReader', { server, queue: old.queues[0]!, perSecond: readPerSecond })
  const consumer =
    like === 'publish'
      ? undefined
      : await bench.role('pacedConsumer', { servers: [server], topic, queue: queues[0]!, prefetch })
  const publisher = await bench.role('pacedPublisher', { servers: [server], topic, size, perSecond })
  const name = `${like} ${size} B at ${perSecond.toLocaleString('en-US')}/s`
  const file = path.join(options.directory, `under-load-${like}-${size}-${perSecond}.jsonl`)
  reader.go()
  const sampler = await Sampler.start(cluster, { publisher, consumer }, file, { name, minutes })
  const samples = await sampler.run(SAMPLE_SECONDS, seconds)

  publisher.stop()
  reader.stop()
  const published = await publisher.result(RESULT_TIMEOUT_MS)
  const read = await reader.result(RESULT_TIMEOUT_MS)
  if (published.errors > 0) bench.problem(`${published.errors} publishes failed: ${published.lastError}`)
  consumer?.stop()
  const consumed = await consumer?.result(RESULT_TIMEOUT_MS)
  await bench.deleteQueues([...queues, ...old.queues])
  const background = backgroundWorkOf(samples)
  if (background.checkpoints === 0 || background.compactions === 0)
    bench.problem('there was no checkpoint or no compaction: choose more --minutes')
  const { whole } = published
  const figures: Record<string, number> = {
    'confirmed/s': whole.count / seconds,
    'p50 ms': whole.p50Ms,
    'p99 ms': whole.p99Ms,
    'p99.9 ms': whole.p999Ms,
    'max ms': whole.maxMs,
    'longest stall ms': whole.stallMs,
    'stalls > 100 ms': whole.stalls,
  }
  if (consumed !== undefined) {
    figures['delivery p99 ms'] = consumed.whole.p99Ms
    figures['longest delivery stall ms'] = consumed.whole.stallMs
  }
  figures['loop stall ms'] = Math.max(...samples.flatMap(({ nodes }) => nodes.map(({ loopStallMs }) => loopStallMs)))
  figures['waited for a core'] = background.waitedShare
  figures.checkpoints = background.checkpoints
  figures.compactions = background.compactions
  figures['backlog read/s'] = read.rate
  return { name, runs: [figures], problems: bench.problems.splice(0), notes: explainStalls(samples) }
}
