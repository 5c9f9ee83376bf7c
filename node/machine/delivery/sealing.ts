/**
 * Seals the older ranges of tails into segments, so that the state stays small however much a stream holds. A seal
 * removes the ranges from the state at once, and emits an effect that makes each node write them to its segment file. A
 * tail is sealed when it is large, when a stream with stored batches gets its first group, or when the cleaner asks.
 * Age triggers no seal, so the messages of a slow stream stay in the log.
 */
import { limits } from '../../../wire/limits.ts'
import { partitionPoint } from '../base/binary-search.ts'
import {
  AGE_CHECK_MS_MIN,
  ALL_TAILS_BYTES_MAX,
  ALL_TAILS_RANGES_MAX,
  SMALL_SEGMENTS_MAX,
  TAIL_RANGES_MAX,
} from '../base/constants.ts'
import { decodedBytesOf, PAGE_BYTES, pagesFor, type StreamSegment, segmentName } from '../base/segment.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { State, Stream } from '../state/state.ts'
import { expansionOf } from '../stream/envelope.ts'
import type { Tail } from '../stream/tail.ts'
import { recordUnmatchedInPartition } from './unmatched.ts'

/** The older half of a tail is sealed when the tail reaches this fraction of the stream's segment size. */
const TAIL_SHARE = 1 / 4
/** A segment holds at most this fraction of each retention limit, because its file can only be removed as a whole. */
const RETENTION_SHARE = 1 / 10
/** The most tails that are sealed at once. It bounds an entry's work, and the files that a reader may wait for. */
const LONG_TAILS_MAX = 250

/** Call it after the partition has grown. */
export function sealIfDue(context: ApplyContext, stream: Stream, number: number): void {
  const { state } = context
  if (!state.maySeal) return context.markUnsealed(stream, number)
  const { tail } = stream.partitions[number]!
  const isLong = tail.ranges >= TAIL_RANGES_MAX || tail.recordBytes >= TAIL_SHARE * segmentBytesOf(state, stream)
  if (isLong) sealOlderHalf(context, stream, number)
  const { tailRanges, tailBytes } = state.streamTotals
  if (tailRanges > ALL_TAILS_RANGES_MAX || tailBytes > ALL_TAILS_BYTES_MAX) sealLongTails(context)
}

/**
 * Moves all of the stream's stored Kafka batches into segment files. Call it when the stream gets a group. A group
 * needs the key of each message, and the state does not have the keys of a stored batch. A backfill from a segment file
 * decodes the batch, and so supplies them.
 */
export function sealStoredBatches(context: ApplyContext, stream: Stream): void {
  for (const [number, { tail }] of stream.partitions.entries()) {
    const ranges = tail.rangesThroughStoredBatches
    if (ranges === 0) continue
    context.state.workUnits += ranges
    sealOldest(context, stream, number, ranges)
  }
}

function segmentBytesOf({ streamTotals }: State, { segmentBytes }: Stream): number {
  return streamTotals.segments < SMALL_SEGMENTS_MAX ? segmentBytes : limits.segmentBytesMax
}

/**
 * Seals the older half of every long tail. A tail is long if it has at least half the average size, in ranges or in
 * bytes. This frees at least about a quarter of the total size of all tails. Sealing many tails at once is cheaper,
 * because their messages often share log entries, and a node then reads each entry only once.
 *
 * If the cluster has more partitions than machine version 5 allowed, only the `LONG_TAILS_MAX` longest tails are
 * sealed.
 */
function sealLongTails(context: ApplyContext): void {
  const { streams, streamTotals } = context.state
  const { partitions, tailRanges, tailBytes } = streamTotals
  const [rangesMin, bytesMin] = [tailRanges / partitions / 2, tailBytes / partitions / 2]
  const long: { stream: Stream; number: number; size: number }[] = []
  for (const stream of streams.values()) {
    for (const [number, { tail }] of stream.partitions.entries()) {
      if (tail.ranges < rangesMin && tail.recordBytes < bytesMin) continue
      long.push({ stream, number, size: tailRanges > ALL_TAILS_RANGES_MAX ? tail.ranges : tail.recordBytes })
    }
  }
  if (partitions > limits.partitionsMax) long.sort((a, b) => b.size - a.size).splice(LONG_TAILS_MAX)
  for (const { stream, number } of long) sealOlderHalf(context, stream, number)
}

/** Seals the older half of a tail. The newer half stays, so that readers near the end need no segment file. */
function sealOlderHalf(context: ApplyContext, stream: Stream, number: number): void {
  const { tail } = stream.partitions[number]!
  const withHalfOfBytes = partitionPoint(
    tail.ranges,
    (ranges) => 2 * tail.oldest(ranges).recordBytes < tail.recordBytes,
  )
  sealOldest(context, stream, number, Math.max(withHalfOfBytes, tail.ranges >> 1))
}

export function sealOldest(context: ApplyContext, stream: Stream, number: number, count: number): void {
  const { state, index } = context
  const partition = stream.partitions[number]!
  const { tail } = partition
  recordUnmatchedInPartition(context, stream, number)
  for (let left = count; left > 0;) {
    const fitting = (segment: StreamSegment) => {
      const stored = partitionPoint(left, (i) => fits(state, stream, extended(segment, tail.oldest(i + 1), index)))
      return fittingWhenDecoded(segment, tail, stored)
    }
    const last = partition.segments.at(-1)
    const isOpen =
      last?.epoch === stream.epoch && last.object === undefined && last.next > (partition.cleaning?.closedTo ?? 0)
    const before = isOpen && fitting(last) > 0 ? last : emptySegment(state, stream, number)
    const ranges = tail.oldest(Math.max(1, fitting(before)))
    const expansionBytes = (before.expansionBytes ?? 0) + ranges.sumExpansion()
    const segment = { ...extended(before, ranges, index), ...(expansionBytes > 0 && { expansionBytes }) }
    state.streamTotals.count(partition, -1)
    partition.putSegment(segment)
    state.streamTotals.count(partition, 1)
    context.effects.push({ type: 'seal', before, segment, ranges })
    left -= ranges.ranges
  }
}

/**
 * Returns how many of the tail's `count` oldest ranges fit into the segment if Kafka batches count at their
 * decompressed size. Reply sizes are estimated from a segment's average message size, and these estimates rely on this
 * limit.
 */
function fittingWhenDecoded(segment: StreamSegment, tail: Tail, count: number): number {
  if (segment.expansionBytes === undefined && tail.oldest(count).sumExpansion() === 0) return count
  for (let number = 0, bytes = decodedBytesOf(segment); number < count; number++) {
    const range = tail.range(number)
    bytes += range.bytes + expansionOf(range)
    if (bytes > limits.segmentBytesMax) return number
  }
  return count
}

function emptySegment(state: State, { id, epoch, partitions }: Stream, number: number): StreamSegment {
  const { offset, timeMs, wallMs, timestampMs } = partitions[number]!.tail.range(0)
  const name = segmentName(id, number, offset, state.wallMs)
  const times = { firstMs: timeMs, lastMs: timeMs, firstWallMs: wallMs, lastWallMs: wallMs, timestampMs }
  return { name, epoch, index: 0, first: offset, next: offset, pages: 0, bytes: 0, ...times }
}

export function extended(segment: StreamSegment, ranges: Tail, index: number): StreamSegment {
  const { timeMs, wallMs, timestampMs } = ranges.range(ranges.ranges - 1)
  const [pages, bytes] = [segment.pages + pagesFor(ranges.recordBytes), segment.bytes + ranges.bytes]
  return { ...segment, index, next: ranges.next, pages, bytes, lastMs: timeMs, lastWallMs: wallMs, timestampMs }
}

export function fits(
  state: State,
  stream: Stream,
  { first, next, pages, bytes, firstMs, lastMs }: StreamSegment,
): boolean {
  const retention = stream.effectiveRetention
  return (
    pages * PAGE_BYTES <= segmentBytesOf(state, stream) &&
    bytes <= RETENTION_SHARE * retention.bytes &&
    next - first <= RETENTION_SHARE * retention.count &&
    lastMs - firstMs <= Math.max(RETENTION_SHARE * retention.ageMs, AGE_CHECK_MS_MIN)
  )
}
