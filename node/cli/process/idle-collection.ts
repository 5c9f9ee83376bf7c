/**
 * Collects the garbage of a node's process when its load has ended (docs/internals/adr/0025). V8 collects only while a
 * process allocates, so an idle node would keep the buffers of its last messages.
 *
 * A forced collection also discards optimized code, so the next few thousand messages take 1.4 times the CPU time. A
 * node therefore collects only if its load has left many bytes in buffers.
 *
 * The collection affects the whole process. So only `meshmq start` does this, and an embedded node does not.
 */
import { performance } from 'node:perf_hooks'
import { getHeapStatistics } from 'node:v8'
import { backgroundClock, every } from '../../base/clock.ts'
import { loadCollector } from '../../memory/process-heap.ts'
import { isTestedNode } from './heap-headroom.ts'

const PERIOD_MS = 10_000
/** The process counts as idle if its event loop was busy for less than this fraction of the last `PERIOD_MS`. */
const IDLE_UTILIZATION = 0.05
/**
 * The number of garbage collections after the load has ended. The first one frees the buffers. V8 shrinks the young
 * generation only when a later one finds that little was allocated since.
 */
const COLLECTIONS = 3
/** A larger heap is not collected when idle, because a collection pauses the node for about 2 ms per MiB. */
const HEAP_BYTES_MAX = 64 * 1024 * 1024
/** An idle node forces a garbage collection only if its buffers, live or not, hold at least this many bytes. */
const BUFFER_BYTES_MIN = 16 * 1024 * 1024

/** A few garbage collections are forced each time the process goes from busy to idle. */
export class IdleCollections {
  #left = 0

  isDue(utilization: number, heapBytes: number, bufferBytes: number): boolean {
    if (utilization >= IDLE_UTILIZATION) this.#left = COLLECTIONS
    else if (this.#left === COLLECTIONS && bufferBytes < BUFFER_BYTES_MIN) this.#left = 0
    else if (this.#left > 0 && heapBytes <= HEAP_BYTES_MAX) return this.#left-- > 0
    return false
  }
}

export function collectWhenIdle(): void {
  if (!isTestedNode()) return
  const collections = new IdleCollections()
  let before = performance.eventLoopUtilization()
  every(backgroundClock, PERIOD_MS, () => {
    const { utilization } = performance.eventLoopUtilization(before)
    const heap = getHeapStatistics()
    if (collections.isDue(utilization, heap.used_heap_size, heap.external_memory)) loadCollector()()
    before = performance.eventLoopUtilization()
  })
}
