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
   * Replaces the adjacent segments with the names `sources` by one that begins at the offset `first`. `completeFrom` is
   * the offset after the newest tombstone that is removed for its age, or 0.
   */
  | ({
      readonly type: 'rewriteSegments'
      readonly sources: readonly string[]
      readonly removals: readonly string[]
      readonly first: number
      readonly completeFrom: number
    } & RewrittenSize)
  /** Frees `diskBytes` quota of the user `payer`: the offset interval ending at `ends[i]` now has `sizes[i]` bytes. */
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
   * Extends the gap index of a partition that is no longer compacted, from the offset `first` on. `lengths` alternates
   * between a gap and the messages after it.
   */
  | { readonly type: 'indexGaps'; readonly first: number; readonly lengths: readonly number[] }
  /** Migrates the oldest compacted messages of machine version 5 to a segment, from the offset `first` on. */
  | { readonly type: 'migrateRows'; readonly first: number; readonly rows: readonly RowDetails[] }

/**
 * A step of the cleaner, as a log command. It takes effect only if the partition's revision equals `revision`, and then
 * sets it to `nextRevision`.
 */
export type CleanerCommand = CleanerStep & {
  readonly stream: string
  readonly streamId: number
  readonly partition: number
  readonly revision: number
  readonly nextRevision: number
}
