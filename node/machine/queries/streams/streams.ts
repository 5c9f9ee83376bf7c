/** Read-only views of streams: their statistics, and read plans, which locate the messages that a reader needs next. */
import {
  type OffsetRange,
  OLDEST_OFFSET,
  type PartitionStats,
  type RetentionLimits,
  type StreamCursor,
  type StreamInfo,
  type StreamMetadata,
} from '../../../../wire/model/stream.ts'
import { isPlaceholder, PAGE_BYTES, type StreamSegment } from '../../base/segment.ts'
import type { Retention, Stream } from '../../state/state.ts'
import { expansionOf } from '../../stream/envelope.ts'
import type { Partition } from '../../stream/partition.ts'
import type { Span } from '../../stream/spans.ts'
import { isMarker, type StreamRange } from '../../stream/tail.ts'
import { type PlannedRange, planAllRows, type Wanted } from './rows.ts'

export type { PlannedRange, Wanted }

/** The most spans of aborted or deleted offsets that one read of a segment may skip. */
const SPANS_MAX = 1_024

export function identityOf({ id, epoch }: Stream): string {
  return `${id}-${epoch}`
}

export function partitionStatsOf({ partitions }: Stream): PartitionStats[] {
  return partitions.map((partition) => {
    const { first, stable, next, readableEnd, confirmedEnd, bytes, compacted } = partition
    const count = compacted?.visibleValues ?? partition.readableLength
    return {
      ...(compacted === undefined
        ? { first, next, bytes, ...(count < next - first && { count }) }
        : { first: compacted.rows.first?.offset ?? next, next, bytes: compacted.valueBytes, count }),
      ...(stable < next && { stable }),
      ...(readableEnd < stable && { readableEnd }),
      ...(confirmedEnd > stable && { confirmedEnd }),
    }
  })
}

export function metadataOf(stream: Stream): StreamMetadata {
  const { name, id, partitions, retention, kind, config, defaults, bindings } = stream
  const isBindingMissing = defaults?.names.includes('binding') === true && !bindings.has(name)
  const isStore = kind === 'store'
  return {
    name,
    id,
    origin: stream.origin,
    partitions: partitions.length,
    retention: limitsOf(retention),
    ...(stream.policies && { effectiveRetention: limitsOf(stream.effectiveRetention) }),
    isCompacted: kind === 'compacted',
    isStore,
    ...(stream.offload && { offload: true }),
    config,
    protocol: defaults?.protocol,
    isBindingMissing,
  }
}

export function limitsOf({ ageMs, bytes, count }: Retention): RetentionLimits {
  const isLimit = Number.isFinite
  return { ...(isLimit(ageMs) && { ageMs }), ...(isLimit(bytes) && { bytes }), ...(isLimit(count) && { count }) }
}

export function policyFieldOf({ policies, retention }: Stream): Pick<StreamInfo, 'policies'> {
  return policies === undefined ? {} : { policies: policies.stats(policies.ofStream(retention).keys) }
}

export function streamInfoOf(stream: Stream): StreamInfo {
  const { name, segmentBytes, bindings, partitions, delayed, keys, compacted, maxKeys, maxBytes } = stream
  const oldestMs = Math.min(
    ...partitions.map(({ oldest, compacted }) => oldest?.firstWallMs ?? compacted?.rows.first?.wallMs ?? Infinity),
  )
  const deletedEnd = partitions[0]!.erased?.spans.at(-1)?.[1]
  return {
    stream: name,
    identity: identityOf(stream),
    retention: limitsOf(stream.effectiveRetention),
    ...policyFieldOf(stream),
    segmentBytes,
    bindings: [...bindings.keys()].sort(),
    partitions: partitionStatsOf(stream),
    ...(maxKeys > 0 && { keys: compacted?.values ?? keys!.rows.size, maxKeys }),
    ...(maxBytes > 0 && { maxBytes }),
    ...(stream.kind === 'compacted' && { isCompacted: true }),
    ...(stream.offload && {
      offloadedBytes: partitions.reduce((sum, each) => sum + each.offloadedPages * PAGE_BYTES, 0),
    }),
    ...(partitions.some(({ cleaning }) => cleaning?.isActive && cleaning.completeFrom > 0) && {
      completeFrom: partitions.map(({ cleaning }) => cleaning!.completeFrom),
    }),
    ...(deletedEnd !== undefined && { deletedEnd }),
    delayed,
    ...(Number.isFinite(oldestMs) && { oldestMs }),
  }
}

/** The messages of a segment from `offset` (inclusive) to `end` (exclusive). */
export interface SealedRange {
  readonly partition: number
  readonly segment: StreamSegment
  readonly offset: number
  readonly end: number
  /** The offsets that the reader skips. They are copied, since the state may forget them while the segment is read. */
  readonly skipped: readonly Span[]
}

export function sealedRange(
  partition: Partition,
  { partition: number, offset, end }: Wanted,
  withAborted = false,
): SealedRange {
  const segment = partition.segmentAt(offset)!
  const { spans: skipped, end: knownEnd } = partition.skippedFrom(offset, SPANS_MAX, withAborted)
  return { partition: number, segment, offset, end: Math.min(end, knownEnd, segment.next), skipped }
}

export interface ReadPlan {
  /** For each partition, the offset at which the read begins. */
  readonly offsets: readonly number[]
  /** Set if retention has removed the messages that the reader needs next. `ranges` is then empty. */
  readonly gap?: OffsetRange
  /** Set if tombstones that the reader has not seen were dropped. `ranges` is then empty. */
  readonly isIncomplete?: true
  /**
   * Only for compacted streams and stores: the search has covered this partition up to `end`, so the reader may
   * continue there after it has read `ranges`.
   */
  readonly searched?: { readonly partition: number; readonly end: number; readonly isAtEnd: boolean }
  /**
   * Set only when reading a compacted stream that is stored in segments. `partition` is the partition to read now.
   * `ends` has the offsets at which the reader will have reached the end of the stream.
   */
  readonly cleaned?: { readonly partition: number; readonly ends: readonly number[] }
  /** Set if the next messages are in a segment file. `ranges` is then empty. */
  readonly sealed?: SealedRange
  readonly ranges: readonly PlannedRange[]
}

/** A reader's progress in one partition, while `planRanges` merges the partitions' messages from oldest to newest. */
interface Head {
  readonly partition: number
  offset: number
  readonly end: number
  /** The partition's next unread messages. If they are in a segment file, their time is only an estimate. */
  range: Pick<StreamRange, 'timeMs' | 'index' | 'position'> & ({ readonly segment: StreamSegment } | StreamRange)
}

/** Finds the next messages of a reader in all partitions. */
export function planRead(stream: Stream, cursor: StreamCursor, bytesMax: number, countMax: number): ReadPlan {
  const { partitions } = stream
  const { ends } = cursor
  // A replica that lags may not have all the partitions that the reader knows yet.
  const length = ends?.length ?? Math.max(cursor.offsets.length, partitions.length)
  const offsets = Array.from({ length }, (_, number) => {
    const offset = cursor.offsets[number] ?? 0
    const oldest = Math.min(partitions[number]?.first ?? 0, ends?.[number] ?? Infinity)
    const hasMissedNothing = offset < oldest && partitions[number]?.missedFrom(offset) === 0
    return offset === OLDEST_OFFSET || hasMissedNothing ? oldest : offset
  })
  const wanted: Wanted[] = []
  for (const [number, partition] of partitions.slice(0, length).entries()) {
    const offset = offsets[number]!
    const end = Math.min(partition.stable, ends?.[number] ?? Infinity)
    if (offset >= end) continue
    if (offset < partition.first)
      return { offsets, gap: [number, offset, Math.min(partition.first, end) - offset], ranges: [] }
    wanted.push({ partition: number, offset, end })
  }
  return { offsets, ...planRanges(stream, wanted, bytesMax, countMax) }
}

/**
 * Lists the next ranges of the partitions in the order in which they were stored, until they have `bytesMax` bytes or
 * `countMax` messages. The last range may exceed both. The list ends before the first sealed message.
 */
export function planRanges(
  { partitions }: Stream,
  wanted: readonly Wanted[],
  bytesMax: number,
  countMax: number,
  withAborted = false,
): Pick<ReadPlan, 'ranges' | 'sealed'> {
  const heads = wanted.map((each): Head => ({ ...each, range: rangeAt(partitions[each.partition]!, each.offset) }))
  const ranges: PlannedRange[] = []
  for (let bytes = 0, messages = 0; heads.length > 0 && bytes < bytesMax && messages < countMax;) {
    const head = heads.reduce((first, each) => (isEarlier(each.range, first.range) ? each : first))
    const { partition, offset, end, range } = head
    if ('segment' in range) {
      if (ranges.length > 0) break
      if (isPlaceholder(range.segment)) {
        const rows = { partition, offset, end: Math.min(end, range.segment.next) }
        return { ranges: planAllRows(partitions[partition]!, rows, bytesMax, countMax, withAborted) }
      }
      return { sealed: sealedRange(partitions[partition]!, head, withAborted), ranges }
    }
    const count = Math.min(end, range.offset + range.count, partitions[partition]!.deletionEnd(offset)) - offset
    const isPassed = isMarker(range) || partitions[partition]!.isSkipped(offset, withAborted)
    if (isPassed) ranges.push({ partition, offset: offset + count, count: 0, index: 0, position: 0 })
    else ranges.push({ partition, offset, count, index: range.index, position: range.position + offset - range.offset })
    bytes += range.bytes + expansionOf(range)
    // Picking the next batch scans all partitions. To bound that work, count 16 partitions as one more message.
    messages += count + (heads.length >> 4)
    head.offset += count
    if (head.offset < end) head.range = rangeAt(partitions[partition]!, head.offset)
    else heads.splice(heads.indexOf(head), 1)
  }
  return { ranges }
}

export function rangeAt(partition: Partition, offset: number): Head['range'] {
  const { tail } = partition
  if (offset >= tail.first) return tail.range(tail.numberAt(offset))
  const segment = partition.segmentAt(offset)!
  const { first, next, firstMs, lastMs } = segment
  return { segment, timeMs: firstMs + ((lastMs - firstMs) * (offset - first)) / (next - first), index: 0, position: 0 }
}

function isEarlier(a: Head['range'], b: Head['range']): boolean {
  return (a.timeMs - b.timeMs || a.index - b.index || a.position - b.position) < 0
}
