/**
 * The terms of a log, stored as ranges: a log of millions of entries has only as many ranges as it had leaders.
 *
 * Invariant: both indexes and terms increase from range to range, because a log's terms never decrease (paper §5.3).
 */
import type { LogIndex, Term } from '../../../raft/index.ts'

export interface TermRange {
  readonly firstIndex: LogIndex
  readonly term: Term
}

export class TermRanges {
  #ranges: TermRange[] = []
  #baseTerm: Term

  /** `baseTerm`: term of the entry before the log's first one; 0 when there is none. */
  constructor(baseTerm: Term = 0) {
    this.#baseTerm = baseTerm
  }

  get ranges(): readonly TermRange[] {
    return this.#ranges
  }

  get baseTerm(): Term {
    return this.#baseTerm
  }

  /** Term of the last entry, or of the one before the log when it is empty. */
  get lastTerm(): Term {
    return this.#ranges.at(-1)?.term ?? this.#baseTerm
  }

  /** Term of an entry of the log, or of the entry before the log. */
  termAt(index: LogIndex): Term {
    let low = 0
    let high = this.#ranges.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#ranges[middle]!.firstIndex <= index) low = middle + 1
      else high = middle
    }
    return this.#ranges[low - 1]?.term ?? this.#baseTerm
  }

  push(index: LogIndex, term: Term): void {
    if (this.#ranges.length === 0 || term !== this.lastTerm) this.#ranges.push({ firstIndex: index, term })
  }

  truncate(index: LogIndex): void {
    while (this.#ranges.length > 0 && this.#ranges.at(-1)!.firstIndex >= index) this.#ranges.pop()
  }

  /**
   * Forgets the terms of the compacted entries before `index`. The term of the entry `index - 1` is kept, because
   * Raft's log matching needs it.
   */
  dropBefore(index: LogIndex, lastIndex: LogIndex): void {
    if (index > lastIndex) {
      this.restart(this.lastTerm)
      return
    }
    const first = this.#ranges[0]
    if (first === undefined || first.firstIndex >= index) return
    this.#baseTerm = this.termAt(index - 1)
    const later = this.#ranges.findIndex((range) => range.firstIndex >= index)
    const rest = later === -1 ? [] : this.#ranges.slice(later)
    const before = this.#ranges[(later === -1 ? this.#ranges.length : later) - 1]!
    // If the log now begins in the middle of a term, keep that term for its remaining entries.
    this.#ranges = rest[0]?.firstIndex === index ? rest : [{ firstIndex: index, term: before.term }, ...rest]
  }

  restart(baseTerm: Term): void {
    this.#ranges = []
    this.#baseTerm = baseTerm
  }
}
