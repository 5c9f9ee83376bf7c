/** Sums over all streams, for their limits. */
import type { CompactedMessages } from './compacted.ts'
import type { Partition } from './partition.ts'

export class StreamTotals {
  /** The runs in tails, and their size as records. */
  tailRuns = 0
  tailBytes = 0
  delayedRuns = 0
  delayedBytes = 0
  segments = 0
  pages = 0
  /** The spans of offsets that open and aborted transactions have. */
  openSpans = 0
  abortedSpans = 0
  gapSpans = 0
  deletedSpans = 0
  /** All rows of compacted streams and their size, and the replaced ones among them. */
  compactedRows = 0
  compactedBytes = 0
  compactedReplaced = 0
  /** Their values and pending rows. */
  compactedValues = 0
  compactedValueBytes = 0

  /** Call it with -1 before a partition changes, and with 1 afterwards. */
  count({ tail, segments, pages, openSpans, abortedSpans, gapSpans, deleted }: Partition, change: 1 | -1): void {
    this.tailRuns += change * tail.runs
    this.tailBytes += change * tail.recordBytes
    this.segments += change * segments.length
    this.pages += change * pages
    this.openSpans += change * openSpans
    this.abortedSpans += change * abortedSpans
    this.gapSpans += change * gapSpans
    this.deletedSpans += change * (deleted?.spans.length ?? 0)
  }

  /** The same for the rows of a partition. */
  countCompacted(
    { isCompacted }: { readonly isCompacted: boolean },
    latest: CompactedMessages | undefined,
    change: 1 | -1,
  ): void {
    if (!isCompacted || latest === undefined) return
    this.compactedRows += change * latest.rows.size
    this.compactedBytes += change * latest.bytes
    this.compactedReplaced += change * latest.replaced
    this.compactedValues += change * (latest.values + latest.pending)
    this.compactedValueBytes += change * latest.valueBytes
  }
}
