/**
 * Delayed or requeued messages, ordered by due time and then by order key. Requeued messages have a due time of 0, so
 * they are in their original order (trap 41). For delayed messages the due time is the end of their delay.
 *
 * The list is a row of small heaps. In one heap of millions, each level would cause a cache miss. A small heap fits
 * into the processor's cache, so a message costs the same in a long list as in a short one. A checkpoint reads one heap
 * after the other, and has nothing more to sort.
 *
 * Invariants:
 *
 * 1. All messages of a heap come before all messages of the next heap.
 * 2. A heap is empty only if it is the only one.
 */
import { partitionPoint } from '../base/binary-search.ts'
import type { EntrySearch, RangeVisitor } from './entry-search.ts'
import { MessageHeap } from './message-heap.ts'
import { afterFirst, type MessageRange, partOf } from './order-key.ts'
import { type Found, messageIn, rangesAround } from './single-message.ts'

/**
 * The most ranges in one of the small heaps that make up the list. With the heap's spare row this is a power of two,
 * and the columns take 24 KiB.
 */
const HEAP_ROWS_MAX = 1023
/** Taking the last message scans the last min-heap, so that heap is first split down to this size. */
const SCANNED_ROWS_MAX = 16

export class SortedMessages {
  readonly #heapRowsMax: number
  #heaps: MessageHeap[] = []
  /**
   * When the first message of each heap is due, cached for the binary search that picks a message's heap. The first
   * heap is left out, so that dequeuing needs no update here.
   */
  #beginnings: number[] = []
  #length = 0

  constructor(heapRowsMax = HEAP_ROWS_MAX) {
    this.#heapRowsMax = heapRowsMax
  }

  get length(): number {
    return this.#length
  }

  /** The time at which the first message is due. The list must not be empty. */
  get dueMs(): number {
    return this.#heaps[0]!.dueAt(0)
  }

  /** The message that is due first, as a range with a count of 1. Undefined if the list is empty. */
  get first(): MessageRange | undefined {
    return this.#length === 0 ? undefined : this.#heaps[0]!.rangeAt(0, 1)
  }

  push(dueMs: number, range: MessageRange): void {
    this.#length += range.count
    if (this.#heaps.length === 0) this.#heaps.push(new MessageHeap())
    const slot = this.#indexOf(dueMs, range)
    const heap = this.#heaps[slot]!
    const target = heap.rowCount < this.#heapRowsMax ? heap : this.#ensureCapacity(slot, dueMs, range)
    target.push(dueMs, range)
  }

  /**
   * Takes up to `most` messages from the list's first range. The list must not be empty.
   *
   * The state must not depend on how many messages one call returns, because restoring a checkpoint may split the same
   * messages into different ranges.
   */
  take(most = 1): MessageRange {
    const heap = this.#heaps[0]!
    const range = heap.take(most)
    this.#length -= range.count
    if (heap.rowCount === 0 && (this.#length > 0 || !heap.isSmall)) {
      this.#heaps.shift()
      this.#beginnings.shift()
    }
    return range
  }

  get last(): MessageRange | undefined {
    return this.#length === 0 ? undefined : this.#findLast().message
  }

  /** Takes the last message. The list must not be empty. */
  takeLast(): MessageRange {
    const { row, message } = this.#findLast()
    this.#remove(this.#heaps.length - 1, row, message)
    return message
  }

  #findLast(): { readonly row: number; readonly message: MessageRange } {
    const heap = this.#heaps.at(-1)!
    while (heap.rowCount > SCANNED_ROWS_MAX) {
      this.#heaps.splice(-1, 0, heap.splitOff(heap.rowCount >> 1))
      this.#beginnings.push(heap.dueAt(0))
    }
    let last = 0
    for (let row = 1; row < heap.rowCount; row++)
      if (heap.comesBefore(last, heap.dueAt(row), heap.rangeAt(row))) last = row
    const range = heap.rangeAt(last)
    return { row: last, message: partOf(range, range.count - 1, 1) }
  }

  /** Finds a message in the list, provided that it is due at `dueMs`. Without `dueMs`, the whole list is scanned. */
  find(wanted: MessageRange, dueMs: number | undefined): Found | undefined {
    const first = dueMs === undefined ? 0 : this.#indexOf(dueMs, wanted)
    // `first` is the last heap that begins before the message. The message may also begin the next heap, so search
    // both.
    const end = dueMs === undefined ? this.#heaps.length : Math.min(first + 2, this.#heaps.length)
    for (let slot = first; slot < end; slot++) {
      const heap = this.#heaps[slot]!
      const row = heap.rowOf(wanted)
      if (row < 0 || (dueMs !== undefined && heap.dueAt(row) !== dueMs)) continue
      const range = messageIn(heap.rangeAt(row), wanted)!
      return { range, remove: () => this.#remove(slot, row, range) }
    }
    return undefined
  }

  #remove(slot: number, row: number, message: MessageRange): void {
    const heap = this.#heaps[slot]!
    const [dueMs, range] = [heap.dueAt(row), heap.rangeAt(row)]
    heap.removeRow(row)
    this.#length -= range.count
    if (heap.rowCount === 0) {
      this.#heaps.splice(slot, 1)
      this.#beginnings.splice(Math.max(0, slot - 1), 1)
    } else if (slot > 0) this.#beginnings[slot - 1] = heap.dueAt(0)
    for (const rest of rangesAround(range, message)) this.push(dueMs, rest)
  }

  /**
   * Returns the list's heaps in order, without the leading ones in which `isPassed` is true for all ranges. The list
   * must not change while the caller reads the heaps, so call it only on a snapshot.
   */
  heapsFrom(isPassed: (range: MessageRange, dueMs: number) => boolean): readonly MessageHeap[] {
    const heaps = this.#heaps
    const passed = partitionPoint(heaps.length, (i) => isPassed(heaps[i]!.rangeAt(0), heaps[i]!.dueAt(0)))
    return heaps.slice(Math.max(0, passed - 1))
  }

  /**
   * Iterates in order over the ranges after the first `skipped` messages. Whole heaps are skipped without reading their
   * rows. The list must not change meanwhile.
   */
  *after(skipped: number): Generator<MessageRange> {
    let left = skipped
    for (const heap of this.#heaps) {
      for (let copy = left < heap.length ? heap.snapshot() : undefined, passed = 0; copy?.length;) {
        const range = copy.take()
        if (passed + range.count > left) yield afterFirst(range, Math.max(0, left - passed))
        passed += range.count
      }
      left = Math.max(0, left - heap.length)
    }
  }

  search(search: EntrySearch, visit: RangeVisitor): void {
    for (const heap of this.#heaps) heap.search(search, visit)
  }

  clear(): void {
    this.#heaps = []
    this.#beginnings = []
    this.#length = 0
  }

  /** Returns a copy-on-write snapshot of the list, or undefined if it is empty. */
  snapshot(): SortedMessages | undefined {
    if (this.#length === 0) return undefined
    const copy = new SortedMessages(this.#heapRowsMax)
    copy.#heaps = this.#heaps.map((heap) => heap.snapshot())
    copy.#beginnings = this.#beginnings.slice()
    copy.#length = this.#length
    return copy
  }

  /** Every message of `later` must sort after all messages of this list. */
  snapshotWith(later: SortedMessages): SortedMessages | undefined {
    const [copy, rest] = [this.snapshot(), later.snapshot()]
    if (copy === undefined || rest === undefined) return copy ?? rest
    copy.#heaps = copy.#heaps.concat(rest.#heaps)
    copy.#beginnings = copy.#beginnings.concat(rest.dueMs, rest.#beginnings)
    copy.#length += rest.#length
    return copy
  }

  /** Iterates over the ranges with their due times, in no particular order. The list must not change meanwhile. */
  *rows(): Generator<{ readonly range: MessageRange; readonly dueMs: number }> {
    for (const heap of this.#heaps) {
      for (let row = 0; row < heap.rowCount; row++) yield { range: heap.rangeAt(row), dueMs: heap.dueAt(row) }
    }
  }

  /** Returns the index of the last heap that begins before the range, or 0 if none does. */
  #indexOf(dueMs: number, range: MessageRange): number {
    const beginnings = this.#beginnings
    let low = 0
    let high = beginnings.length
    while (low < high) {
      const middle = (low + high) >> 1
      const beginningMs = beginnings[middle]!
      const isBefore =
        beginningMs === dueMs ? this.#heaps[middle + 1]!.comesBefore(0, dueMs, range) : beginningMs < dueMs
      if (isBefore) low = middle + 1
      else high = middle
    }
    return low
  }

  /** Splits the full heap at this index, or appends a new heap. Returns the heap that the range belongs in. */
  #ensureCapacity(slot: number, dueMs: number, range: MessageRange): MessageHeap {
    const full = this.#heaps[slot]!
    // Messages mostly arrive in sorted order. In that case, leave the last heap full and begin a new one.
    if (slot === this.#heaps.length - 1 && endsBefore(full, dueMs, range)) {
      const last = new MessageHeap()
      this.#heaps.push(last)
      this.#beginnings.push(dueMs)
      return last
    }
    const front = full.splitOff(Math.floor(this.#heapRowsMax / 2))
    this.#heaps.splice(slot, 0, front)
    this.#beginnings.splice(slot, 0, full.dueAt(0))
    return full.comesBefore(0, dueMs, range) ? full : front
  }
}

function endsBefore(heap: MessageHeap, dueMs: number, range: MessageRange): boolean {
  for (let row = heap.rowCount - 1; row >= 0; row--) if (!heap.comesBefore(row, dueMs, range)) return false
  return true
}
