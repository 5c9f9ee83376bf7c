/**
 * Chooses the size of log reads. A read that continues an earlier one is sequential, as for a consumer of a long queue,
 * and is twice as large. Other reads are small: where messages of many queues are interleaved, most of a large read
 * would be evicted unused.
 */

/** Bytes. A smaller read takes about as long. */
const READ_BYTES_MIN = 64 * 1024
/** Bytes. A few entries of usual size fit in. */
export const READ_BYTES_MAX = 1024 * 1024
/** A queue's next entry may be a few entries after the end of the read, since some entries hold no messages. */
const GAP_ENTRIES_MAX = 16
/** Far more than the number of queues that can benefit from read-ahead at the same time. */
const ENDS_MAX = 256

export class ReadAhead {
  /** The length of the next read, by the index of the first entry that an earlier read has not reached. Oldest first. */
  readonly #next = new Map<number, number>()

  /** Returns how much to read from the entry on. */
  bytesFrom(index: number): number {
    for (let end = index; end >= index - GAP_ENTRIES_MAX; end--) {
      const bytes = this.#next.get(end)
      if (bytes === undefined) continue
      this.#next.delete(end)
      return bytes
    }
    return READ_BYTES_MIN
  }

  /** Records a read of this length that ended before the entry `end`. */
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
