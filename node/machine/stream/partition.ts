/**
 * One partition of a stream: the offsets from `first` to `next`. The older ones are in its segments, the newer ones in
 * its tail. A segment or a run stays whole until `first` has passed its end.
 *
 * Transactions give a partition several ends. All protocols take them from here: `stable`, `readableEnd`, `confirmedEnd`,
 * and `countFrom` for lag.
 */
import { ID_MAX, idAtTime } from '../../../wire/redis/entry-id.ts'
import { partitionPoint } from '../base/binary-search.ts'
import type { StreamSegment } from '../base/segment.ts'
import type { CompactedMessages } from './compacted.ts'
import { isInSpans, OffsetSet, type Span, spanAfter, spanAround } from './spans.ts'
import { type LoggedRun, Tail } from './tail.ts'
import { PartitionTransactions } from './transactions.ts'

/** How many spans of `erased` are kept below the first offset. */
const ERASED_SPANS_KEPT = 128

/** When the oldest segment or run may be removed by its age, and when its first message was stored. */
interface OldestPart {
  readonly lastMs: number
  readonly firstWallMs: number
}

export class Partition {
  readonly tail: Tail
  /** With the retention 'latest': the messages. Tail and segments are empty then, and only count the offsets. */
  latest: CompactedMessages | undefined
  /** The id of the last message in the keyspace. Undefined until the keyspace changes the partition. */
  lastId: bigint | undefined
  maxDeletedId = 0n
  /**
   * Set when a declaration has replaced a default retention that the partition had outgrown. Ages count from `sinceMs`
   * at the earliest, and the limits of count and bytes apply once the messages from the offset `end` on reach them.
   */
  grace: { readonly sinceMs: number; readonly end: number } | undefined
  /** Undefined until a single message is deleted. No span begins at `first`. */
  deleted: OffsetSet | undefined
  /** The deleted messages again, with the newest that `first` has passed, since no group has missed these. */
  erased: OffsetSet | undefined
  /** Undefined until a transaction writes to the partition. */
  #transactions: PartitionTransactions | undefined
  #first: number
  readonly #segments: StreamSegment[] = []
  #sealedBytes = 0
  #pages = 0

  /** `tailFirst` is the offset of the next run. */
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

  /** The first offset that may belong to an open transaction, or `next`. Readers wait here, and those of new messages start here. */
  get stable(): number {
    const firstOpen = this.#transactions?.firstOpen ?? this.next
    return Math.min(this.next, Math.max(this.latest?.first ?? this.#first, firstOpen))
  }

  /** The offset after the newest message that can be read now. Without one, the oldest offset. */
  get readableEnd(): number {
    return this.offsetLeaving(this.countFrom(this.stable))
  }

  /** The offset after the newest confirmed message. It is above `stable` if that waits behind an open transaction. */
  get confirmedEnd(): number {
    return this.offsetLeaving(0)
  }

  /**
   * The confirmed messages from this offset on, also those behind an open transaction. It is an upper bound if the
   * partition is compacted, or has forgotten gaps after the offset.
   */
  countFrom(offset: number): number {
    const from = Math.max(offset, this.#oldestOffset)
    if (from >= this.next) return 0
    return this.next - from - (this.deleted?.countFrom(from) ?? 0) - (this.#transactions?.unconfirmedFrom(from) ?? 0)
  }

  /** The same without the forgotten gaps. It is exact from offset 0 and behind these gaps, and an estimate among them. */
  lengthFrom(offset: number): number {
    const forgotten = this.#transactions?.forgottenFrom(Math.max(offset, this.#first)) ?? 0
    return Math.max(0, this.countFrom(offset) - forgotten)
  }

  /** The confirmed messages that were ever stored below this offset. */
  storedBelow(offset: number): number {
    const transactions = this.#transactions
    if (transactions === undefined) return offset
    const othersFrom = (from: number) => transactions.unconfirmedFrom(from) + transactions.forgottenFrom(from)
    return Math.max(0, offset - othersFrom(0) + othersFrom(offset))
  }

  /** About when the first confirmed message from this offset on was stored. Infinity if there is none, or with the retention 'latest'. */
  oldestMsFrom(offset: number): number {
    const count = this.latest === undefined ? this.countFrom(offset) : 0
    return count === 0 ? Number.POSITIVE_INFINITY : this.wallMsAt(this.offsetLeaving(count - 1) - 1)
  }

  /** The messages from this offset on that the retention or a trim has removed. */
  missedFrom(offset: number): number {
    return offset < this.#first ? this.#first - offset - this.gapsBetween(offset, this.#first) : 0
  }

  /** The known markers, aborted messages and deleted messages from `first` on and below `end`. */
  gapsBetween(first: number, end: number): number {
    const countIn = (set: OffsetSet | undefined) => (set === undefined ? 0 : set.countFrom(first) - set.countFrom(end))
    return countIn(this.#transactions?.gaps) + countIn(this.erased)
  }

  recordErased(first: number, end: number): void {
    this.erased ??= new OffsetSet()
    this.erased.add(first, end)
  }

  get #oldestOffset(): number {
    return this.latest === undefined ? this.#first : (this.latest.rows.first?.offset ?? this.next)
  }

  /** The lowest offset from which at most this many confirmed messages are left. */
  offsetLeaving(count: number, countFrom = (offset: number) => this.countFrom(offset)): number {
    let [low, high] = [this.#oldestOffset, this.next - count]
    // Without transactions the first probe is the last. Offsets may exceed the 32 bits of `partitionPoint`.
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

  /** Whether the message belongs to an aborted transaction. All messages of a run have the same answer. */
  isAborted(offset: number): boolean {
    return this.#transactions?.isAborted(offset) === true
  }

  /** Whether readers pass over the message, since it is deleted or aborted. */
  isSkipped(offset: number, withAborted = false): boolean {
    return (
      (this.deleted !== undefined && isInSpans(this.deleted.spans, offset)) || (!withAborted && this.isAborted(offset))
    )
  }

  /** Neighbouring offsets that are all deleted or none, and all aborted or none. */
  alikeAround(offset: number): Span {
    const [deleted, aborted] = [
      spanAround(this.deleted?.spans ?? [], offset),
      spanAround(this.#transactions?.aborted ?? [], offset),
    ]
    return [Math.max(deleted[0], aborted[0]), Math.min(deleted[1], aborted[1])]
  }

  /** The end of the offsets from this one on that are deleted if it is, and else not. */
  deletionEnd(offset: number): number {
    return this.deleted === undefined ? Number.POSITIVE_INFINITY : spanAround(this.deleted.spans, offset)[1]
  }

  /** The spans that readers pass over from this offset on. They are complete up to `end`, and about `most` of each kind. */
  skippedFrom(offset: number, most: number, withAborted: boolean): { spans: Span[]; end: number } {
    const lists = [this.deleted?.spans ?? [], (withAborted ? undefined : this.#transactions?.aborted) ?? []]
    const parts = lists.map((spans) => spans.slice(spanAfter(spans, offset), spanAfter(spans, offset) + most))
    const end = Math.min(...parts.map((spans) => spans[most - 1]?.[1] ?? Number.POSITIVE_INFINITY))
    return { spans: parts.flat().sort((a, b) => a[0] - b[0]), end }
  }

  /** Deletes messages that are neither deleted nor aborted yet. Their bytes stay until `first` passes them. */
  delete(first: number, end: number): void {
    this.deleted ??= new OffsetSet()
    this.deleted.add(first, end)
    if (first === this.#first) this.trim(end)
  }

  /** The id of the last message in the keyspace, or 0. */
  get highestId(): bigint {
    const { tail, next, lastId } = this
    const wallMs = lastId === undefined && (tail.runs > 0 ? tail.lastWallMs : this.#segments.at(-1)?.lastWallMs)
    return lastId ?? (typeof wallMs === 'number' ? idAtTime(wallMs) + BigInt(next - 1) : 0n)
  }

  nextId(wallMs: number): bigint {
    const [atTime, following] = [idAtTime(wallMs), this.highestId + 1n]
    return atTime > following ? atTime : following
  }

  /** Gives ids to the run that is appended next. When there are none left, the last ones repeat. */
  withIds({ index, position, count, bytes, envelope }: LoggedRun, first: bigint): LoggedRun {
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

  /** In the order of their offsets, without gaps. The tail continues the last one. */
  get segments(): readonly StreamSegment[] {
    return this.#segments
  }

  get pages(): number {
    return this.#pages
  }

  /** Undefined if the partition is empty. */
  get oldest(): OldestPart | undefined {
    if (this.#segments.length > 0 || this.tail.runs === 0) return this.#segments[0]
    const { timeMs, wallMs } = this.tail.run(0)
    return { lastMs: timeMs, firstWallMs: wallMs }
  }

  /** The segment that has this offset, which must be from `first` on. Undefined: the offset is not sealed. */
  segmentAt(offset: number): StreamSegment | undefined {
    return this.#segmentAfter(({ next }) => next <= offset)
  }

  /** When the message at this offset was stored, by the wall clock. In a segment, it is an estimate. */
  wallMsAt(offset: number): number {
    const segment = this.segmentAt(offset)
    if (segment === undefined) return this.tail.run(this.tail.numberAt(offset)).wallMs
    const { first, next, firstWallMs, lastWallMs } = segment
    return firstWallMs + ((lastWallMs - firstWallMs) * (offset - first)) / (next - first)
  }

  /** The first offset that was stored at this time of the wall clock or later, or the segment that has it. */
  findTime(wallMs: number): number | StreamSegment {
    const segment = this.#segmentAfter(({ lastWallMs }) => lastWallMs < wallMs)
    if (segment === undefined) return Math.max(this.#first, this.tail.offsetAtTime(wallMs))
    return segment.firstWallMs < wallMs ? segment : Math.max(this.#first, segment.first)
  }

  /** The first run that may have a message with this timestamp or a later one, or the segment that has it. */
  findTimestamp(timestampMs: number): number | StreamSegment {
    const segment = this.#segmentAfter((each) => each.timestampMs < timestampMs)
    return segment ?? Math.max(this.#first, this.tail.offsetAtTime(timestampMs, 'timestampMs'))
  }

  /** No message in the segments and the tail has a later timestamp. Undefined if they are empty. */
  get timestampMs(): number | undefined {
    return this.tail.runs > 0 ? this.tail.lastTimestampMs : this.#segments.at(-1)?.timestampMs
  }

  /** The first offset that is left if every segment and run up to this machine time is removed. */
  offsetAfter(timeMs: number): number {
    return this.#segmentAfter(({ lastMs }) => lastMs <= timeMs)?.first ?? this.tail.offsetAfter(timeMs)
  }

  /** The start of the fewest newest segments and runs that have this many bytes, or of all of them. */
  offsetKeeping(bytes: number): number {
    let left = this.bytes
    for (const segment of this.#segments) {
      left -= segment.bytes
      if (left < bytes) return segment.first
    }
    return this.tail.offsetKeeping(bytes)
  }

  append(run: LoggedRun, timeMs: number, wallMs: number, previous?: number, timestampMs = wallMs): void {
    const { tail } = this
    const latestMs = tail.runs > 0 ? tail.lastWallMs : (this.#segments.at(-1)?.lastWallMs ?? wallMs)
    tail.append(run, timeMs, Math.max(wallMs, latestMs), previous, Math.max(timestampMs, this.timestampMs ?? 0))
  }

  /** Returns the next offset, for a stream that keeps its messages elsewhere. The partition stays empty. */
  takeOffset(): number {
    this.tail.skip()
    return this.#first++
  }

  /** Adds the segment, or replaces the last one if that begins at the same offset. Its runs leave the tail. */
  putSegment(segment: StreamSegment): void {
    if (this.#segments.at(-1)?.first === segment.first) this.#count(this.#segments.pop()!, -1)
    this.#segments.push(segment)
    this.#count(segment, 1)
    this.#dropRunsBelow(segment.next)
  }

  /** Removes the messages below this offset, which must not be above `next`. */
  trim(offset: number): void {
    if (offset <= this.#first) return
    const first = this.deleted?.pass(offset) ?? offset
    this.#first = first
    const passed = partitionPoint(this.#segments.length, (each) => this.#segments[each]!.next <= first)
    if (passed > 0) for (const segment of this.#segments.splice(0, passed)) this.#count(segment, -1)
    this.#dropRunsBelow(first)
    this.forgetAborted(first)
    const { erased } = this
    const excess = erased === undefined ? 0 : spanAfter(erased.spans, first) - ERASED_SPANS_KEPT
    if (excess > 0) erased!.pass(erased!.spans[excess - 1]![0])
  }

  #dropRunsBelow(offset: number): void {
    if (offset > this.tail.first) this.tail.drop(this.tail.numberAt(offset))
  }

  #count({ bytes, pages }: StreamSegment, change: 1 | -1): void {
    this.#sealedBytes += change * bytes
    this.#pages += change * pages
  }

  /** Returns the first segment for which the condition does not hold. */
  #segmentAfter(holds: (segment: StreamSegment) => boolean): StreamSegment | undefined {
    return this.#segments[partitionPoint(this.#segments.length, (each) => holds(this.#segments[each]!))]
  }
}
