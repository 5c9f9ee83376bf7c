/** The offsets of one partition that belong to open and to aborted transactions. */
import { isInSpans, OffsetSet, type Span, spanAfter } from './spans.ts'

/** A partition keeps this many gaps, or only the minimum once all partitions together have `CLUSTER_GAPS_MAX`. */
const GAPS_MAX = 4_096
const GAPS_MIN = 64
const CLUSTER_GAPS_MAX = 100_000

export class PartitionTransactions {
  /** The offsets of each open transaction, by its producer. In the order of their first offsets. */
  readonly open = new Map<number, Span[]>()
  /** Ascending. */
  readonly aborted: Span[] = []
  /**
   * The newest markers and aborted messages, which lag does not count. They outlast the retention, so that a reader
   * which has missed nothing else has missed no message.
   */
  readonly gaps = new OffsetSet()
  /** Of the older gaps only their number is kept, and the offset after the last one. */
  forgotten = { count: 0, end: 0 }
  #openSpans = 0
  #openCount = 0

  get openSpans(): number {
    return this.#openSpans
  }

  /** Infinity: no transaction is open. */
  get firstOpen(): number {
    for (const spans of this.open.values()) return spans[0]![0]
    return Number.POSITIVE_INFINITY
  }

  /** The offsets from this one on that are gaps or belong to open transactions. */
  unconfirmedFrom(offset: number): number {
    let count = this.gaps.countFrom(offset) + this.#openCount
    for (const spans of this.open.values()) {
      if (spans[0]![0] >= offset) break
      for (const [first, end] of spans) count -= Math.max(0, Math.min(end, offset) - first)
    }
    return count
  }

  /** Call it before `end`. `otherGaps` is the number of gaps in all other partitions. */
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

  /** The forgotten gaps from this offset on. For an offset among them it is an estimate, as if they were spread evenly. */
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

  /** Returns the work that it did. */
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
