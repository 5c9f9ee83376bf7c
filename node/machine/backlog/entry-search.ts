/**
 * Finds queued messages by the indexes of their log entries. The lists of a queue are generally not sorted by log
 * index. So each large page of a list keeps a summary of its log indexes, and a search skips the pages that cannot have
 * a match.
 */
import { BloomFilter } from '../base/bloom-filter.ts'
import type { MessageRange } from './order-key.ts'

/**
 * The fewest rows for which a block of messages gets a Bloom filter of its log indexes. Smaller blocks are simply
 * scanned.
 */
export const SUMMARIZED_ROWS_MIN = 128

/** A search for the messages of the log entries from `first` to `last`. The caller may lower `last` meanwhile. */
export interface EntrySearch {
  readonly first: number
  readonly last: number
  /** True if only messages with explicit order keys are wanted. */
  readonly needsOrderKey: boolean
  /** A further filter on the log index of a message. It runs before any object is allocated for that message. */
  readonly accepts?: (index: number) => boolean
  /**
   * The positions of the wanted messages within their log entries. It is a hint that saves allocations: the search may
   * skip a range of messages that has none of them, but need not, so the caller still checks each range.
   */
  readonly positions?: readonly number[]
}

/** Called for each range of messages that a search finds. `dueMs` is the range's due time, if the range is delayed. */
export type RangeVisitor = (range: MessageRange, dueMs: number) => void

export function isWanted(search: EntrySearch, index: number, orderIndex: number): boolean {
  if (index < search.first || index > search.last || (search.needsOrderKey && orderIndex === 0)) return false
  return search.accepts?.(index) ?? true
}

export function hasWantedPosition({ positions }: EntrySearch, first: number, count: number): boolean {
  if (positions === undefined) return true
  for (const position of positions) if (position >= first && position < first + count) return true
  return false
}

/**
 * Summarizes the log indexes of all messages that were ever added to one page of a list. A search uses the summary to
 * skip pages without a match.
 */
export class EntrySummary {
  readonly #indexes: BloomFilter
  #lowest = Number.POSITIVE_INFINITY
  #highest = 0
  #hasOrderKeys = false

  constructor(rows: number) {
    this.#indexes = new BloomFilter(rows)
  }

  add(index: number, orderIndex: number): void {
    this.#indexes.add(index)
    if (index < this.#lowest) this.#lowest = index
    if (index > this.#highest) this.#highest = index
    if (orderIndex !== 0) this.#hasOrderKeys = true
  }

  mayMatch({ first, last, needsOrderKey }: EntrySearch): boolean {
    if (Math.max(first, this.#lowest) > Math.min(last, this.#highest)) return false
    return (this.#hasOrderKeys || !needsOrderKey) && (first < last || this.#indexes.mayHave(first))
  }
}
