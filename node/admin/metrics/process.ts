/**
 * The process metrics, under prom-client's usual names. Its default collectors are not used, because their observers
 * cannot be stopped: each embedded node would leak one set.
 */
import { performance } from 'node:perf_hooks'
import { getHeapStatistics } from 'node:v8'
import type { Registry } from 'prom-client'
import { residentBytes } from '../../base/resident-memory.ts'
import type { LoopDelays } from '../loop-stall.ts'
import { addCounter, addGauge, addGauges } from './series.ts'

/** The process's file descriptors; undefined where the system does not report them. */
export interface DescriptorStats {
  readonly limit: number | undefined
  readonly count: () => Promise<number | undefined>
}

export async function addProcess(registry: Registry, descriptors: DescriptorStats | undefined): Promise<void> {
  const cpu = process.cpuUsage()
  const heap = getHeapStatistics()
  const loop = performance.eventLoopUtilization()
  addCounter(registry, 'process_cpu_user_seconds_total', 'CPU time in user mode', cpu.user / 1e6)
  addCounter(registry, 'process_cpu_system_seconds_total', 'CPU time in system mode', cpu.system / 1e6)
  addGauge(registry, 'process_start_time_seconds', 'Start of the process, Unix time', performance.timeOrigin / 1e3)
  addGauge(registry, 'process_resident_memory_bytes', 'Resident memory', residentBytes())
  addGauge(registry, 'nodejs_heap_size_total_bytes', 'Size of the JavaScript heap', heap.total_heap_size)
  addGauge(registry, 'nodejs_heap_size_used_bytes', 'Used part of the JavaScript heap', heap.used_heap_size)
  addGauge(registry, 'nodejs_external_memory_bytes', 'Memory outside the heap, buffers included', heap.external_memory)
  addCounter(registry, 'nodejs_eventloop_active_seconds_total', 'Time the event loop was busy', loop.active / 1e3)
  addCounter(registry, 'nodejs_eventloop_idle_seconds_total', 'Time the event loop waited', loop.idle / 1e3)
  const open = await descriptors?.count()
  const limit = descriptors?.limit
  if (open !== undefined) addGauge(registry, 'process_open_fds', 'Open file descriptors', open)
  if (limit !== undefined) addGauge(registry, 'process_max_fds', 'Limit of open file descriptors', limit)
}

export function addLoopDelays(registry: Registry, { max, mean, p50, p90, p99 }: LoopDelays): void {
  const help = 'Longest event loop stall since the last scrape'
  addGauge(registry, 'meshmq_event_loop_stall_max_seconds', help, max)
  for (const [name, value] of Object.entries({ mean, p50, p90, p99 })) {
    const what = name === 'mean' ? 'Mean' : `${name.slice(1)}th percentile of the`
    addGauge(registry, `nodejs_eventloop_lag_${name}_seconds`, `${what} event loop delay since the last scrape`, value)
  }
}

/** The shortest time over which event-loop utilization is measured, so that a second scraper cannot shrink it to 0. */
const WINDOW_MS_MIN = 10_000

/** The share of the time in which the event loop was busy, since an earlier scrape. */
export class LoopUtilization {
  #windowStart = performance.eventLoopUtilization()
  #nextStart = this.#windowStart

  addTo(registry: Registry, role: 'leader' | 'follower' | 'learner'): void {
    const { active, idle } = performance.eventLoopUtilization(this.#nextStart)
    if (active + idle >= WINDOW_MS_MIN) {
      this.#windowStart = this.#nextStart
      this.#nextStart = performance.eventLoopUtilization()
    }
    const { utilization } = performance.eventLoopUtilization(this.#windowStart)
    const help = 'Share of the recent time in which the event loop was busy'
    addGauges(registry, 'meshmq_event_loop_utilization_ratio', help, [[{ role }, utilization || 0]])
  }
}
