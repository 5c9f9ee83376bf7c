/**
 * The messages that a state refers to, by entry. Compaction retains the entries of these messages, and removes the
 * other messages from them (compact-entry.ts).
 *
 * Adjacent messages are stored as one range of 8 bytes. If messages are published one by one, most entries need only
 * their first message, which costs one bit.
 *
 * The set is built once, from one state, so it supports no removal.
 */

import { partitionPoint } from '../base/binary-search.ts'
import { IndexSet } from '../base/index-set.ts'
import { normalizeRanges, type Range } from '../base/ranges.ts'
import type { StreamSegment } from '../base/segment.ts'

/** The number of log entries whose live messages share one array. Keep it small: the first lookup sorts the array. */
const PAGE_ENTRIES = 2 ** 7
const POSITIONS = 2 ** 32
/** The largest message count that a packed range can hold. It is above `limits.frameMessagesMax`. */
const COUNTS = 2 ** 14

/**
 * The referenced ranges of `PAGE_ENTRIES` consecutive log entries. Each range is packed into one number: its entry, its
 * first position, and its message count minus one.
 */
interface ReferencePage {
  ranges: Float64Array
  count: number
  isSorted: boolean
}

/** The log entries and stream segments that a restored state refers to. It does not track individual messages. */
export class LiveEntrySet extends IndexSet {
  readonly segments: StreamSegment[] = []
  readonly ofStreams = new IndexSet()
}

export class LiveMessages {
  readonly segments: StreamSegment[] = []
  readonly ofStreams = new IndexSet()
  readonly #entries = new IndexSet()
  /** The log entries that have a one-message reference to position 0. This common case is stored as a single bit. */
  readonly #firsts = new IndexSet()
  readonly #pages = new Map<number, ReferencePage>()
  #isOfMessages = true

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

  /** Iterates over the log indexes of the entries, in ascending order. */
  [Symbol.iterator](): IterableIterator<number> {
    return this.#entries[Symbol.iterator]()
  }

  /** Marks a whole log entry as referenced. From then on the set tracks only whole entries (`tracksMessages`). */
  addEntry(index: number): void {
    this.#entries.add(index)
    this.#isOfMessages = false
  }

  /** A handler's error text has a position too, and is added like a message. */
  add(index: number, position: number, count = 1): void {
    this.#entries.add(index)
    if (position === 0 && count === 1) this.#firsts.add(index)
    else {
      const page = this.#pageOf(index)
      for (let done = 0; done < count; done += COUNTS) {
        this.#addRange(page, index % PAGE_ENTRIES, position + done, Math.min(COUNTS, count - done))
      }
    }
  }

  /** The live messages of the entry, as ascending, disjoint ranges of positions. */
  messages(index: number): readonly Range[] {
    const found: Range[] = this.#firsts.has(index) ? [[0, 1]] : []
    const page = this.#pages.get(Math.floor(index / PAGE_ENTRIES))
    if (page === undefined) return found
    const begin = beginningOf(index)
    for (let row = firstRow(page, begin); row < page.count; row++) {
      const range = page.ranges[row]! - begin
      if (range >= POSITIONS * COUNTS) break
      found.push([Math.floor(range / COUNTS), countOf(range)])
    }
    return found.length > 1 ? normalizeRanges(found) : found
  }

  /** Counts the entry's live messages. Builds no list, since compaction calls it for every retained entry. */
  count(index: number): number {
    let count = Number(this.#firsts.has(index))
    const page = this.#pages.get(Math.floor(index / PAGE_ENTRIES))
    if (page === undefined) return count
    const begin = beginningOf(index)
    // Ranges overlap if several queues have the same messages. So that none counts twice, `counted` is the position
    // below which all messages have been counted.
    let counted = count
    for (let row = firstRow(page, begin); row < page.count; row++) {
      const range = page.ranges[row]! - begin
      if (range >= POSITIONS * COUNTS) break
      const position = Math.floor(range / COUNTS)
      const end = position + countOf(range)
      count += Math.max(0, end - Math.max(position, counted))
      counted = Math.max(counted, end)
    }
    return count
  }

  #pageOf(index: number): ReferencePage {
    const number = Math.floor(index / PAGE_ENTRIES)
    const known = this.#pages.get(number)
    if (known !== undefined) return known
    const page = { ranges: new Float64Array(4), count: 0, isSorted: true }
    this.#pages.set(number, page)
    return page
  }

  #addRange(page: ReferencePage, entry: number, position: number, count: number): void {
    const range = (entry * POSITIONS + position) * COUNTS + count - 1
    const last = page.count === 0 ? -1 : page.ranges[page.count - 1]!
    const lastCount = countOf(last)
    // Extend the page's last range if the new one follows it directly. That is common, as messages are added in order.
    if (last >= 0 && last + lastCount * (COUNTS - 1) + count === range && lastCount + count <= COUNTS) {
      page.ranges[page.count - 1] = last + count
      return
    }
    if (page.count === page.ranges.length) makeRoom(page)
    if (page.count > 0 && range < page.ranges[page.count - 1]!) page.isSorted = false
    page.ranges[page.count++] = range
  }
}

/**
 * Merges the ranges of a full page, and enlarges the page if that frees too little. Many queues may hold the same
 * messages. Without merging, the page and the time for a lookup would grow with the number of queues.
 */
function makeRoom(page: ReferencePage): void {
  const { ranges } = page
  if (!page.isSorted) ranges.sort()
  page.isSorted = true
  page.count = 1
  for (let row = 1; row < ranges.length; row++) {
    const last = ranges[page.count - 1]!
    const range = ranges[row]!
    const distance = Math.floor(range / COUNTS) - Math.floor(last / COUNTS)
    const merged = Math.max(countOf(last), distance + countOf(range))
    const isSameEntry = Math.floor(range / COUNTS / POSITIONS) === Math.floor(last / COUNTS / POSITIONS)
    if (isSameEntry && distance <= countOf(last) && merged <= COUNTS)
      ranges[page.count - 1] = last + (merged - countOf(last))
    else ranges[page.count++] = range
  }
  if (2 * page.count <= ranges.length) return
  page.ranges = new Float64Array(2 * ranges.length)
  page.ranges.set(ranges)
}

/** Returns the sort key at which the binary search for this log entry's live messages starts. */
function beginningOf(index: number): number {
  return (index - Math.floor(index / PAGE_ENTRIES) * PAGE_ENTRIES) * POSITIONS * COUNTS
}

/** Unpacks the message count from a packed range. It avoids `%`, which is slow for numbers beyond 32 bits. */
function countOf(range: number): number {
  return range - Math.floor(range / COUNTS) * COUNTS + 1
}

function firstRow(page: ReferencePage, value: number): number {
  const { ranges } = page
  if (!page.isSorted) ranges.subarray(0, page.count).sort()
  page.isSorted = true
  return partitionPoint(page.count, (row) => ranges[row]! < value)
}
