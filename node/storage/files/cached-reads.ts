/**
 * Decides whether short reads may run on the event loop. A read from the page cache takes a tenth of the CPU time of a trip
 * through the thread pool. But Node cannot ask whether bytes are cached, and a read that waits for the disk stops the node.
 * So each read is timed, and a few slow ones send all to the pool (docs/internals/adr/0030).
 */

/** A read that takes longer has waited for the disk, or its thread was preempted. */
const CACHED_MS_MAX = 0.1
/** Each read earns one credit, and a slow one costs this many. Preemptions are rarer than that. */
const SLOW_READ_CREDITS = 100
const CREDITS_MAX = 8 * SLOW_READ_CREDITS
/** The pause is counted in finished reads, and not in time, so that it cannot end while the disk is stalled. */
export const PAUSE_READS = 20_000

export class CachedReads {
  readonly #now: () => number
  #credits = CREDITS_MAX

  constructor(now: () => number) {
    this.#now = now
  }

  /** Returns the result of `read`, or undefined if the caller must read in the thread pool. */
  attempt(read: () => number): number | undefined {
    if (this.#credits < 0) return undefined
    const startMs = this.#now()
    try {
      return read()
    } catch {
      // The read in the pool meets the error again, and reports it.
      return undefined
    } finally {
      if (this.#now() - startMs <= CACHED_MS_MAX) this.finished()
      else this.#credits = this.#credits < SLOW_READ_CREDITS ? -PAUSE_READS : this.#credits - SLOW_READ_CREDITS
    }
  }

  /** Call it after each read in the thread pool. */
  finished(): void {
    if (this.#credits < CREDITS_MAX) this.#credits++
  }
}
