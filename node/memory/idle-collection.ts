/**
 * Collects the garbage of a node's thread when its start or its load has ended (docs/internals/adr/0101). V8 collects
 * only while a thread allocates, so an idle node would keep the heap and the buffers of its last messages.
 *
 * A forced collection also discards optimized code, so the next few thousand messages take 1.4 times the CPU time. A
 * node therefore collects only if it has grown since the last time.
 *
 * The thread must be the node's alone, so a node on the main thread of a service does not do this.
 */
import { performance } from 'node:perf_hooks'
import { getHeapStatistics } from 'node:v8'
import { backgroundClock, every } from '../base/clock.ts'
import { residentBytes } from '../base/resident-memory.ts'

const PERIOD_MS = 10_000
/** The thread counts as idle if its event loop was busy for less than this fraction of the last `PERIOD_MS`. */
const IDLE_UTILIZATION = 0.05
/**
 * The number of garbage collections after the load has ended. The first one frees the buffers. V8 shrinks the young
 * generation only when a later one finds that little was allocated since, and the node's caches shrink gradually.
 */
const COLLECTIONS = 4
/** A larger heap is not collected when idle, because a collection pauses the node for about 2 ms per MiB. */
const HEAP_BYTES_MAX = 64 * 1024 * 1024
/** An idle node forces a collection only if its memory has grown by this much since the last one. */
const GROWTH_BYTES_MIN = 16 * 1024 * 1024
/** V8 frees the bytes of dead buffers on another thread, after the collection. */
const SWEEP_MS = 1_000

/** A few garbage collections are forced each time the thread goes from busy to idle. The start counts as busy. */
export class IdleCollections {
  #left = COLLECTIONS
  #leastBytes = 0

  /** `heldBytes` include all that a collection may return to the system, whether in use or not. */
  isDue(utilization: number, heapBytes: number, heldBytes: number): boolean {
    this.#leastBytes = Math.min(this.#leastBytes, heldBytes)
    if (utilization >= IDLE_UTILIZATION) this.#left = COLLECTIONS
    else if (this.#left === COLLECTIONS && heldBytes < this.#leastBytes + GROWTH_BYTES_MIN) this.#left = 0
    else if (this.#left > 0 && heapBytes <= HEAP_BYTES_MAX) {
      if (--this.#left === 0) this.#leastBytes = heldBytes
      return true
    }
    return false
  }
}

/** `trim` is called after each collection, when its buffers have been freed. */
export function collectWhenIdle(collect: () => void, trim?: () => unknown): void {
  const collections = new IdleCollections()
  let before = performance.eventLoopUtilization()
  every(backgroundClock, PERIOD_MS, () => {
    const { utilization } = performance.eventLoopUtilization(before)
    const heap = getHeapStatistics()
    // V8 may have freed the buffers of a burst by itself. Their pages then show only in the resident size.
    const heldBytes = trim ? residentBytes() : heap.total_physical_size + heap.external_memory
    if (collections.isDue(utilization, heap.used_heap_size, heldBytes)) {
      collect()
      if (trim !== undefined) backgroundClock.setTimer(SWEEP_MS, trim)
    }
    before = performance.eventLoopUtilization()
  })
}
