/**
 * One partition of a stream: the offsets from `first` (inclusive) to `next` (exclusive). The older messages are in
 * segment files, and the newer ones in the tail (tail.ts). A segment or a range is kept whole until `first` has passed
 * its end.
 *
 * Because of Kafka transactions, a partition has several end offsets. All protocols get them from this class: `stable`,
 * `readableEnd` and `confirmedEnd`, and `countFrom` for the lag.
 */

import { ID_MAX, idAtTime, SHARED_ID_MAX } from '../../../wire/redis/entry-id.ts'
import { partitionPoint } from '../base/binary-search.ts'
import { isPlaceholder, retainedBytesOf, type SegmentObject, type StreamSegment } from '../base/segment.ts'
import type { BucketState } from './bucket.ts'
import type { CleaningState } from './cleaning.ts'
import type { CompactedMessages, CompactedRow } from './compacted.ts'
import { ConfirmedIds, higherId } from './confirmed-ids.ts'
import { idAt } from './envelope.ts'
import type { GapIndex } from './gap-index.ts'
import type { OffsetList } from './offset-list.ts'
import { isInSpans, OffsetSet, type Span, spanAfter, spanAround } from './spans.ts'
import { isMarker, type LoggedRange, Tail } from './tail.ts'
import { PartitionTransactions } from './transactions.ts'
import type { PartitionUsage } from './usage.ts'

/**
 * How many ranges of individually deleted offsets a partition remembers below its first offset. These ranges keep
 * deleted messages from being reported as missed by a lagging group.
 */
const ERASED_SPANS_KEPT = 128

/**
 * The times of a partition's oldest segment, or of its oldest tail range if it has no segments. `lastMs` is the machine
 * time of that part's last message, and decides when retention removes the part. `firstWallMs` is the wall-clock time
 * of the part's first message.
 */
interface OldestPart {
  readonly lastMs: number
  readonly firstWallMs: number
}

export class Partition {
  readonly tail: Tail
  /**
   * The messages of a store, or of a compacted stream before machine version 6. If this is set, there are no
   * segments, and the tail is empty and only counts the offsets.
   */
  compacted: CompactedMessages | undefined
  /** The cleaner's progress. Set from machine version 6 on if the stream is compacted, or has been. */
  cleaning: CleaningState | undefined
  /**
   * Lists the offsets that have no message. Set only after compaction was turned off, once the leader has begun to
   * index the cleaned segments.
   */
  gapIndex: GapIndex | undefined
  /**
   * The messages that a compacted stream stored before machine version 6, until they are migrated to segments.
   * Meanwhile a placeholder segment stands for their offsets.
   */
  unmigrated: OffsetList<CompactedRow> | undefined
  /** The Redis stream id of the last message. Undefined until a Redis command changes the partition. */
  lastId: bigint | undefined
  maxDeletedId = 0n
  /**
   * Tracks the Redis stream id of the newest confirmed message. Created when a Kafka transaction first writes to a
   * partition that Redis can read.
   */
  confirmedIds: ConfirmedIds | undefined
  /**
   * True once an XADD has used a Redis stream id above `SHARED_ID_MAX`. The remaining ids could run out, so the stream
   * then refuses messages from other protocols.
   */
  isOutOfIds = false
  /**
   * A grace period, so that a stricter retention does not remove existing messages at once. It begins when a
   * declaration replaces a default retention with limits that the partition already exceeds. Older messages are treated
   * as if they were stored at `sinceMs`. The limits on count and bytes take effect only when the new messages alone,
   * from the offset `end` on, reach these limits.
   */
  grace: { readonly sinceMs: number; readonly end: number } | undefined
  /**
   * The offsets of individually deleted messages, or undefined until one is deleted. The message at `first` is never
   * among them, because `first` advances past deleted messages.
   */
  deleted: OffsetSet | undefined
  /**
   * The offsets of individually deleted messages. Unlike `deleted`, this set also keeps some recent offsets below
   * `first`, so that deleted messages are not reported as missed by a lagging group.
   */
  erased: OffsetSet | undefined
  /** The usage of the quota `diskBytes` by the partition's messages. Created on first use, so usually undefined. */
  usage: PartitionUsage | undefined
  /** The offsets of open and aborted Kafka transactions. Undefined until a transaction writes to the partition. */
  #transactions: PartitionTransactions | undefined
  #first: number
  readonly #segments: StreamSegment[] = []
  #sealedBytes = 0
  #growthBytes = 0
  #pages = 0
  #offloadedPages = 0
  /** The state of the cluster's bucket. Undefined until a segment of the partition is offloaded. */
  #bucket: BucketState | undefined
  /**
   * The user who created the stream. The offset ranges that the partition tracks for transactions and for deleted
   * messages count toward this user's quotas.
   */
  creator = ''

  /**
   * `tailFirst` is the offset that the next appended message gets. `first` is the oldest retained offset, which is
   * lower if segments are about to be restored.
   */
  constructor(tailFirst = 0, first = tailFirst) {
    this.tail = new Tail(tailFirst)
    this.#first = first
  }

  get first(): number {
    return this.#first
  }

  get next(): number {
    return this.tail.next
  }

  /**
   * The last stable offset: the first offset of the oldest open transaction, or `next`. Readers wait at this offset,
   * and a reader of only new messages starts here.
   */
  get stable(): number {
    const firstOpen = this.#transactions?.firstOpen ?? this.next
    return Math.min(this.next, Math.max(this.compacted?.first ?? this.#first, firstOpen))
  }

  /** The offset after the newest message that can be read now, or the oldest offset if there is no such message. */
  get readableEnd(): number {
    return this.offsetLeaving(this.countFrom(this.stable))
  }

  /**
   * The offset after the newest confirmed message. Exceeds `stable` if that message waits behind an open transaction.
   */
  get confirmedEnd(): number {
    return this.offsetLeaving(0)
  }

  /**
   * Counts the confirmed messages at or after `offset`, including those behind an open Kafka transaction. The result is
   * an upper bound if the partition is compacted, or if it no longer knows the offsets of some transaction markers and
   * aborted messages after `offset` (see transactions.ts).
   */
  countFrom(offset: number): number {
    const from = Math.max(offset, this.#oldestOffset)
    if (from >= this.next) return 0
    const removed = (this.deleted?.countFrom(from) ?? 0) + (this.gapIndex?.countFrom(from) ?? 0)
    return this.next - from - removed - (this.#transactions?.unconfirmedFrom(Math.max(from, this.indexedEnd)) ?? 0)
  }

  /**
   * Counts the confirmed messages at or after `offset`. For old Kafka transaction markers and aborted messages, the
   * partition knows the count but not the offsets. `countFrom` counts them as messages, while this method subtracts
   * them. The result is an estimate if `offset` lies in that old part of the partition, and is exact otherwise.
   */
  lengthFrom(offset: number): number {
    const forgotten = this.#transactions?.forgottenFrom(Math.max(offset, this.#first, this.indexedEnd)) ?? 0
    return Math.max(0, this.countFrom(offset) - forgotten)
  }

  /** The number of messages that can be read now. Unlike `lengthFrom`, it omits those behind an open transaction. */
  get readableLength(): number {
    const between = (first: number, end: number) =>
      Math.max(0, this.lengthFrom(first) - this.lengthFrom(Math.min(end, this.stable)))
    let length = between(this.#first, this.next)
    for (const { first, next, messages } of this.#hasUnknownGaps ? this.#segments : []) {
      if (messages !== undefined) length -= Math.max(0, between(first, next) - messages)
    }
    return Math.max(0, length)
  }

  /** Whether compaction may have left offsets without a message that `gapIndex` does not list. */
  get #hasUnknownGaps(): boolean {
    return Math.max(this.#first, this.indexedEnd) < (this.cleaning?.rewrittenTo ?? 0)
  }

  /** Below this offset, `gapIndex` lists all unreadable offsets: compacted, aborted, or transaction markers. */
  get indexedEnd(): number {
    return this.gapIndex?.end ?? 0
  }

  /**
   * The range of offsets that the leader must still add to `gapIndex` after compaction was turned off. The range ends
   * before the first open Kafka transaction.
   */
  get unindexed(): Span | undefined {
    if (this.cleaning?.isActive !== false) return undefined
    const [first, end] = [Math.max(this.#first, this.indexedEnd), Math.min(this.cleaning.rewrittenTo, this.stable)]
    return first < end ? [first, end] : undefined
  }

  /** Counts the confirmed messages that were ever stored below `offset`, including those that retention has removed. */
  storedBelow(offset: number): number {
    const transactions = this.#transactions
    if (transactions === undefined) return offset
    const othersFrom = (from: number) => transactions.unconfirmedFrom(from) + transactions.forgottenFrom(from)
    return Math.max(0, offset - othersFrom(0) + othersFrom(offset))
  }

  /**
   * Estimates when the first confirmed message at or after `offset` was stored. Infinity if there is no such message,
   * or if the partition is compacted.
   */
  oldestMsFrom(offset: number): number {
    const count = this.compacted === undefined ? this.countFrom(offset) : 0
    return count === 0 ? Number.POSITIVE_INFINITY : this.wallMsAt(this.offsetLeaving(count - 1) - 1)
  }

  /** Counts the messages at or after `offset` that retention or a trim has removed. */
  missedFrom(offset: number): number {
    return this.messagesBetween(offset, this.#first)
  }

  /**
   * Counts the messages from the offset `first` to `end` (exclusive). The count omits Kafka's transaction markers and
   * deleted, aborted and compacted messages, wherever the partition still knows their offsets.
   */
  messagesBetween(first: number, end: number): number {
    if (end <= first) return 0
    const countIn = (set: OffsetSet | GapIndex | undefined, from = first, to = end) =>
      set === undefined || to <= from ? 0 : set.countBelow(to) - set.countBelow(from)
    const [gaps, index] = [this.#transactions?.gaps, this.gapIndex]
    const inBoth = index === undefined ? 0 : countIn(gaps, Math.max(first, index.first), Math.min(end, index.end))
    return Math.max(0, end - first - countIn(gaps) - countIn(index) + inBoth - countIn(this.erased))
  }

  recordErased(first: number, end: number): void {
    this.erased ??= new OffsetSet()
    this.erased.add(first, end)
  }

  get #oldestOffset(): number {
    return this.compacted === undefined ? this.#first : (this.compacted.rows.first?.offset ?? this.next)
  }

  /** Returns the lowest offset at or after which at most `count` confirmed messages remain. */
  offsetLeaving(count: number, countFrom = (offset: number) => this.countFrom(offset)): number {
    let [low, high] = [this.#oldestOffset, this.next - count]
    // Search by bisection, starting at the upper end, where the answer lies if every offset has a message.
    // `partitionPoint` cannot be used, because offsets may exceed 32 bits.
    for (let probe = high - 1; low < high; probe = Math.floor((low + high) / 2)) {
      if (countFrom(probe) > count) low = probe + 1
      else high = probe
    }
    return low
  }

  get transactions(): PartitionTransactions {
    this.#transactions ??= new PartitionTransactions()
    return this.#transactions
  }

  get openSpans(): number {
    return this.#transactions?.openSpans ?? 0
  }

  get gapSpans(): number {
    return this.#transactions?.gaps.spans.length ?? 0
  }

  get abortedSpans(): number {
    return this.#transactions?.aborted.length ?? 0
  }

  /** A range is always aborted as a whole. */
  isAborted(offset: number): boolean {
    return this.#transactions?.isAborted(offset) === true
  }

  isSkipped(offset: number, withAborted = false): boolean {
    return (
      (this.deleted !== undefined && isInSpans(this.deleted.spans, offset)) || (!withAborted && this.isAborted(offset))
    )
  }

  /** Returns a range around `offset` in which all offsets have the same state: deleted or live, and aborted or not. */
  alikeAround(offset: number): Span {
    const [deleted, aborted] = [
      spanAround(this.deleted?.spans ?? [], offset),
      spanAround(this.#transactions?.aborted ?? [], offset),
    ]
    return [Math.max(deleted[0], aborted[0]), Math.min(deleted[1], aborted[1])]
  }

  /** Returns the end of the run of offsets from `offset` on that are either all deleted or all live. */
  deletionEnd(offset: number): number {
    return this.deleted === undefined ? Number.POSITIVE_INFINITY : spanAround(this.deleted.spans, offset)[1]
  }

  /**
   * Returns the spans of deleted and of aborted offsets from `offset` on, at most `most` spans of each kind. Spans
   * after the returned `end` may be missing.
   */
  skippedFrom(offset: number, most: number, withAborted: boolean): { spans: Span[]; end: number } {
    const lists = [this.deleted?.spans ?? [], (withAborted ? undefined : this.#transactions?.aborted) ?? []]
    const parts = lists.map((spans) => spans.slice(spanAfter(spans, offset), spanAfter(spans, offset) + most))
    const end = Math.min(...parts.map((spans) => spans[most - 1]?.[1] ?? Number.POSITIVE_INFINITY))
    return { spans: parts.flat().sort((a, b) => a[0] - b[0]), end }
  }

  /**
   * Deletes a range of messages, none of which may be deleted or aborted yet. Their bytes stay until `first` passes
   * them.
   */
  delete(first: number, end: number): void {
    this.deleted ??= new OffsetSet()
    this.deleted.add(first, end)
    if (first === this.#first) this.trim(end)
  }

  /** The Redis stream id of the last message, or 0 if there is none. */
  get highestId(): bigint {
    const { tail, next, lastId } = this
    const wallMs = lastId === undefined && (tail.ranges > 0 ? tail.lastWallMs : this.#segments.at(-1)?.lastWallMs)
    return lastId ?? (typeof wallMs === 'number' ? idAtTime(wallMs) + BigInt(next - 1) : 0n)
  }

  /**
   * The Redis stream id of the newest message that has become readable, even if it was removed since. Transaction
   * markers and the messages of open or aborted Kafka transactions are ignored, although they have ids too.
   */
  get lastEntryId(): bigint {
    const [oldestOpen] = this.#transactions?.open.keys() ?? []
    if (oldestOpen === undefined && this.#endsWithConfirmed) return this.highestId
    const { tail, confirmedIds } = this
    const tracked = oldestOpen === undefined ? confirmedIds?.newest : confirmedIds?.open.get(oldestOpen)?.readableId
    // `confirmedIds` omits transactions from before machine version 6, so also look up the Redis id in the tail.
    const offset = this.readableEnd - 1
    const isInTail = offset >= Math.max(this.#first, tail.first) && !this.#isHidden(offset)
    const inTail = isInTail ? idAt(tail.range(tail.numberAt(offset)), offset) : 0n
    return [tracked ?? 0n, inTail, this.maxDeletedId].reduce(higherId)
  }

  /**
   * Saves the Redis stream id of the partition's last message, if that message is confirmed. Call it before a Kafka
   * transaction appends a batch or a marker, and only from machine version 6 on.
   */
  trackConfirmedIds(): ConfirmedIds {
    this.confirmedIds ??= new ConfirmedIds()
    if (this.#endsWithConfirmed) this.confirmedIds.newest = higherId(this.confirmedIds.newest, this.highestId)
    return this.confirmedIds
  }

  /** False if the last offset is that of a transaction marker, or of a message of an open or aborted transaction. */
  get #endsWithConfirmed(): boolean {
    const { next } = this
    if (next === 0) return true
    if (this.#isHidden(next - 1)) return false
    // Compare two counts to test the last offset alone. Both may already include a transaction marker that is about to
    // be appended at `next`.
    return this.#transactions?.unconfirmedFrom(next - 1) === this.#transactions?.unconfirmedFrom(next)
  }

  #isHidden(offset: number): boolean {
    const { tail } = this
    return this.isAborted(offset) || (offset >= tail.first && isMarker(tail.range(tail.numberAt(offset))))
  }

  /** Sets `isOutOfIds` if too few Redis stream ids remain after `lastId`. Call it only from machine version 6 on. */
  checkIdsLeft(): void {
    if ((this.lastId ?? 0n) > SHARED_ID_MAX) this.isOutOfIds = true
  }

  nextId(wallMs: number): bigint {
    const [atTime, following] = [idAtTime(wallMs), this.highestId + 1n]
    return atTime > following ? atTime : following
  }

  /**
   * Assigns consecutive Redis stream ids, starting at `first`, to a range that is about to be appended. Updates
   * `lastId`. If the last id would exceed `ID_MAX`, all ids of the range are lowered to fit. Since machine version 6,
   * `isOutOfIds` prevents that case.
   */
  withIds({ index, position, count, bytes, envelope }: LoggedRange, first: bigint): LoggedRange {
    const last = first + BigInt(count - 1)
    this.lastId = last > ID_MAX ? ID_MAX : last
    return {
      index,
      position,
      count,
      bytes,
      envelope: { ...envelope, idBase: this.lastId - BigInt(this.next + count - 1) },
    }
  }

  forgetAborted(below: number): void {
    this.#transactions?.forgetBelow(below)
  }

  get bytes(): number {
    return this.#sealedBytes + this.tail.bytes
  }

  /** The segments in offset order, without gaps between them. The tail begins where the last segment ends. */
  get segments(): readonly StreamSegment[] {
    return this.#segments
  }

  get pages(): number {
    return this.#pages
  }

  get offloadedPages(): number {
    return this.#offloadedPages
  }

  /** When the oldest segment, or else the oldest range of the tail, was stored. Undefined if the partition is empty. */
  get oldest(): OldestPart | undefined {
    if (this.#segments.length > 0 || this.tail.ranges === 0) return this.#segments[0]
    const { timeMs, wallMs } = this.tail.range(0)
    return { lastMs: timeMs, firstWallMs: wallMs }
  }

  /** Returns the segment that contains `offset`, or undefined if it is not sealed yet. Requires `offset` >= `first`. */
  segmentAt(offset: number): StreamSegment | undefined {
    return this.#segmentAfter(({ next }) => next <= offset)
  }

  /**
   * Returns the wall-clock time at which the message at `offset` was stored. For a sealed message it is interpolated.
   */
  wallMsAt(offset: number): number {
    const segment = this.segmentAt(offset)
    if (segment === undefined) return this.tail.range(this.tail.numberAt(offset)).wallMs
    const { first, next, firstWallMs, lastWallMs } = segment
    return firstWallMs + ((lastWallMs - firstWallMs) * (offset - first)) / (next - first)
  }

  /**
   * Returns the first offset that was stored at or after `wallMs`, or the segment that must be searched for that
   * offset.
   */
  findTime(wallMs: number): number | StreamSegment {
    const segment = this.#segmentAfter(({ lastWallMs }) => lastWallMs < wallMs)
    if (segment === undefined) return Math.max(this.#first, this.tail.offsetAtTime(wallMs))
    if (isPlaceholder(segment))
      return Math.max(this.#first, this.unmigrated!.find((row) => row.wallMs < wallMs)?.offset ?? segment.next)
    return segment.firstWallMs < wallMs ? segment : Math.max(this.#first, segment.first)
  }

  /**
   * Finds the first range that may have a message with `timestampMs` or a later timestamp. Returns the range's offset.
   * If the range is sealed, returns the segment that the caller must search instead.
   */
  findTimestamp(timestampMs: number): number | StreamSegment {
    const segment = this.#segmentAfter((each) => each.timestampMs < timestampMs)
    if (segment !== undefined && isPlaceholder(segment)) return Math.max(this.#first, segment.first)
    return segment ?? Math.max(this.#first, this.tail.offsetAtTime(timestampMs, 'timestampMs'))
  }

  /** An upper bound of the timestamps of all messages in the segments and the tail. Undefined if there are none. */
  get timestampMs(): number | undefined {
    return this.tail.ranges > 0 ? this.tail.lastTimestampMs : this.#segments.at(-1)?.timestampMs
  }

  /**
   * Returns the offset up to which retention by age may trim: the start of the first segment or range with a message
   * that was stored after the machine time `timeMs`.
   */
  offsetAfter(timeMs: number): number {
    return this.#segmentAfter(({ lastMs }) => lastMs <= timeMs)?.first ?? this.tail.offsetAfter(timeMs)
  }

  /**
   * Returns the highest offset at which the partition can be cut and still keep `bytes` of messages. Cuts are made only
   * at the start of a segment or tail range. If the partition has fewer bytes, returns the start of its oldest segment
   * or range. Used for retention by size.
   */
  offsetKeeping(bytes: number): number {
    let left = this.bytes - this.#growthBytes
    for (const segment of this.#segments) {
      left -= retainedBytesOf(segment)
      if (left < bytes) return segment.first
    }
    return this.tail.offsetKeeping(bytes)
  }

  append(range: LoggedRange, timeMs: number, wallMs: number, previous?: number, timestampMs = wallMs): void {
    const { tail } = this
    const latestMs = tail.ranges > 0 ? tail.lastWallMs : (this.#segments.at(-1)?.lastWallMs ?? wallMs)
    tail.append(range, timeMs, Math.max(wallMs, latestMs), previous, Math.max(timestampMs, this.timestampMs ?? 0))
  }

  /** Allocates the next offset for a compacted partition, whose messages are in `compacted`. The tail stays empty. */
  takeOffset(): number {
    this.tail.skip()
    return this.#first++
  }

  /** Replaces the last segment if both begin at the same offset. Drops the sealed ranges from the tail. */
  putSegment(segment: StreamSegment): void {
    if (this.#segments.at(-1)?.first === segment.first) this.#count(this.#segments.pop()!, -1)
    this.#segments.push(segment)
    this.#count(segment, 1)
    this.#dropRangesBelow(segment.next)
  }

  /** Replaces adjacent segments with others that end at the same offset. */
  replaceSegments(old: readonly StreamSegment[], segments: readonly StreamSegment[]): void {
    const number = partitionPoint(this.#segments.length, (each) => this.#segments[each]!.next < old[0]!.next)
    for (const segment of this.#segments.splice(number, old.length, ...segments)) this.#count(segment, -1)
    for (const segment of segments) this.#count(segment, 1)
  }

  /** Sets, replaces or clears a segment's reference to its bucket object. Nothing is deleted from the bucket. */
  setObject(bucket: BucketState, segment: StreamSegment, object: SegmentObject | undefined): StreamSegment {
    const { object: former, ...local } = segment
    // Keep the spread last. Otherwise V8 gives each segment its own hidden class, which slows all loops over them.
    const changed = object === undefined ? local : { object, ...local }
    this.#bucket = bucket
    this.replaceSegments([segment], [changed])
    if (former !== undefined) bucket.count(former, -1)
    if (object !== undefined) bucket.count(object, 1)
    return changed
  }

  /**
   * Starts to migrate the messages of a compacted partition to segments. Until the messages are migrated, the segment
   * `placeholder` stands for their offsets.
   */
  beginMigration(placeholder: StreamSegment): void {
    const { rows, first } = this.compacted!
    this.compacted = undefined
    this.#first = first
    this.forgetAborted(first)
    if (first === this.next) return
    this.unmigrated = rows
    this.putSegment(placeholder)
  }

  /** Removes the messages below this offset, which must not be above `next`. */
  trim(offset: number): void {
    if (offset <= this.#first) return
    const first = this.deleted?.pass(offset) ?? offset
    this.#first = first
    const passed = partitionPoint(this.#segments.length, (each) => this.#segments[each]!.next <= first)
    if (passed > 0) {
      const [removed, offloadedPages] = [this.#segments.splice(0, passed), this.#offloadedPages]
      for (const segment of removed) {
        this.#count(segment, -1)
        if (isPlaceholder(segment)) this.unmigrated = undefined
      }
      if (this.#offloadedPages < offloadedPages) this.#bucket!.release(removed)
    }
    this.#dropRangesBelow(first)
    this.forgetAborted(first)
    this.usage?.releaseBelow(first)
    this.gapIndex?.forgetBelow(first)
    const { erased } = this
    const excess = erased === undefined ? 0 : spanAfter(erased.spans, first) - ERASED_SPANS_KEPT
    if (excess > 0) erased!.pass(erased!.spans[excess - 1]![0])
  }

  #dropRangesBelow(offset: number): void {
    if (offset > this.tail.first) this.tail.drop(this.tail.numberAt(offset))
  }

  #count({ bytes, pages, growthBytes = 0, object }: StreamSegment, change: 1 | -1): void {
    this.#sealedBytes += change * bytes
    this.#growthBytes += change * growthBytes
    this.#pages += change * pages
    if (object !== undefined) this.#offloadedPages += change * pages
  }

  /** Returns the first segment that fails the predicate `holds`. All segments that pass it must come first. */
  #segmentAfter(holds: (segment: StreamSegment) => boolean): StreamSegment | undefined {
    return this.#segments[partitionPoint(this.#segments.length, (each) => holds(this.#segments[each]!))]
  }
}
