/**
 * Tracks the offsets of one partition that belong to open and to aborted Kafka transactions. A *gap* is a span of
 * offsets without confirmed messages: transaction markers and aborted messages.
 */
import { isInSpans, OffsetSet, type Span, spanAfter } from './spans.ts'

/**
 * Limits on the gaps that partitions remember. A gap is a range of offsets with only transaction markers and aborted
 * messages. A partition normally keeps its newest `GAPS_MAX` gaps. Once the whole cluster has `CLUSTER_GAPS_MAX` gaps,
 * a partition may keep as few as `GAPS_MIN`.
 */
const GAPS_MAX = 4_096
const GAPS_MIN = 64
const CLUSTER_GAPS_MAX = 100_000

export class PartitionTransactions {
  /** The offsets of each open transaction, by producer id. The map is ordered by the transactions' first offsets. */
  readonly open = new Map<number, Span[]>()
  /** The offsets of aborted messages, in ascending order. */
  readonly aborted: Span[] = []
  /**
   * The offsets of recent transaction markers and aborted messages. These offsets do not count toward a group's lag.
   * They stay in this set even after retention has removed them, so that they are not reported as messages that a
   * reader has missed.
   */
  readonly gaps = new OffsetSet()
  /**
   * A summary of the transaction markers and aborted messages that are too old to be listed in `gaps`: their number,
   * and the offset after the last of them.
   */
  forgotten = { count: 0, end: 0 }
  #openSpans = 0
  #openCount = 0

  get openSpans(): number {
    return this.#openSpans
  }

  /** The first offset of the oldest open transaction, or Infinity if no transaction is open. */
  get firstOpen(): number {
    for (const spans of this.open.values()) return spans[0]![0]
    return Number.POSITIVE_INFINITY
  }

  /**
   * Counts the offsets at or after `offset` without a confirmed message: those of open transactions, and the remembered
   * transaction markers and aborted messages.
   */
  unconfirmedFrom(offset: number): number {
    let count = this.gaps.countFrom(offset) + this.#openCount
    for (const spans of this.open.values()) {
      if (spans[0]![0] >= offset) break
      for (const [first, end] of spans) count -= Math.max(0, Math.min(end, offset) - first)
    }
    return count
  }

  /**
   * Records the gaps that an ending transaction leaves: the offset of its marker and, after an abort, the offsets of
   * its messages. Call it before `end`. `otherGaps` is the number of gaps in the cluster, which limits how many this
   * partition keeps.
   */
  recordGaps(producer: number, isCommitted: boolean, marker: number, otherGaps: number): void {
    const { gaps } = this
    if (!isCommitted) for (const [first, end] of this.open.get(producer) ?? []) gaps.add(first, end)
    gaps.add(marker, marker + 1)
    const kept = Math.max(GAPS_MIN, Math.min(GAPS_MAX, CLUSTER_GAPS_MAX - otherGaps))
    if (gaps.spans.length <= kept) return
    const { count } = gaps
    const end = Math.max(this.forgotten.end, gaps.pass(gaps.spans.at(-kept - 1)![0]))
    this.forgotten = { count: this.forgotten.count + count - gaps.count, end }
  }

  /**
   * Estimates how many offsets at or after `offset` are markers or aborted messages whose exact ranges are no longer
   * stored. The estimate assumes that they are spread evenly.
   */
  forgottenFrom(offset: number): number {
    const { count, end } = this.forgotten
    return offset >= end ? 0 : count - Math.floor((count * offset) / end)
  }

  add(producer: number, first: number, end: number): void {
    this.#openCount += end - first
    const spans = this.open.get(producer) ?? []
    this.open.set(producer, spans)
    if (spans.at(-1)?.[1] === first) spans.push([spans.pop()![0], end])
    else {
      spans.push([first, end])
      this.#openSpans++
    }
  }

  /** Commits or aborts the producer's transaction in this partition. Returns the amount of work done. */
  end(producer: number, isCommitted: boolean): number {
    const spans = this.open.get(producer) ?? []
    this.open.delete(producer)
    this.#openSpans -= spans.length
    for (const [first, end] of spans) this.#openCount -= end - first
    if (isCommitted || spans.length === 0) return 1
    const merged = [...this.aborted.splice(spanAfter(this.aborted, spans[0]![0])), ...spans].sort((a, b) => a[0] - b[0])
    for (const span of merged) this.aborted.push(span)
    return merged.length
  }

  isAborted(offset: number): boolean {
    return isInSpans(this.aborted, offset)
  }

  forgetBelow(offset: number): void {
    if (this.aborted.length > 0 && this.aborted[0]![1] <= offset)
      this.aborted.splice(0, spanAfter(this.aborted, offset))
  }
}
