/**
 * Tracks the unread offsets of a stream group whose messages do not match the group's topic patterns (`match`). These
 * offsets do not count toward the group's backlog. All other offsets count until the group has read past them.
 */
import { OffsetSet, spanAfter, spanAround } from './spans.ts'

interface UnmatchedPartition {
  readonly offsets: OffsetSet
  /** The messages below this offset have been compared with the group's topic patterns. */
  checkedEnd: number
}

export class UnmatchedOffsets {
  readonly partitions = new Map<number, UnmatchedPartition>()
  #spans = 0

  /** The number of ranges of unmatched offsets that the group stores, over all partitions. */
  get spans(): number {
    return this.#spans
  }

  checkedEnd(partition: number): number {
    return this.partitions.get(partition)?.checkedEnd ?? 0
  }

  /**
   * Records that the offsets from `first` to `end` (exclusive) match none of the group's topic patterns. Also marks all
   * offsets below `end` as checked.
   */
  add(partition: number, first: number, end: number): void {
    const known = this.partitions.get(partition) ?? { offsets: new OffsetSet(), checkedEnd: 0 }
    this.partitions.set(partition, known)
    known.checkedEnd = end
    if (first === end) return
    this.#spans -= known.offsets.spans.length
    known.offsets.add(first, end)
    this.#spans += known.offsets.spans.length
  }

  /**
   * Counts the offsets from `first` to `end` (exclusive) that the group's `match` excludes, except offsets that are
   * also in `others`.
   */
  count(
    partition: number,
    first: number,
    end: number,
    ...others: (Pick<OffsetSet, 'countBelow'> | undefined)[]
  ): number {
    const offsets = this.partitions.get(partition)?.offsets
    if (offsets === undefined || end <= first) return 0
    let count = offsets.countBelow(end) - offsets.countBelow(first)
    const { spans } = offsets
    for (const other of others) {
      if (other === undefined) continue
      for (let i = spanAfter(spans, first); i < spans.length && spans[i]![0] < end; i++) {
        const [from, to] = spans[i]!
        count -= other.countBelow(Math.min(to, end)) - other.countBelow(Math.max(from, first))
      }
    }
    return count
  }

  /** Returns the first offset from `offset` on that may match the group's patterns. */
  skip(partition: number, offset: number): number {
    if (this.count(partition, offset, offset + 1) === 0) return offset
    return spanAround(this.partitions.get(partition)!.offsets.spans, offset)[1]
  }

  /** Drops the partition's ranges of unmatched offsets up to `offset`. Call it once the group has read past them. */
  forgetBelow(partition: number, offset: number): void {
    const offsets = this.partitions.get(partition)?.offsets
    if (offsets === undefined) return
    this.#spans -= offsets.spans.length
    offsets.pass(spanAround(offsets.spans, offset)[0] - 1)
    this.#spans += offsets.spans.length
  }

  clear(): void {
    this.partitions.clear()
    this.#spans = 0
  }
}
