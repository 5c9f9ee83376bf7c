/** Totals over all streams, which the cluster-wide limits are checked against. */
import type { CompactedMessages } from './compacted.ts'
import type { Partition } from './partition.ts'

export class StreamTotals {
  /** The number of ranges in all tails, and their size as segment records. */
  tailRanges = 0
  tailBytes = 0
  delayedRanges = 0
  delayedBytes = 0
  segments = 0
  pages = 0
  /** The number of offset spans: of open Kafka transactions, aborted ones, gaps, and deleted messages. */
  openSpans = 0
  abortedSpans = 0
  gapSpans = 0
  deletedSpans = 0
  /** The number and size of all rows of compacted streams, and the number of replaced rows among them. */
  compactedRows = 0
  compactedBytes = 0
  compactedReplaced = 0
  /** The number and size of the current values and pending rows of compacted streams. */
  compactedValues = 0
  compactedValueBytes = 0

  /** Updates the totals. Call it with -1 before a partition changes, and with 1 afterwards. */
  count({ tail, segments, pages, openSpans, abortedSpans, gapSpans, deleted }: Partition, change: 1 | -1): void {
    this.tailRanges += change * tail.ranges
    this.tailBytes += change * tail.recordBytes
    this.segments += change * segments.length
    this.pages += change * pages
    this.openSpans += change * openSpans
    this.abortedSpans += change * abortedSpans
    this.gapSpans += change * gapSpans
    this.deletedSpans += change * (deleted?.spans.length ?? 0)
  }

  /**
   * Updates the totals of compacted streams. Call it with -1 before a partition's rows change, and with 1 afterwards.
   */
  countCompacted({ kind }: { readonly kind: string }, compacted: CompactedMessages | undefined, change: 1 | -1): void {
    if (kind !== 'compacted' || compacted === undefined) return
    this.compactedRows += change * compacted.rows.size
    this.compactedBytes += change * compacted.bytes
    this.compactedReplaced += change * compacted.replaced
    this.compactedValues += change * (compacted.values + compacted.pending)
    this.compactedValueBytes += change * compacted.valueBytes
  }
}
