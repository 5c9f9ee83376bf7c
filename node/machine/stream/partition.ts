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
 * How many ranges of individually deleted offsets are remembered after the partition's first offset has passed them.
 * They keep deleted messages from counting as missed by a group.
 */
const ERASED_SPANS_KEPT = 128

/**
 * The times of a partition's oldest segment, or of its oldest tail range if it has no segments: the machine time of the
 * last message in it, from which retention counts its age, and the wall-clock time of the first.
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
  /** The offsets without a message. Set once the leader indexes the segments of a formerly compacted stream. */
  gapIndex: GapIndex | undefined
  /** Compacted messages from before machine version 6 that await migration. A placeholder segment covers them. */
  unmigrated: OffsetList<CompactedRow> | undefined
  /** The Redis stream id of the last message. Undefined until a Redis command changes the partition. */
  lastId: bigint | undefined
  maxDeletedId = 0n
  /** The Redis ids of confirmed messages. Set once a Kafka transaction writes here, if Redis can read the partition. */
  confirmedIds: ConfirmedIds | undefined
  /**
   * True once an XADD has passed `SHARED_ID_MAX`. The stream then refuses the messages of other protocols, since it may
   * have no ids for them.
   */
  isOutOfIds = false
  /**
   * A grace period that keeps a stricter retention from removing messages at once. It is set when a declaration has
   * replaced a default retention and the partition exceeded the new limits. Ages count from `sinceMs` at the earliest.
   * The limits on count and bytes apply only once the messages from the offset `end` on reach those limits by
   * themselves.
   */
  grace: { readonly sinceMs: number; readonly end: number } | undefined
  /**
   * The offsets of individually deleted messages, or undefined until one is deleted. The message at `first` is never
   * among them, because `first` advances past deleted messages.
   */
  deleted: OffsetSet | undefined
  /**
   * The deleted offsets, for counting missed messages. Unlike `deleted`, this set also keeps the newest spans below
   * `first`, because a group that skips deleted messages has not missed them.
   */
  erased: OffsetSet | undefined
  /** What the messages count toward the quota `diskBytes`. Undefined if none ever counted, as is usual. */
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
  /** The creator of the stream, toward whose quotas the partition's ranges of offsets count. */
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
   * Counts the confirmed messages at or after `offset`. Unlike `countFrom`, it also subtracts the old Kafka transaction
   * markers and aborted messages whose number is known, but not their offsets. The result is an estimate if `offset`
   * lies among them, and otherwise exact.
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

  /** Whether the cleaner may have removed messages after `first` whose offsets the state does not know. */
  get #hasUnknownGaps(): boolean {
    return Math.max(this.#first, this.indexedEnd) < (this.cleaning?.rewrittenTo ?? 0)
  }

  /** Below this offset, `gapIndex` lists all unreadable offsets: compacted, aborted, or transaction markers. */
  get indexedEnd(): number {
    return this.gapIndex?.end ?? 0
  }

  /** The offsets whose compaction gaps the leader must index next. They end before any open Kafka transaction. */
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
   * Counts the messages from the offset `first` up to, but excluding, `end`. Deleted messages do not count, nor do
   * Kafka's transaction markers, and aborted and cleaned messages, as far as their offsets are still known.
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
    // A binary search whose first probe is the answer if the offsets have no gaps. `partitionPoint` cannot be used,
    // because offsets may exceed 32 bits.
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

  /** Whether the message belongs to an aborted transaction. All messages of a range have the same answer. */
  isAborted(offset: number): boolean {
    return this.#transactions?.isAborted(offset) === true
  }

  /** Whether readers skip the message, because it is deleted or aborted. */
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

  /** Returns the end of the range that begins at `offset`, in which all offsets are deleted or all are live. */
  deletionEnd(offset: number): number {
    return this.deleted === undefined ? Number.POSITIVE_INFINITY : spanAround(this.deleted.spans, offset)[1]
  }

  /**
   * Returns the spans that readers skip at or after `offset`: up to `most` deleted spans and `most` aborted spans. The
   * list is complete up to the returned `end`.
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
   * The Redis id of the newest message that readers can get, or could get before it was removed. Markers and the
   * messages of open and aborted Kafka transactions have ids too, but do not count.
   */
  get lastEntryId(): bigint {
    const [oldestOpen] = this.#transactions?.open.keys() ?? []
    if (oldestOpen === undefined && this.#endsWithConfirmed) return this.highestId
    const { tail, confirmedIds } = this
    const tracked = oldestOpen === undefined ? confirmedIds?.newest : confirmedIds?.open.get(oldestOpen)?.readableId
    // Ids are not tracked for transactions from before machine version 6, so the tail is consulted too.
    const offset = this.readableEnd - 1
    const isInTail = offset >= Math.max(this.#first, tail.first) && !this.#isHidden(offset)
    const inTail = isInTail ? idAt(tail.range(tail.numberAt(offset)), offset) : 0n
    return [tracked ?? 0n, inTail, this.maxDeletedId].reduce(higherId)
  }

  /**
   * Records the id of the last message if that is confirmed. Call it before a Kafka transaction appends a batch or its
   * marker, and only from machine version 6 on.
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
    // Test only the last offset: a transaction marker that is about to be appended at `next` is already counted.
    return this.#transactions?.unconfirmedFrom(next - 1) === this.#transactions?.unconfirmedFrom(next)
  }

  #isHidden(offset: number): boolean {
    const { tail } = this
    return this.isAborted(offset) || (offset >= tail.first && isMarker(tail.range(tail.numberAt(offset))))
  }

  /** Sets `isOutOfIds` if the last id is too high. Call it only from machine version 6 on. */
  checkIdsLeft(): void {
    if ((this.lastId ?? 0n) > SHARED_ID_MAX) this.isOutOfIds = true
  }

  nextId(wallMs: number): bigint {
    const [atTime, following] = [idAtTime(wallMs), this.highestId + 1n]
    return atTime > following ? atTime : following
  }

  /**
   * Assigns Redis stream ids from `first` on to the range that is appended next, and updates `lastId`. Ids that would
   * exceed `ID_MAX` are shifted down to end there. Since machine version 6, `isOutOfIds` prevents that case.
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

  /** The size of the messages in segments and tail. */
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

  /** Returns the segment that contains `offset` (at least `first`), or undefined if the offset is not sealed yet. */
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
   * Returns the offset of the first range that may have a message with this timestamp or a later one, or the segment
   * that must be searched for that range.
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
   * Returns the first offset that remains if all segments and ranges that ended by the machine time `timeMs` are
   * removed.
   */
  offsetAfter(timeMs: number): number {
    return this.#segmentAfter(({ lastMs }) => lastMs <= timeMs)?.first ?? this.tail.offsetAfter(timeMs)
  }

  /**
   * Returns the offset up to which retention by size may trim: the highest start of a segment or tail range that leaves
   * at least `bytes` of messages, or the oldest start if the partition is smaller.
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

  /**
   * Adds the segment, or replaces the last segment if both begin at the same offset. Drops the sealed ranges from the
   * tail.
   */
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

  /** Starts to migrate compacted messages to segments. The segment `placeholder` covers those not migrated yet. */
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

  /** Returns the first segment for which `holds` is false. `holds` must be true for a prefix of the segments. */
  #segmentAfter(holds: (segment: StreamSegment) => boolean): StreamSegment | undefined {
    return this.#segments[partitionPoint(this.#segments.length, (each) => holds(this.#segments[each]!))]
  }
}
