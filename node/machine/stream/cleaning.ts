/** How far the cleaner has come in one partition of a compacted stream (ADR 50). */

/** The most tombstone expiry times that a partition tracks. Each causes a pass of the cleaner when it is reached. */
const HORIZONS_MAX = 8
/** The most sessions whose quota owners a partition remembers. */
const WRITERS_MAX = 128

/** The retention of the tombstones below the offset `end` counts from the machine time `sinceMs`. */
export interface DeleteHorizon {
  readonly end: number
  readonly sinceMs: number
}

export class CleaningState {
  /** Whether the stream is currently compacted. */
  isActive = false
  /** A version number to detect outdated cleaner commands. Each such command and each config change updates it. */
  revision = 0
  /** The offset below which segments no longer grow. The cleaner rewrites only those segments. */
  closedTo = 0
  /** The offset after the newest segment that may have gaps between its messages. */
  rewrittenTo = 0
  /** Each key has at most one message below this offset. The messages from here on are dirty. */
  cleanedTo = 0
  /** The tombstones below this offset have been removed. */
  expiredTo = 0
  /** The offset after the newest removed tombstone. A reader that resumes below it may have missed a deletion. */
  completeFrom = 0
  /** The offset at which the stream became compacted. Earlier messages without a key are never replaced. */
  compactedFrom = 0
  /** The times from which the retention of the remaining tombstones counts, in ascending order of offsets. */
  horizons: DeleteHorizon[] = []
  /**
   * The sessions that have most recently appended messages with a quota owner, and the offset after their last message.
   * A record names only its session, so this tells the cleaner toward whose quota the record counts.
   */
  readonly writers = new Map<number, { readonly quotaOwner: string; readonly end: number }>()
  /** Below this offset, the cleaner may not know toward whose quota a message counts. */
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

  /** Records a finished pass. `tombstonesEnd` is the offset after the newest tombstone that it has kept, or 0. */
  finish(end: number, expiredTo: number, tombstonesEnd: number, nowMs: number): void {
    this.expiredTo = Math.max(this.expiredTo, expiredTo)
    this.horizons = this.horizons.filter((horizon) => horizon.end > this.expiredTo)
    // Start the new tombstones' retention. If the list is full, the previous pass's tombstones restart with them.
    if (tombstonesEnd > this.cleanedTo)
      this.horizons = [...this.horizons.slice(0, HORIZONS_MAX - 1), { end: tombstonesEnd, sinceMs: nowMs }]
    this.cleanedTo = end
  }
}
