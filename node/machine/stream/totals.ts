/** Totals over all streams, which the cluster-wide limits are checked against. */

import { UserTally } from '../base/tally.ts'
import type { CompactedMessages } from './compacted.ts'
import type { Partition } from './partition.ts'

export class StreamTotals {
  partitions = 0
  /** The number of ranges in the tails of all partitions, and the size that these ranges will have in segment files. */
  tailRanges = 0
  tailBytes = 0
  delayedRanges = 0
  delayedBytes = 0
  segments = 0
  pages = 0
  /**
   * The numbers of offset ranges that all partitions track. In order, these fields count the ranges of open Kafka
   * transactions, of aborted transactions, of gaps (markers and aborted messages), and of deleted messages.
   */
  openSpans = 0
  abortedSpans = 0
  gapSpans = 0
  deletedSpans = 0
  /**
   * The numbers of offset ranges that partitions track for transactions and for deleted messages, by the creator of the
   * stream. Quotas limit both numbers.
   */
  readonly transactionSpansByCreator = new UserTally()
  readonly deletedSpansByCreator = new UserTally()
  /**
   * The count and size of all messages in compacted streams. `compactedReplaced` counts the messages whose key has a
   * newer message.
   */
  compactedRows = 0
  compactedBytes = 0
  compactedReplaced = 0
  /**
   * The number and size of the keys' current values in compacted streams, including messages that still wait for an
   * open Kafka transaction.
   */
  compactedValues = 0
  compactedValueBytes = 0
  /** The number and size of the replaced values and tombstones that all stores keep for their watchers. */
  storeHistoryRows = 0
  storeHistoryBytes = 0

  /** Call it with -1 before the partition changes, and with 1 afterwards. */
  count(
    { tail, segments, pages, openSpans, abortedSpans, gapSpans, deleted, creator }: Partition,
    change: 1 | -1,
  ): void {
    this.tailRanges += change * tail.ranges
    this.tailBytes += change * tail.recordBytes
    this.segments += change * segments.length
    this.pages += change * pages
    this.openSpans += change * openSpans
    this.abortedSpans += change * abortedSpans
    this.gapSpans += change * gapSpans
    this.deletedSpans += change * (deleted?.spans.length ?? 0)
    if (openSpans + abortedSpans > 0) this.transactionSpansByCreator.add(creator, change * (openSpans + abortedSpans))
    if (deleted !== undefined) this.deletedSpansByCreator.add(creator, change * deleted.spans.length)
  }

  /** Call it with -1 before a partition's rows change, and with 1 afterwards. */
  countCompacted({ kind }: { readonly kind: string }, compacted: CompactedMessages | undefined, change: 1 | -1): void {
    if (compacted === undefined) return
    if (kind === 'store') {
      this.storeHistoryRows += change * (compacted.rows.size - compacted.values)
      this.storeHistoryBytes += change * (compacted.bytes - compacted.valueBytes)
      return
    }
    this.compactedRows += change * compacted.rows.size
    this.compactedBytes += change * compacted.bytes
    this.compactedReplaced += change * compacted.replaced
    this.compactedValues += change * (compacted.values + compacted.pending)
    this.compactedValueBytes += change * compacted.valueBytes
  }
}
