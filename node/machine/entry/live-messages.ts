/**
 * The messages that a state refers to, by entry. Compaction retains the entries of these messages, and removes the
 * other messages from them (compact-entry.ts).
 *
 * Adjacent messages are stored as one run of 8 bytes. If messages are published one by one, most entries need only
 * their first message, which costs one bit.
 *
 * The set is built once, from one state, so it supports no removal.
 */

import { partitionPoint } from '../base/binary-search.ts'
import { IndexSet } from '../base/index-set.ts'
import { normalizeRuns, type Range } from '../base/ranges.ts'
import type { StreamSegment } from '../base/segment.ts'

/**
 * The number of consecutive log entries whose runs share one page. A page is sorted on the first lookup of one of its
 * entries, so pages must be small.
 */
const PAGE_ENTRIES = 2 ** 7
const POSITIONS = 2 ** 32
/** The longest run of messages that one stored number can encode. It is longer than a frame can be. */
const COUNTS = 2 ** 14

/**
 * The referenced runs of `PAGE_ENTRIES` consecutive log entries. Each run is packed into one number: its entry, its
 * first position, and its message count minus one.
 */
interface Page {
  runs: Float64Array
  count: number
  isSorted: boolean
}

/** What a restored state refers to: whole entries, and segments. */
export class LiveEntrySet extends IndexSet {
  readonly segments: StreamSegment[] = []
  /** The log entries in this set that have messages of streams or stores. */
  readonly ofStreams = new IndexSet()
}

export class LiveMessages {
  /** The segments of the state's streams. */
  readonly segments: StreamSegment[] = []
  /** The entries that have messages of streams or stores. */
  readonly ofStreams = new IndexSet()
  readonly #entries = new IndexSet()
  /** The entries whose first message is needed. */
  readonly #firsts = new IndexSet()
  readonly #pages = new Map<number, Page>()
  #isOfMessages = true

  /** The number of entries. */
  get size(): number {
    return this.#entries.size
  }

  /** Whether single messages are tracked. If not, all messages of the listed entries count as live. */
  get tracksMessages(): boolean {
    return this.#isOfMessages
  }

  has(index: number): boolean {
    return this.#entries.has(index)
  }

  /** Indexes of the entries, rising. */
  [Symbol.iterator](): IterableIterator<number> {
    return this.#entries[Symbol.iterator]()
  }

  /** Adds an entry with all its messages. */
  addEntry(index: number): void {
    this.#entries.add(index)
    this.#isOfMessages = false
  }

  /** Adds `count` messages of an entry, from `position` on. Errors have positions, too. */
  add(index: number, position: number, count = 1): void {
    this.#entries.add(index)
    if (position === 0 && count === 1) this.#firsts.add(index)
    else {
      const page = this.#pageOf(index)
      for (let done = 0; done < count; done += COUNTS) {
        this.#addRun(page, index % PAGE_ENTRIES, position + done, Math.min(COUNTS, count - done))
      }
    }
  }

  /** The live messages of the entry, as ascending, disjoint runs of positions. */
  messages(index: number): readonly Range[] {
    const found: Range[] = this.#firsts.has(index) ? [[0, 1]] : []
    const page = this.#pages.get(Math.floor(index / PAGE_ENTRIES))
    if (page === undefined) return found
    const begin = beginningOf(index)
    for (let row = firstRow(page, begin); row < page.count; row++) {
      const run = page.runs[row]! - begin
      if (run >= POSITIONS * COUNTS) break
      found.push([Math.floor(run / COUNTS), countOf(run)])
    }
    return found.length > 1 ? normalizeRuns(found) : found
  }

  /**
   * The number of live messages of the entry. Builds no list, since compaction calls it for every retained entry.
   */
  count(index: number): number {
    let count = Number(this.#firsts.has(index))
    const page = this.#pages.get(Math.floor(index / PAGE_ENTRIES))
    if (page === undefined) return count
    const begin = beginningOf(index)
    // Runs overlap if several queues have the same messages. Positions before this one are counted.
    let counted = count
    for (let row = firstRow(page, begin); row < page.count; row++) {
      const run = page.runs[row]! - begin
      if (run >= POSITIONS * COUNTS) break
      const position = Math.floor(run / COUNTS)
      const end = position + countOf(run)
      count += Math.max(0, end - Math.max(position, counted))
      counted = Math.max(counted, end)
    }
    return count
  }

  #pageOf(index: number): Page {
    const number = Math.floor(index / PAGE_ENTRIES)
    const known = this.#pages.get(number)
    if (known !== undefined) return known
    const page = { runs: new Float64Array(4), count: 0, isSorted: true }
    this.#pages.set(number, page)
    return page
  }

  #addRun(page: Page, entry: number, position: number, count: number): void {
    const run = (entry * POSITIONS + position) * COUNTS + count - 1
    const last = page.count === 0 ? -1 : page.runs[page.count - 1]!
    const lastCount = countOf(last)
    // Messages are mostly added in order, so a run often extends the previous one.
    if (last >= 0 && last + lastCount * (COUNTS - 1) + count === run && lastCount + count <= COUNTS) {
      page.runs[page.count - 1] = last + count
      return
    }
    if (page.count === page.runs.length) {
      const runs = new Float64Array(2 * page.count)
      runs.set(page.runs)
      page.runs = runs
    }
    page.runs[page.count++] = run
    if (run < last) page.isSorted = false
  }
}

/** Returns the lowest packed number that a run of this log entry can have, from which a search of its page starts. */
function beginningOf(index: number): number {
  return (index - Math.floor(index / PAGE_ENTRIES) * PAGE_ENTRIES) * POSITIONS * COUNTS
}

/** The number of messages in a run. `%` is slow for numbers beyond 32 bits. */
function countOf(run: number): number {
  return run - Math.floor(run / COUNTS) * COUNTS + 1
}

/** Sorts the page if necessary, and returns the first row that is not below `value`. */
function firstRow(page: Page, value: number): number {
  const { runs } = page
  if (!page.isSorted) runs.subarray(0, page.count).sort()
  page.isSorted = true
  return partitionPoint(page.count, (row) => runs[row]! < value)
}
