/**
 * Chooses the size of log reads. A read that continues an earlier one is sequential, as for a consumer of a long queue,
 * and is twice as large. Other reads are small: where messages of many queues are interleaved, most of a large read
 * would be evicted unused.
 */

/** The size of a non-sequential read, bytes. A smaller read would take about as long. */
const READ_BYTES_MIN = 64 * 1024
/** The maximum size of a read, bytes. It holds a few entries of usual size. */
export const READ_BYTES_MAX = 1024 * 1024
/**
 * A read still counts as sequential if it skips up to this many entries after an earlier read, since some log entries
 * hold no messages.
 */
const GAP_ENTRIES_MAX = 16
/**
 * How many recent reads are remembered, to detect sequential reading. The number is far above the number of queues that
 * can benefit from read-ahead at the same time.
 */
const ENDS_MAX = 256

export class ReadAhead {
  /**
   * For each recent read, oldest first: the log index at which it ended, and the size for a read that continues there.
   */
  readonly #next = new Map<number, number>()

  bytesFrom(index: number): number {
    for (let end = index; end >= index - GAP_ENTRIES_MAX; end--) {
      const bytes = this.#next.get(end)
      if (bytes === undefined) continue
      this.#next.delete(end)
      return bytes
    }
    return READ_BYTES_MIN
  }

  /** Records that a log read of `bytes` bytes stopped just before the entry `end`. */
  ended(end: number, bytes: number): void {
    this.#next.delete(end)
    this.#next.set(end, Math.min(2 * bytes, READ_BYTES_MAX))
    if (this.#next.size <= ENDS_MAX) return
    for (const oldest of this.#next.keys()) {
      this.#next.delete(oldest)
      return
    }
  }
}
