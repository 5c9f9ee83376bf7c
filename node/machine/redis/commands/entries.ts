/**
 * Finds the entries of a stream by their ids and offsets. The ids of sealed entries come from the transaction, since
 * the machine does not read segments.
 */

import { limits } from '../../../../wire/limits.ts'
import { readId } from '../../../../wire/redis/entry-id.ts'
import type { SealedIds } from '../../../../wire/redis/operations.ts'
import type { EntryRange } from '../../../../wire/redis/results.ts'
import { partitionPoint } from '../../base/binary-search.ts'
import { SKIPPED_RANGES_MAX } from '../../base/constants.ts'
import { decodedBytesOf } from '../../base/segment.ts'
import type { Stream } from '../../state/state.ts'
import { expansionOf, idAt } from '../../stream/envelope.ts'
import type { Partition } from '../../stream/partition.ts'
import { isMarker } from '../../stream/tail.ts'
import type { RedisGroup } from '../state/group.ts'

export interface Walk {
  readonly ranges: EntryRange[]
  /** The offset at which the scan of the stream can continue. For a reverse scan, it is one above the next entry. */
  readonly next: number
  /** True if the scan has stopped at an entry in a segment file, whose id the transaction's sender must provide. */
  readonly needsIds: boolean
}

interface WalkOptions {
  readonly isReversed?: boolean | undefined
  /**
   * True if the caller needs the entries' ids, as XREADGROUP does. The scan then stops at the first entry in a segment
   * file whose id the sending node has not supplied.
   */
  readonly needsIds?: boolean
  /** The byte budget for the returned entries. By default, each scan of the stream gets a new budget. */
  readonly budget?: ByteBudget
}

/**
 * Limits the bytes of entries that the operations of one transaction return. Beyond `returnedBytesMax` each operation
 * still gets one entry, because an empty result would claim that there are none. Beyond three times that limit, an
 * operation gets nothing.
 */
export class ByteBudget {
  #left: number

  constructor(bytes: number = limits.returnedBytesMax) {
    this.#left = bytes
  }

  /** An operation's first stream entry (`isFirst`) may exceed the reply's byte budget, up to a limit. */
  fitting(size: number, isFirst: boolean): number {
    if (this.#left > 0) return Math.ceil(this.#left / Math.max(1, size))
    return Number(isFirst && this.#left > -2 * limits.returnedBytesMax)
  }

  hasCapacity(isFirst: boolean): boolean {
    return this.fitting(1, isFirst) > 0
  }

  use(bytes: number): void {
    this.#left -= bytes
  }
}

export class Entries {
  readonly stream: Stream
  readonly partition: Partition
  readonly #sealed: SealedIds | undefined
  #offsets: Map<bigint, number> | undefined

  constructor(stream: Stream, sealed: readonly SealedIds[]) {
    this.stream = stream
    this.partition = stream.partitions[0]!
    this.#sealed = sealed.find(({ streamId }) => streamId === stream.id)
  }

  /**
   * Returns the offset of the first entry whose id is `id` or higher. Returns undefined if that entry may be in a
   * segment file, and the sending node has not supplied its offset.
   */
  find(id: bigint): number | undefined {
    const { first, next, tail, highestId } = this.partition
    if (id > highestId) return next
    if (id <= 1n) return first
    const rangesBelow = partitionPoint(tail.ranges, (number) => {
      const range = tail.range(number)
      return idAt(range, range.offset) <= id
    })
    if (rangesBelow > 0) {
      const range = tail.range(rangesBelow - 1)
      return Math.max(first, range.offset + Math.min(range.count, Number(id - idAt(range, range.offset))))
    }
    if (first >= tail.first) return first
    this.#offsets ??= new Map(this.#sealed?.offsets.map(([text, offset]) => [readId(text), offset]))
    const provided = this.#offsets.get(id)
    return provided === undefined ? undefined : Math.max(first, Math.min(provided, tail.first))
  }

  /**
   * Like `find`, but always returns an offset. Use it only after the transaction has passed its checks. They ensure
   * that an id which `find` cannot resolve comes after all entries in segment files.
   */
  offsetOf(id: bigint): number {
    return this.find(id) ?? this.partition.tail.first
  }

  offsetOfEntry(id: bigint): number | undefined {
    const offset = this.offsetOf(id)
    return this.offsetOf(id + 1n) > offset && this.exists(offset) ? offset : undefined
  }

  exists(offset: number): boolean {
    const { partition } = this
    const { first, stable, tail } = partition
    if (offset < first || offset >= stable || partition.isSkipped(offset)) return false
    if (partition.gapIndex?.spanAround(offset).isGap) return false
    return offset < tail.first || !isMarker(tail.range(tail.numberAt(offset)))
  }

  /** Whether the entry exists in a segment whose file a node has evicted, or may evict at any time. */
  mayBeEvicted(offset: number): boolean {
    return this.stream.offload && offset < this.partition.tail.first && this.exists(offset)
  }

  /** Whether the entry's id is known. For a sealed entry, that means that the transaction's sender has read it. */
  hasIdAt(offset: number): boolean {
    return this.#rangeAt(offset, true)?.entryRange !== undefined
  }

  /** The offset at which the group's next read begins. */
  startOf({ offset, lastId }: RedisGroup): number {
    return Math.max(this.partition.first, offset ?? this.offsetOf(lastId + 1n))
  }

  /**
   * Describes where a pending stream entry is stored, for the reply, and charges its size to `budget`. For a deleted
   * entry, it returns only the offset and id.
   */
  entryRange(offset: number, id: bigint, budget?: ByteBudget): EntryRange {
    if (!this.exists(offset)) return { offset, count: 1, id }
    const { size, entryRange } = this.#rangeAt(offset, false)!
    budget?.use(size)
    return { ...entryRange!(offset, 1), id }
  }

  /** Lists up to `max` stream entries with offsets in [first, end). Stops early when the byte budget is used up. */
  walk(first: number, end: number, max: number, options: WalkOptions = {}): Walk {
    const { isReversed = false, needsIds = false, budget = new ByteBudget() } = options
    const ranges: EntryRange[] = []
    let [left, skipsLeft] = [max, SKIPPED_RANGES_MAX]
    while (first < end && left > 0 && budget.hasCapacity(ranges.length === 0) && skipsLeft > 0) {
      const range = this.#rangeAt(isReversed ? end - 1 : first, needsIds)
      if (range === undefined)
        return { ranges, next: first, needsIds: ranges.length === 0 || this.#sealed?.isFull !== true }
      const { size, entryRange } = range
      const whole = Math.min(end, range.end) - Math.max(first, range.first)
      const count = entryRange === undefined ? whole : Math.min(whole, left, budget.fitting(size, ranges.length === 0))
      // Gaps left by compaction do not count toward the limit on skips. Entries follow each gap, so the loop still
      // ends.
      if (entryRange === undefined) skipsLeft -= Number(!range.isIndexedGap)
      else {
        ranges.push(entryRange(isReversed ? end - count : first, count))
        left -= count
        budget.use(count * size)
      }
      if (isReversed) end -= count
      else first += count
    }
    return { ranges, next: isReversed ? end : first, needsIds: false }
  }

  /**
   * Returns the run of offsets around `at` that a scan can handle in one step. Its entries are either stored together
   * or all skipped. Returns undefined if `needsIds` is set and the ids of the entries are unknown.
   */
  #rangeAt(at: number, needsIds: boolean): OffsetRange | undefined {
    const { partition } = this
    const { tail } = partition
    let [first, end] = partition.alikeAround(at)
    if (partition.isSkipped(at)) return { first, end, size: 0 }
    if (partition.gapIndex !== undefined) {
      const { span, isGap } = partition.gapIndex.spanAround(at)
      if (isGap) return { first: span[0], end: span[1], size: 0, isIndexedGap: true }
      ;[first, end] = [Math.max(first, span[0]), Math.min(end, span[1])]
    }
    const within = (from: number, count: number) => ({ first: Math.max(first, from), end: Math.min(end, from + count) })
    if (at >= tail.first) {
      const range = tail.range(tail.numberAt(at))
      const entryRange = (offset: number, count: number) => {
        const logRange = { index: range.index, position: range.position + offset - range.offset, count }
        return { offset, count, id: idAt(range, offset), logRange }
      }
      return {
        ...within(range.offset, range.count),
        size: (range.bytes + expansionOf(range)) / range.count,
        entryRange: isMarker(range) ? undefined : entryRange,
      }
    }
    const segment = partition.segmentAt(at)!
    const whole = within(segment.first, segment.next - segment.first)
    const size = decodedBytesOf(segment) / (segment.messages || segment.next - segment.first)
    if (!needsIds) return { ...whole, size, entryRange: (offset, count) => ({ offset, count, id: undefined, segment }) }
    const provided = this.#sealed?.runs ?? []
    const [from = 0, length = 0, id = ''] =
      provided[partitionPoint(provided.length, (each) => provided[each]![0] <= at) - 1] ?? []
    if (at < from || at >= from + length) return undefined
    const entryRange = (offset: number, count: number) => ({
      offset,
      count,
      id: readId(id) + BigInt(offset - from),
      segment,
    })
    return { first: at, end: Math.min(whole.end, from + length), size, entryRange: id === '' ? undefined : entryRange }
  }
}

interface OffsetRange {
  readonly first: number
  readonly end: number
  readonly size: number
  readonly isIndexedGap?: boolean
  /** Describes `count` entries from `offset` on, for a result. Undefined if readers skip this range of entries. */
  readonly entryRange?: ((offset: number, count: number) => EntryRange) | undefined
}
