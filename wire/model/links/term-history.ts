/**
 * The recent Raft terms of a cluster (ADR 54). They let a reader detect that the cluster was rolled back, and has lost
 * entries that the reader has seen. This works because a cluster that starts from an older copy of its data begins a
 * new term where that copy ends.
 */

export const TERMS_KEPT_MAX = 1_024

/** The time range and the last index of the log entries that the state machine has applied in one Raft term. */
export interface TermSpan {
  readonly term: number
  /**
   * The wall-clock time of the term's first entry. This time identifies the term, since term numbers are reused after a
   * rollback.
   */
  readonly firstMs: number
  /** The latest wall-clock time of any log entry in this term. */
  lastMs: number
  lastIndex: number
}

export type LogPoint = readonly [termFirstMs: number, index: number]

export function recordEntry(terms: TermSpan[], term: number, index: number, wallMs: number): void {
  const last = terms.at(-1)
  if (last?.term === term) {
    last.lastIndex = index
    last.lastMs = Math.max(last.lastMs, wallMs)
  } else if (terms.push({ term, firstMs: wallMs, lastMs: wallMs, lastIndex: index }) > TERMS_KEPT_MAX) terms.shift()
}

export function endOfLog(terms: readonly TermSpan[]): LogPoint {
  const { firstMs, lastIndex } = terms.at(-1)!
  return [firstMs, lastIndex]
}

export function includesPoint(terms: readonly TermSpan[], [termFirstMs, index]: LogPoint): boolean {
  return terms.some(({ firstMs, lastIndex }) => firstMs === termFirstMs && index <= lastIndex)
}

/** Whether the Raft term that began at `termFirstMs` is so old that the history has dropped it. */
export function isForgotten(terms: readonly TermSpan[], termFirstMs: number): boolean {
  return terms.length === TERMS_KEPT_MAX && termFirstMs < terms[0]!.firstMs
}
