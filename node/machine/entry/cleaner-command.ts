/** The node commands with which the leader cleans compacted streams (ADR 50). Since machine version 6. */

/** The most segments that one command merges. */
export const REWRITE_SOURCES_MAX = 64
export const MIGRATED_ROWS_MAX = 8_192
export const USAGE_SPANS_MAX = 4_096
/** The most numbers in the `lengths` of one `indexGaps` command. */
export const GAP_LENGTHS_MAX = 16_384

/** The extra fields needed to migrate a compacted message to a segment. Without `hasKey`, the topic is the key. */
export type RowDetails = readonly [
  bytes: number,
  hasKey: boolean,
  topic: string,
  exchange: string | null,
  priority: number | null,
]

/** The contents of a rewritten segment. `recordBytes` is the size of its records in the file. */
export interface RewrittenSize {
  readonly recordBytes: number
  readonly bytes: number
  readonly expansionBytes: number
  readonly messages: number
}

export type CleanerStep =
  /** Seals the tail up to the offset `end`, and closes the last segment. */
  | { readonly type: 'closeSegment'; readonly end: number }
  /**
   * Replaces the adjacent segments named in `sources` with one segment that starts at the offset `first`. If the
   * rewrite drops expired tombstones, `completeFrom` is the offset after the last of them, and otherwise 0.
   */
  | ({
      readonly type: 'rewriteSegments'
      readonly sources: readonly string[]
      readonly removals: readonly string[]
      readonly first: number
      readonly completeFrom: number
    } & RewrittenSize)
  /**
   * Lowers the `diskBytes` usage of the user `payer`. The range of offsets that ends at `ends[i]` is now charged
   * `sizes[i]` bytes.
   */
  | {
      readonly type: 'lowerCharges'
      readonly payer: string
      readonly ends: readonly number[]
      readonly sizes: readonly number[]
    }
  /** Ends the cleaner's pass over the offsets below `end`. */
  | {
      readonly type: 'finishCleaning'
      readonly end: number
      readonly expiredTo: number
      readonly tombstonesEnd: number
    }
  /**
   * Records which offsets of a formerly compacted partition have no message (its *gap index*), from `first` on.
   * `lengths` is run-length encoded: the length of a gap, then the number of messages after it, and so on.
   */
  | { readonly type: 'indexGaps'; readonly first: number; readonly lengths: readonly number[] }
  /** Migrates the oldest compacted messages of machine version 5 to a segment, from the offset `first` on. */
  | { readonly type: 'migrateRows'; readonly first: number; readonly rows: readonly RowDetails[] }

/**
 * A log command for one step of cleaning a compacted partition. It is a compare-and-set: it takes effect only if the
 * partition's revision is `revision`, and then changes the revision to `nextRevision`.
 */
export type CleanerCommand = CleanerStep & {
  readonly stream: string
  readonly streamId: number
  readonly partition: number
  readonly revision: number
  readonly nextRevision: number
}
