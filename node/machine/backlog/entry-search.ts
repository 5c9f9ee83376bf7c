/**
 * Finds queued messages by their log entries. No list is sorted by log index in general, so each large page of a list
 * has a summary of its indexes, and a search reads only the pages that may have a wanted one.
 */
import { BloomFilter } from '../base/bloom-filter.ts'
import type { MessageRange } from './order-key.ts'

/** A block of a backlog with fewer message batches than this is simply scanned, and needs no Bloom filter. */
export const SUMMARIZED_ROWS_MIN = 128

/** A search for the messages of the log entries from `first` to `last`. The caller may lower `last` meanwhile. */
export interface EntrySearch {
  readonly first: number
  readonly last: number
  /** True if only messages with explicit order keys are wanted. */
  readonly needsOrderKey: boolean
  /** A further filter on the log index of a message. It runs before any object is allocated for that message. */
  readonly accepts?: (index: number) => boolean
}

/** A callback for each message range that a search finds. `dueMs` is the range's due time, if its list has any. */
export type RangeVisitor = (range: MessageRange, dueMs: number) => void

export function isWanted(search: EntrySearch, index: number, orderIndex: number): boolean {
  if (index < search.first || index > search.last || (search.needsOrderKey && orderIndex === 0)) return false
  return search.accepts?.(index) ?? true
}

/**
 * A summary of the log indexes of all message ranges that were ever added to a page, with which a search can skip the
 * page.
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

  /** False if the page certainly has no message that the search wants. */
  mayMatch({ first, last, needsOrderKey }: EntrySearch): boolean {
    if (Math.max(first, this.#lowest) > Math.min(last, this.#highest)) return false
    return (this.#hasOrderKeys || !needsOrderKey) && (first < last || this.#indexes.mayHave(first))
  }
}
