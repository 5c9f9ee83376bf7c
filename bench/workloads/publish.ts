/** The workloads in which one process only publishes, to one durable queue or one stream. */
import { cpuFigures } from '../stats/system.ts'
import { messagesMaxFor } from './byte-limits.ts'
import { BrokerSlices } from './slices.ts'
import type { BrokerBench, Figures, Workload } from './workload.ts'

/** V8 has compiled a new node's code after about this many messages. */
const COLD_MESSAGES = 3_000

interface Publishing {
  readonly size: number
  readonly window: number
  /** The number of clients that share the window. Default: one. */
  readonly clients?: number
  readonly isAppend?: boolean
  /** The run has this many messages, and no warm-up. */
  readonly messages?: number
}

/** In `publishers`, each publish in flight has a client of its own. */
export function publishWorkload(
  name: 'publish' | 'publish-latency' | 'publishers',
  size: number,
  window: number,
): Workload {
  const clients = name === 'publishers' ? window : 1
  return {
    name: `${name} ${size} B, ${window} in flight`,
    compared: name === 'publish-latency' ? 'p50 ms' : 'msgs/s',
    run: (bench) => publishOnce(bench, { size, window, clients }),
    async inSlices(bench) {
      const { topic, queues } = await bench.declareQueues(1)
      const server = await bench.broker.clientUrl(topic)
      return BrokerSlices.open(bench, { server, topic, size, window, clients, call: 'publish' }, queues[0])
    },
  }
}

export function coldPublishWorkload(size: number, messages = COLD_MESSAGES): Workload {
  return {
    name: `cold-publish ${size} B, the first ${messages}`,
    compared: 'p50 ms',
    run: (bench) => publishOnce(bench, { size, window: 1, messages }),
  }
}

export function appendWorkload(size: number, window: number): Workload {
  return {
    name: `append ${size} B, ${window} in flight`,
    compared: 'msgs/s',
    run: (bench) => publishOnce(bench, { size, window, isAppend: true }),
  }
}

async function publishOnce(bench: BrokerBench, publishing: Publishing): Promise<Figures> {
  const { size, window, clients, isAppend, messages } = publishing
  const { warmUpSeconds, seconds } = bench.options
  const declared = await (isAppend ? bench.declareStream() : bench.declareQueues(1))
  const { topic } = declared
  const [stream, queues] = 'stream' in declared ? [declared.stream, [declared.stream]] : [undefined, declared.queues]
  const server = await bench.broker.clientUrl(topic)
  const until =
    messages !== undefined ? { messages } : { warmUpSeconds, seconds, messagesMax: messagesMaxFor(bench.options, size) }
  const publisher = await bench.role('publisher', { server, topic, stream, size, window, clients, until })
  const measured = await bench.measure(() => {
    publisher.go()
    return publisher.result((warmUpSeconds + seconds + 60) * 1000)
  })
  const { acked, errors, lastError, rate, latency, cpuSeconds } = measured.result
  if (errors > 0) bench.problem(`${errors} publishes failed: ${lastError}`)
  await bench.checkStored(queues[0]!, acked)
  await bench.deleteQueues(queues)
  return {
    'msgs/s': rate,
    'MB/s': (rate * size) / 1e6,
    'p50 ms': latency.p50Ms,
    'p99 ms': latency.p99Ms,
    'max ms': latency.maxMs,
    ...cpuFigures(measured.nodeCpu, acked),
    'client CPU s/M': (cpuSeconds / acked) * 1e6,
    'node MB': measured.nodeBytes / 1e6,
    busy: measured.busy,
    'flushes/msg': measured.flushes / acked,
  }
}
