/** The offsets of one partition that belong to open and to aborted transactions. */
import { isInSpans, type Span, spanAfter } from './spans.ts'

export class PartitionTransactions {
  /** The offsets of each open transaction, by its producer. In the order of their first offsets. */
  readonly open = new Map<number, Span[]>()
  /** Ascending. */
  readonly aborted: Span[] = []
  #openSpans = 0

  get openSpans(): number {
    return this.#openSpans
  }

  /** Infinity: no transaction is open. */
  get firstOpen(): number {
    for (const spans of this.open.values()) return spans[0]![0]
    return Number.POSITIVE_INFINITY
  }

  add(producer: number, first: number, end: number): void {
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
