/** `frameworks`: unchanged BullMQ and Celery, on meshmq's Redis port and on Redis. */
import { jobLoads } from '../jobs/workload.ts'
import type { BenchOptions } from '../options.ts'
import type { Load, ProtocolWorkload } from '../protocols/rounds.ts'
import { startPeer } from '../protocols/servers.ts'
import { runCeleryRound } from './celery.ts'

export function frameworksWorkload(options: BenchOptions): ProtocolWorkload {
  const { sizes, messages = 2_000 } = options
  const bullmq = jobLoads(sizes, messages, () => import('../jobs/bullmq.ts'))
  const celeryOf = (size: number): Load => ({
    name: `Celery with results, ${size} B`,
    round: (server) => runCeleryRound(server, size, options),
  })
  const loads = [...bullmq.map((load) => ({ ...load, name: `BullMQ ${load.name}` })), ...sizes.map(celeryOf)]
  return { protocol: 'frameworks', startPeer, loads }
}
