/** `request-reply`: 128 B, one at a time and 64 in flight, with the responder on the same node and on another. */
import { cpuFigures } from '../stats/system.ts'
import { BrokerSlices } from './slices.ts'
import type { BrokerBench, Figures, Workload } from './workload.ts'

const SIZE = 128
const TOPIC = 'bench.request'

export type Distance = 'same node' | 'two nodes'

export function requestWorkload(inFlight: number, distance: Distance): Workload {
  return {
    name: `request-reply ${SIZE} B, ${inFlight} in flight, ${distance}`,
    compared: inFlight === 1 ? 'p50 ms' : 'requests/s',
    run: (bench) => requestOnce(bench, inFlight, distance),
    async inSlices(bench) {
      await startResponder(bench, inFlight, distance)
      const server = bench.broker.urls[0]!
      return BrokerSlices.open(bench, { server, topic: TOPIC, size: SIZE, window: inFlight, call: 'request' })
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
    const requests = await requester.result((warmUpSeconds + seconds + 60) * 1000)
    responder.stop()
    return { requests, responses: await responder.result(10_000) }
  })
  const { requests, responses } = measured.result
  if (requests.errors > 0) bench.problem(`${requests.errors} requests failed: ${requests.lastError}`)
  return {
    'requests/s': requests.rate,
    'p50 ms': requests.latency.p50Ms,
    'p99 ms': requests.latency.p99Ms,
    ...cpuFigures(measured.nodeCpu, requests.acked),
    'client CPU s/M': ((requests.cpuSeconds + responses.cpuSeconds) / requests.acked) * 1e6,
    'node MB': measured.nodeBytes / 1e6,
    busy: measured.busy,
  }
}
