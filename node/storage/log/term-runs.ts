/**
 * The terms of a log, stored as runs: a log of millions of entries has only as many runs as it had leaders.
 *
 * Invariant: both indexes and terms increase from run to run, because a log's terms never decrease (paper §5.3).
 */
import type { LogIndex, Term } from '../../../raft/index.ts'

export interface TermRange {
  readonly firstIndex: LogIndex
  readonly term: Term
}

export class TermRanges {
  #runs: TermRange[] = []
  #baseTerm: Term

  /** `baseTerm`: term of the entry before the log's first one; 0 when there is none. */
  constructor(baseTerm: Term = 0) {
    this.#baseTerm = baseTerm
  }

  get runs(): readonly TermRange[] {
    return this.#runs
  }

  get baseTerm(): Term {
    return this.#baseTerm
  }

  /** Term of the last entry, or of the one before the log when it is empty. */
  get lastTerm(): Term {
    return this.#runs.at(-1)?.term ?? this.#baseTerm
  }

  /** Term of an entry of the log, or of the entry before the log. */
  termAt(index: LogIndex): Term {
    let low = 0
    let high = this.#runs.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#runs[middle]!.firstIndex <= index) low = middle + 1
      else high = middle
    }
    return this.#runs[low - 1]?.term ?? this.#baseTerm
  }

  push(index: LogIndex, term: Term): void {
    if (this.#runs.length === 0 || term !== this.lastTerm) this.#runs.push({ firstIndex: index, term })
  }

  /** Forgets the entries from `index` on. */
  truncate(index: LogIndex): void {
    while (this.#runs.length > 0 && this.#runs.at(-1)!.firstIndex >= index) this.#runs.pop()
  }

  /**
   * Forgets the entries before `index` in a log that ends at `lastIndex`. The entry before `index` becomes the base.
   */
  dropBefore(index: LogIndex, lastIndex: LogIndex): void {
    if (index > lastIndex) {
      this.restart(this.lastTerm)
      return
    }
    const first = this.#runs[0]
    if (first === undefined || first.firstIndex >= index) return
    this.#baseTerm = this.termAt(index - 1)
    const later = this.#runs.findIndex((run) => run.firstIndex >= index)
    const rest = later === -1 ? [] : this.#runs.slice(later)
    const before = this.#runs[(later === -1 ? this.#runs.length : later) - 1]!
    // The run that reaches beyond `index` stays, unless another one begins right there.
    this.#runs = rest[0]?.firstIndex === index ? rest : [{ firstIndex: index, term: before.term }, ...rest]
  }

  restart(baseTerm: Term): void {
    this.#runs = []
    this.#baseTerm = baseTerm
  }
}
