/** W4: request-reply of 128 B, one at a time and 64 in flight, with the responder on the same node and on another. */
import { BrokerTurns } from './turns.ts'
import type { BrokerBench, Figures, Workload } from './workload.ts'

const SIZE = 128
const TOPIC = 'bench.request'

export type Distance = 'same node' | 'two nodes'

export function requestWorkload(inFlight: number, distance: Distance): Workload {
  return {
    name: `W4 ${SIZE} B, ${inFlight} in flight, ${distance}`,
    compared: inFlight === 1 ? 'p50 ms' : 'requests/s',
    run: (bench) => requestOnce(bench, inFlight, distance),
    async inTurns(bench) {
      await startResponder(bench, inFlight, distance)
      const server = bench.broker.urls[0]!
      return BrokerTurns.open(bench, { server, topic: TOPIC, size: SIZE, window: inFlight, call: 'request' })
    },
  }
}

function startResponder(bench: BrokerBench, inFlight: number, distance: Distance) {
  const server = bench.broker.urls[distance === 'same node' ? 0 : 1]!
  return bench.role('responder', { server, topic: TOPIC, inFlight })
}

async function requestOnce(bench: BrokerBench, inFlight: number, distance: Distance): Promise<Figures> {
  const { warmUpSeconds, seconds } = bench.options
  const server = bench.broker.urls[0]!
  const responder = await startResponder(bench, inFlight, distance)
  const until = { warmUpSeconds, seconds }
  const requester = await bench.role('requester', { server, topic: TOPIC, size: SIZE, window: inFlight, until })
  const measured = await bench.measure(async () => {
    responder.go()
    requester.go()
    const asked = await requester.result((warmUpSeconds + seconds + 60) * 1000)
    responder.stop()
    return { asked, answered: await responder.result(10_000) }
  })
  const { asked, answered } = measured.result
  if (asked.errors > 0) bench.problem(`${asked.errors} requests failed: ${asked.lastError}`)
  return {
    'requests/s': asked.rate,
    'p50 ms': asked.latency.p50Ms,
    'p99 ms': asked.latency.p99Ms,
    'node CPU s/M': (measured.nodeCpuSeconds / asked.acked) * 1e6,
    'client CPU s/M': ((asked.cpuSeconds + answered.cpuSeconds) / asked.acked) * 1e6,
    'node MB': measured.nodeBytes / 1e6,
    busy: measured.busy,
  }
}
