/** `publish` and `publish-latency`: one publisher and one durable queue, with many publishes in flight or one. */
import { messagesMaxFor } from './byte-limits.ts'
import { BrokerSlices } from './slices.ts'
import type { BrokerBench, Figures, Workload } from './workload.ts'

export function publishWorkload(name: 'publish' | 'publish-latency', size: number, window: number): Workload {
  return {
    name: `${name} ${size} B, ${window} in flight`,
    compared: name === 'publish' ? 'msgs/s' : 'p50 ms',
    run: (bench) => publishOnce(bench, size, window),
    async inSlices(bench) {
      const { topic, queues } = await bench.declareQueues(1)
      const server = await bench.broker.clientUrl(topic)
      return BrokerSlices.open(bench, { server, topic, size, window, call: 'publish' }, queues[0])
    },
  }
}

async function publishOnce(bench: BrokerBench, size: number, window: number): Promise<Figures> {
  const { warmUpSeconds, seconds } = bench.options
  const { topic, queues } = await bench.declareQueues(1)
  const server = await bench.broker.clientUrl(topic)
  const until = { warmUpSeconds, seconds, messagesMax: messagesMaxFor(bench.options, size) }
  const publisher = await bench.role('publisher', { server, topic, size, window, until })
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
    'node CPU s/M': (measured.nodeCpuSeconds / acked) * 1e6,
    'client CPU s/M': (cpuSeconds / acked) * 1e6,
    'node MB': measured.nodeBytes / 1e6,
    busy: measured.busy,
    'flushes/msg': measured.flushes / acked,
  }
}
