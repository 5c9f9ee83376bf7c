/**
 * `publish-consume` and `fan-out`: a publisher, and a consumer process that acknowledges every message, from one queue
 * or from five queues with the same topic. The time runs from the first publish to the last confirmed acknowledgement.
 */

import type { BenchOptions } from '../options.ts'
import { type FeatureName, featureOf } from '../publish-features.ts'
import { timeoutFor } from '../roles/role-process.ts'
import { cpuFigures } from '../stats/system.ts'
import { limited, MIB, messagesMaxFor, prefetchFor, windowFor } from './byte-limits.ts'
import type { BrokerBench, Workload } from './workload.ts'

/** The number of messages of the first run. This run and the warm-ups after it are not counted. */
const CALIBRATION_MESSAGES = 10_000
const WARM_UPS_MAX = 5
/** A warm-up is long enough if it takes this share of its planned time. */
const WARM_UP_SHARE = 0.75
const MESSAGES_MIN = 2_000
/** Of large messages, the first run and the shortest run have only this many bytes. */
const SHORT_RUN_BYTES = 128 * MIB

export function consumeWorkload(
  name: 'publish-consume' | 'fan-out',
  size: number,
  options: BenchOptions,
  feature: FeatureName = 'plain',
): Workload {
  const { warmUpSeconds, seconds, messages } = options
  const messagesMax = messagesMaxFor(options, size)
  const kind = feature === 'plain' ? '' : `, ${feature}`
  const queueCount = name === 'fan-out' ? 5 : 1
  /** Messages per second of the last run on each cluster, which determine how many messages the next run has. */
  const rates = new WeakMap<BrokerBench, number>()
  return {
    name: `${name} ${size} B, ${windowFor(options, size)} in flight${kind}`,
    compared: queueCount === 1 ? 'msgs/s' : 'deliveries/s',
    async run(bench) {
      const once = (messages: number) => consumeOnce(bench, size, queueCount, messages, feature)
      const before =
        rates.get(bench) ??
        (await warmRate(async (count) => (await once(count)).rate, warmUpSeconds, size, messagesMax))
      const { rate, figures } = await once(messages ?? messagesFor(before, seconds, size, messagesMax))
      rates.set(bench, rate)
      return figures
    },
  }
}

/**
 * Warms a cluster up, and returns its rate. A cold run is slow, so the run that is planned from its rate ends too
 * early. Runs are therefore repeated until one takes most of the planned time.
 */
export async function warmRate(
  rateOf: (messages: number) => Promise<number>,
  seconds: number,
  size = 1,
  messagesMax = Number.POSITIVE_INFINITY,
): Promise<number> {
  let rate = await rateOf(Math.min(messagesMax, limited(CALIBRATION_MESSAGES, SHORT_RUN_BYTES, size)))
  for (let run = 0; run < WARM_UPS_MAX; run++) {
    const messages = messagesFor(rate, seconds, size, messagesMax)
    rate = await rateOf(messages)
    if (messages === messagesMax || messages / rate >= WARM_UP_SHARE * seconds) break
  }
  return rate
}

function messagesFor(rate: number, seconds: number, size: number, messagesMax: number): number {
  return Math.min(messagesMax, Math.max(limited(MESSAGES_MIN, SHORT_RUN_BYTES, size), Math.round(rate * seconds)))
}

/** One run: sends this many messages through this many new queues. */
export async function consumeOnce(
  bench: BrokerBench,
  size: number,
  queueCount: number,
  messages: number,
  feature: FeatureName = 'plain',
) {
  const { seconds } = bench.options
  const window = windowFor(bench.options, size)
  const prefetch = prefetchFor(bench.options, size)
  // A consumer that waited for more messages than it may hold would stall.
  const ackEvery = Math.min(bench.options.ackEvery, Math.ceil(prefetch / 4))
  const { topic, queues } = await bench.declareQueues(queueCount, featureOf(feature).settings)
  const server = await bench.broker.clientUrl(topic)
  const consumer = await bench.role('consumer', { server, topic, queues, messages, prefetch, ackEvery })
  const publisher = await bench.role('publisher', { server, topic, size, window, until: { messages }, feature })
  const timeoutMs = seconds * 1000 + timeoutFor(messages * queueCount, size)
  const measured = await bench.measure(async () => {
    consumer.go()
    publisher.go()
    const published = await publisher.result(timeoutMs)
    // The consumer would wait for messages that never come.
    if (published.errors > 0) throw new Error(`${published.errors} publishes failed: ${published.lastError}`)
    return { published, consumed: await consumer.result(timeoutMs) }
  })
  const { published, consumed } = measured.result
  if (consumed.duplicates > 0) bench.problem(`${consumed.duplicates} duplicate deliveries`)
  const mayReorder = bench.broker.reorders || featureOf(feature).reorders
  if (consumed.outOfOrder > 0 && !mayReorder) bench.problem(`${consumed.outOfOrder} deliveries out of order`)
  for (const queue of queues) {
    const left = await bench.messagesIn(queue)
    if (left > 0) bench.problem(`${queue} still holds ${left} messages`)
  }
  await bench.deleteQueues(queues)
  const deliveries = messages * queueCount
  const elapsedSeconds = (consumed.endedMs - published.startedMs) / 1000
  const figures: Record<string, number> = {
    [queueCount === 1 ? 'msgs/s' : 'deliveries/s']: deliveries / elapsedSeconds,
    'MB/s': (deliveries * size) / elapsedSeconds / 1e6,
    'published/s': published.rate,
    messages,
    'publish p50 ms': published.latency.p50Ms,
    'publish p99 ms': published.latency.p99Ms,
    ...cpuFigures(measured.nodeCpu, deliveries),
    'client CPU s/M': ((published.cpuSeconds + consumed.cpuSeconds) / deliveries) * 1e6,
    'node MB': measured.nodeBytes / 1e6,
    busy: measured.busy,
    'flushes/msg': measured.flushes / messages,
  }
  return { rate: messages / elapsedSeconds, figures }
}
