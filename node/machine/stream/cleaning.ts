/** How far the cleaner has come in one partition of a compacted stream (ADR 50). */

/** The maximum number of tombstone expiry times per partition. The cleaner makes a pass at each of these times. */
const HORIZONS_MAX = 8
/** The maximum size of `CleaningState.writers`, which maps a partition's recent sessions to their quota owners. */
const WRITERS_MAX = 128

/** The retention period of the tombstones below the offset `end` began at the machine time `sinceMs`. */
export interface DeleteHorizon {
  readonly end: number
  readonly sinceMs: number
}

export class CleaningState {
  /** Whether the stream is currently compacted. */
  isActive = false
  /** A version number that changes with each cleaner command and each config change, to detect outdated commands. */
  revision = 0
  /** The offset below which segments no longer grow. The cleaner rewrites only those segments. */
  closedTo = 0
  /** Below this offset, segments may have offsets without a message, because the cleaner has rewritten them. */
  rewrittenTo = 0
  /** The cleaner has compacted the partition up to this offset, so each key has at most one message below it. */
  cleanedTo = 0
  /** The tombstones below this offset have been removed. */
  expiredTo = 0
  /** The offset after the newest removed tombstone. A reader that resumes below it may have missed a deletion. */
  completeFrom = 0
  /** The offset at which the stream became compacted. Earlier messages without a key are never replaced. */
  compactedFrom = 0
  /** When the retention period of the remaining tombstones began, for each range of offsets, in ascending order. */
  horizons: DeleteHorizon[] = []
  /**
   * Maps each session that has recently appended messages to its quota owner, and to the offset after its last message.
   * A stored message names only its session, so the cleaner looks up the quota owner here. Sessions without a quota
   * owner are not listed.
   */
  readonly writers = new Map<number, { readonly quotaOwner: string; readonly end: number }>()
  /** The quota owners of messages below this offset may be unknown to the cleaner. */
  unattributedTo = 0

  /** Records the quota owner of the messages that were just appended before the offset `end`. */
  attribute(session: number | undefined, quotaOwner: string, end: number): void {
    if (session === undefined) this.unattributedTo = end
    else this.writers.set(session, { quotaOwner, end })
    if (this.writers.size <= WRITERS_MAX) return
    const [oldest, last] = [...this.writers].reduce((a, b) => (b[1].end < a[1].end ? b : a))
    this.writers.delete(oldest)
    this.unattributedTo = Math.max(this.unattributedTo, last.end)
  }

  /**
   * Records that the cleaner has finished a pass. `tombstonesEnd` is the offset after the newest remaining tombstone,
   * or 0 if there is none.
   */
  finish(end: number, expiredTo: number, tombstonesEnd: number, nowMs: number): void {
    this.expiredTo = Math.max(this.expiredTo, expiredTo)
    this.horizons = this.horizons.filter((horizon) => horizon.end > this.expiredTo)
    // The retention period of the new tombstones starts now. If `horizons` is full, they share its last element, which
    // restarts the period of that element's older tombstones.
    if (tombstonesEnd > this.cleanedTo)
      this.horizons = [...this.horizons.slice(0, HORIZONS_MAX - 1), { end: tombstonesEnd, sinceMs: nowMs }]
    this.cleanedTo = end
  }
}
