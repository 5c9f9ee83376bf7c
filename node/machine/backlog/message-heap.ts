/**
 * A small heap of messages, ordered by due time and then by order key. It is stored in columns. A row holds a range of
 * messages, so a frame of messages with the same delay costs as much as one message. sorted-messages.ts joins many such
 * heaps to one long list.
 *
 * The layout of a heap depends on the order of past operations. To compare two heaps, take their messages out in order.
 *
 * A snapshot shares the columns with the heap (copy on write).
 */

import {
  type EntrySearch,
  EntrySummary,
  hasWantedPosition,
  isWanted,
  type RangeVisitor,
  SUMMARIZED_ROWS_MIN,
} from './entry-search.ts'
import { MetadataColumns, suitsColumns } from './keys/metadata-columns.ts'
import { needsOptionalColumns, OptionalColumns } from './optional-columns.ts'
import { enqueuedAt, type MessageRange, numberOf, publishedNumber, withMetadata } from './order-key.ts'
import { messageIn } from './single-message.ts'

/** The initial capacity of a heap in rows. It is small, since most heaps have few messages or none. */
const ROWS_MIN = 16
/**
 * The number of rows for which a heap's Bloom filter of log indexes is sized. sorted-messages.ts splits heaps that have
 * more rows.
 */
const SUMMARY_ROWS = 1024
const ARITY = 4

/**
 * Each range of messages in the heap takes three 64-bit numbers: its due time, its log index, and one that is split
 * into two 32-bit words. They are adjacent in memory, since they are read together.
 */
const ROW_NUMBERS = 3
const INDEX = 1
/**
 * The size of a heap row in 32-bit words. Its last two words hold the position of the range's first message in its log
 * entry (`POSITION`), and the range's attempts and message count (`COUNTS`).
 */
const ROW_WORDS = 2 * ROW_NUMBERS
const POSITION = 4
const COUNTS = 5
/**
 * The number of low bits of the word `COUNTS` that hold a range's message count. They are enough, because a range never
 * has more messages than one frame.
 */
const COUNT_BITS = 16
const COUNT_MASK = 2 ** COUNT_BITS - 1

const NO_NUMBERS = new Float64Array(0)
const NO_WORDS = new Uint32Array(0)

export class MessageHeap {
  #numbers = NO_NUMBERS
  /** A view of the memory of `#numbers` as 32-bit words, for the position, attempts and count of each row. */
  #words = NO_WORDS
  /**
   * The columns for data that most messages lack, such as a priority, a TTL or an explicit order key. They are
   * allocated when the first message needs them.
   */
  #optional: OptionalColumns | undefined
  /**
   * The keys, handler errors and times of the messages. They are stored in arrays, which saves one metadata object per
   * message. Undefined while the heap is small.
   */
  #metadata: MetadataColumns | undefined
  /** True while the heap's arrays may be shared with a snapshot. They are copied before they change. */
  #isShared = false
  #rowCount = 0
  #length = 0
  /** The summary of the heap's log indexes, for searches. Undefined while the heap is small, and in a snapshot. */
  #summary: EntrySummary | undefined

  /** The number of messages in all rows. */
  get length(): number {
    return this.#length
  }

  get rowCount(): number {
    return this.#rowCount
  }

  /** A small heap is kept for reuse when it is empty. */
  get isSmall(): boolean {
    return this.#numbers.length <= ROW_NUMBERS * ROWS_MIN
  }

  /** Returns the due time of the messages in this row of the heap. Row 0 has the messages that are due first. */
  dueAt(row: number): number {
    return this.#numbers[ROW_NUMBERS * row]!
  }

  rangeAt(row: number, most = COUNT_MASK): MessageRange {
    const optional = this.#optional
    const orderIndex = optional === undefined ? 0 : optional.indexAt(row)
    const counts = this.#words[ROW_WORDS * row + COUNTS]!
    const stored = optional?.metadataAt(row)
    return {
      index: this.#numbers[ROW_NUMBERS * row + INDEX]!,
      position: this.#words[ROW_WORDS * row + POSITION]!,
      count: Math.min(counts & COUNT_MASK, most),
      attempts: counts >>> COUNT_BITS,
      orderIndex,
      orderNumber: orderIndex === 0 ? 0 : optional!.numberAt(row),
      metadata: this.#metadata === undefined ? stored : this.#metadata.metadataAt(row, stored),
    }
  }

  comesBefore(row: number, dueMs: number, range: MessageRange): boolean {
    const later = this.dueAt(row) - dueMs
    return (later || this.#orderIndexAt(row) - enqueuedAt(range) || this.#numberAt(row) - numberOf(range)) < 0
  }

  push(dueMs: number, range: MessageRange): void {
    let row = this.#rowCount
    // Write the new range to a spare row after the end of the heap. It stays there until the loop has found its
    // position.
    const spare = row + 1
    this.#own(spare + 1)
    this.#rowCount++
    this.#length += range.count
    this.#write(spare, dueMs, range, 0)
    while (row > 0) {
      const parent = Math.floor((row - 1) / ARITY)
      if (!this.#isAfter(parent, spare)) break
      this.#move(parent, row)
      row = parent
    }
    this.#move(spare, row)
    if (this.#summary !== undefined) this.#summary.add(range.index, range.orderIndex)
    else if (this.#rowCount >= SUMMARIZED_ROWS_MIN) this.#summarize()
  }

  #summarize(): void {
    this.#summary = new EntrySummary(SUMMARY_ROWS)
    for (let row = 0; row < this.#rowCount; row++) {
      this.#summary.add(this.#numbers[ROW_NUMBERS * row + INDEX]!, this.#optional?.indexAt(row) ?? 0)
    }
  }

  search(search: EntrySearch, visit: RangeVisitor): void {
    if (this.#summary?.mayMatch(search) === false) return
    for (let row = 0; row < this.#rowCount; row++) {
      const index = this.#numbers[ROW_NUMBERS * row + INDEX]!
      if (!isWanted(search, index, this.#optional?.indexAt(row) ?? 0)) continue
      const count = this.#words[ROW_WORDS * row + COUNTS]! & COUNT_MASK
      if (hasWantedPosition(search, this.#words[ROW_WORDS * row + POSITION]!, count))
        visit(this.rangeAt(row), this.dueAt(row))
    }
  }

  /** Removes and returns up to `most` messages of the range that is due first. The heap must not be empty. */
  take(most = COUNT_MASK): MessageRange {
    this.#own(this.#rowCount)
    const first = this.rangeAt(0, most)
    this.#length -= first.count
    // If only a part of the first range is taken, the rest stays at the top of the heap without sifting, since no other
    // message sorts between the messages of one range.
    if (most < (this.#words[COUNTS]! & COUNT_MASK)) this.#write(0, this.dueAt(0), this.rangeAt(0), most)
    else this.#removeFirstRow()
    return first
  }

  /** Returns the row of the heap whose range contains the message `wanted`, or -1. Scans all rows. */
  rowOf(wanted: MessageRange): number {
    for (let row = 0; row < this.#rowCount; row++) {
      if (this.#numbers[ROW_NUMBERS * row + INDEX] !== wanted.index) continue
      const from = wanted.position - this.#words[ROW_WORDS * row + POSITION]!
      const isNear = from >= 0 && from < (this.#words[ROW_WORDS * row + COUNTS]! & COUNT_MASK)
      if (isNear && messageIn(this.rangeAt(row), wanted) !== undefined) return row
    }
    return -1
  }

  removeRow(row: number): void {
    this.#own(this.#rowCount)
    this.#length -= this.#words[ROW_WORDS * row + COUNTS]! & COUNT_MASK
    // Move each ancestor of the row down one level, which overwrites the row. The root is then vacant, so remove it.
    for (let below = row; below > 0; below = Math.floor((below - 1) / ARITY)) {
      this.#move(Math.floor((below - 1) / ARITY), below)
    }
    this.#removeFirstRow()
  }

  /** Removes the `rows` ranges of messages that are due first, and returns them as a new heap. */
  splitOff(rows: number): MessageHeap {
    const front = new MessageHeap()
    front.#own(rows + 1)
    while (front.#rowCount < rows) front.push(this.dueAt(0), this.take())
    if (this.#summary !== undefined) this.#summarize()
    return front
  }

  /** Returns a copy-on-write snapshot of the heap. Taking messages out of it does not affect this heap. */
  snapshot(): MessageHeap {
    const copy = new MessageHeap()
    copy.#numbers = this.#numbers
    copy.#words = this.#words
    copy.#optional = this.#optional
    copy.#metadata = this.#metadata
    copy.#rowCount = this.#rowCount
    copy.#length = this.#length
    copy.#isShared = true
    this.#isShared = true
    return copy
  }

  #removeFirstRow(): void {
    const last = --this.#rowCount
    let row = 0
    for (let below = 1; below < last; below = ARITY * row + 1) {
      const end = Math.min(below + ARITY, last)
      let child = below
      for (let other = below + 1; other < end; other++) if (this.#isAfter(child, other)) child = other
      if (this.#isAfter(child, last)) break
      this.#move(child, row)
      row = child
    }
    if (row !== last) this.#move(last, row)
  }

  /** Whether the messages in `row` come after those in `other`. No two messages of a heap have the same order key. */
  #isAfter(row: number, other: number): boolean {
    const later = this.dueAt(row) - this.dueAt(other)
    if (later !== 0) return later > 0
    const difference = this.#orderIndexAt(row) - this.#orderIndexAt(other)
    if (difference !== 0) return difference > 0
    if (this.#optional !== undefined) return this.#numberAt(row) > this.#numberAt(other)
    // No message has an explicit order key, so messages from the same log entry sort by their positions in it.
    return this.#words[ROW_WORDS * row + POSITION]! > this.#words[ROW_WORDS * other + POSITION]!
  }

  /** Returns the first part of the row's order key: the index of the log entry that enqueued its messages. */
  #orderIndexAt(row: number): number {
    return this.#optional?.indexAt(row) || this.#numbers[ROW_NUMBERS * row + INDEX]!
  }

  /** Returns the second part of the row's order key, which orders the messages that one log entry enqueued. */
  #numberAt(row: number): number {
    const optional = this.#optional
    if (optional !== undefined && optional.indexAt(row) !== 0) return optional.numberAt(row)
    return publishedNumber(this.#words[ROW_WORDS * row + POSITION]!)
  }

  /** Stores the range with its due time in this row of the heap, leaving out its first `i` messages. */
  #write(row: number, dueMs: number, range: MessageRange, i: number): void {
    this.#numbers[ROW_NUMBERS * row] = dueMs
    this.#numbers[ROW_NUMBERS * row + INDEX] = range.index
    this.#words[ROW_WORDS * row + POSITION] = range.position + i
    this.#words[ROW_WORDS * row + COUNTS] = (range.attempts << COUNT_BITS) | (range.count - i)
    if (needsOptionalColumns(range)) this.#optional ??= new OptionalColumns(this.#numbers.length / ROW_NUMBERS)
    if (!this.isSmall && suitsColumns(range.metadata))
      this.#metadata ??= new MetadataColumns(this.#numbers.length / ROW_NUMBERS)
    const stored = this.#metadata?.share(row, range.metadata) ?? range.metadata
    this.#optional?.set(row, stored === range.metadata ? range : withMetadata(range, stored), i)
  }

  #move(from: number, to: number): void {
    const numbers = this.#numbers
    const words = this.#words
    numbers[ROW_NUMBERS * to] = numbers[ROW_NUMBERS * from]!
    numbers[ROW_NUMBERS * to + INDEX] = numbers[ROW_NUMBERS * from + INDEX]!
    words[ROW_WORDS * to + POSITION] = words[ROW_WORDS * from + POSITION]!
    words[ROW_WORDS * to + COUNTS] = words[ROW_WORDS * from + COUNTS]!
    this.#optional?.move(from, to)
    this.#metadata?.move(from, to)
  }

  /** Call it before a write: copies the arrays if a snapshot shares them, or if their capacity is below `rowsMin`. */
  #own(rowsMin: number): void {
    if (!this.#isShared && ROW_NUMBERS * rowsMin <= this.#numbers.length) return
    let rows = ROWS_MIN
    while (rows < rowsMin) rows *= 2
    const previous = this.#words.subarray(0, ROW_WORDS * this.#rowCount)
    this.#numbers = new Float64Array(ROW_NUMBERS * rows)
    this.#words = new Uint32Array(this.#numbers.buffer)
    this.#words.set(previous)
    this.#optional = this.#optional?.resized(rows, this.#rowCount)
    this.#metadata = this.#metadata?.resized(rows, this.#rowCount)
    this.#isShared = false
  }
}
