/**
 * Storage for many short lists of messages, such as one for each key. The rows of all lists share the same columns, so
 * a list of one message costs no more than a message in a long list. Rows link to their neighbours. Row 0 stands for
 * none.
 *
 * The columns are divided into pages. A capture shares the pages (copy on write), so capturing millions of rows copies
 * none of them.
 */

import { OptionalColumns } from './optional-columns.ts'
import type { MessageRange } from './order-key.ts'

const PAGE_BITS = 7
const PAGE_ROWS = 2 ** PAGE_BITS
const AT_MASK = PAGE_ROWS - 1

class PoolPage {
  readonly indexes = new Float64Array(PAGE_ROWS)
  readonly positions = new Uint32Array(PAGE_ROWS)
  readonly counts = new Uint32Array(PAGE_ROWS)
  readonly attempts = new Uint16Array(PAGE_ROWS)
  readonly next = new Uint32Array(PAGE_ROWS)
  readonly previous = new Uint32Array(PAGE_ROWS)
  optional = new OptionalColumns(PAGE_ROWS)
  /** True while a snapshot (`capture`) may read the page, so the page must be copied before it is changed. */
  isShared = false

  copy(): PoolPage {
    const copy = new PoolPage()
    copy.indexes.set(this.indexes)
    copy.positions.set(this.positions)
    copy.counts.set(this.counts)
    copy.attempts.set(this.attempts)
    copy.next.set(this.next)
    copy.previous.set(this.previous)
    copy.optional = this.optional.resized(PAGE_ROWS, PAGE_ROWS)
    return copy
  }
}

/**
 * A filter that a scan of the pool applies to a few fields of each row, so that it need not build a range object for
 * the rows that it discards.
 */
export type RowTest = (index: number, orderIndex: number, priority: number) => boolean

/** Read access to the rows of a pool, or of its capture. */
export interface PoolView {
  rangeAt(row: number): MessageRange
  next(row: number): number
  /** An upper bound for scans of the pool: all rows that hold messages have a lower number. */
  readonly end: number
  /**
   * Whether this pool row holds messages that pass `test`. All messages in the pool have metadata, so a row without
   * metadata is free.
   */
  passes(row: number, test: RowTest): boolean
}

export class MessagePool implements PoolView {
  readonly #pages: PoolPage[]
  /** The first row of the free list, or 0. Each free row links to the next one. */
  #free = 0
  /** The lowest row of the pool that was never used. It is allocated next if no freed row is available. */
  #end: number

  constructor(pages: PoolPage[] = [], end = 1) {
    this.#pages = pages
    this.#end = end
  }

  get end(): number {
    return this.#end
  }

  passes(row: number, test: RowTest): boolean {
    const { indexes, optional } = this.#pages[row >>> PAGE_BITS]!
    const at = row & AT_MASK
    const metadata = optional.metadataAt(at)
    return metadata !== undefined && test(indexes[at]!, optional.indexAt(at), metadata.priority)
  }

  rangeAt(row: number): MessageRange {
    const page = this.#pages[row >>> PAGE_BITS]!
    const at = row & AT_MASK
    const { optional } = page
    const orderIndex = optional.indexAt(at)
    return {
      index: page.indexes[at]!,
      position: page.positions[at]!,
      count: page.counts[at]!,
      attempts: page.attempts[at]!,
      orderIndex,
      orderNumber: orderIndex === 0 ? 0 : optional.numberAt(at),
      metadata: optional.metadataAt(at),
    }
  }

  next(row: number): number {
    return this.#pages[row >>> PAGE_BITS]!.next[row & AT_MASK]!
  }

  previous(row: number): number {
    return this.#pages[row >>> PAGE_BITS]!.previous[row & AT_MASK]!
  }

  /** Stores a range of messages in a free row of the pool, and returns that row. The caller must then `link` it. */
  add(range: MessageRange): number {
    const row = this.#free === 0 ? this.#end++ : this.#free
    if (this.#free !== 0) this.#free = this.next(row)
    this.write(row, range)
    return row
  }

  /** Stores a range of messages in this row of the pool. The row's links to its neighbours stay as they are. */
  write(row: number, range: MessageRange): void {
    const page = this.#writable(row)
    const at = row & AT_MASK
    page.indexes[at] = range.index
    page.positions[at] = range.position
    page.counts[at] = range.count
    page.attempts[at] = range.attempts
    page.optional.set(at, range, 0)
  }

  /** Links two rows in a list, so that `after` follows `before`. A 0 makes the other row an end of the list. */
  link(before: number, after: number): void {
    if (before !== 0) this.#writable(before).next[before & AT_MASK] = after
    if (after !== 0) this.#writable(after).previous[after & AT_MASK] = before
  }

  /** Returns a row to the pool for reuse. The caller must have unlinked it from its list. */
  free(row: number): void {
    this.link(row, 0)
    const page = this.#writable(row)
    page.next[row & AT_MASK] = this.#free
    page.optional.setMetadata(row & AT_MASK, undefined)
    this.#free = row
  }

  /** Returns a view of the rows as they are now. Later changes of the pool do not affect it. */
  capture(): PoolView {
    for (const page of this.#pages) page.isShared = true
    return new MessagePool([...this.#pages], this.#end)
  }

  #writable(row: number): PoolPage {
    const number = row >>> PAGE_BITS
    let page = this.#pages[number]
    if (page === undefined || page.isShared) {
      page = page === undefined ? new PoolPage() : page.copy()
      this.#pages[number] = page
    }
    return page
  }
}
