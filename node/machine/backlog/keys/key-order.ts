/**
 * A sorted set of key queues, such as the round robin of the keys that have a deliverable message.
 *
 * An added key usually sorts last. Such keys are in a linked list, with insertion and removal in constant time. Keys
 * that are added out of order are in a heap.
 */
import { Heap } from '../../base/heap.ts'
import { type KeyQueue, positionsIn } from './key-table.ts'
import type { PagedTable } from './paged-table.ts'

/**
 * Special values of a key's link to the previous key: the key is not in the set, is first in the linked list, or is in
 * the heap.
 */
const [ABSENT, FIRST_IN_LIST, IN_HEAP] = [0, -1, -2]

export class KeyOrder {
  readonly #rows: PagedTable<string>
  /**
   * The columns of the key table that link each key to the previous and the next key. If a key is in the heap instead
   * of the linked list, the column `#after` holds its heap index.
   */
  readonly #before: number
  readonly #after: number
  readonly #isBefore: (a: KeyQueue, b: KeyQueue) => boolean
  readonly #heap: Heap<KeyQueue>
  /** The first and the last key queue of the linked list, or 0 if it is empty. */
  #first = 0
  #last = 0

  /** The set stores its linked list in the key table `rows`, in the columns `column` and `column + 1`. */
  constructor(rows: PagedTable<string>, column: number, isBefore: (a: KeyQueue, b: KeyQueue) => boolean) {
    this.#rows = rows
    this.#before = column
    this.#after = column + 1
    this.#isBefore = isBefore
    this.#heap = new Heap(positionsIn(rows, this.#after), isBefore)
  }

  get first(): KeyQueue | undefined {
    const { first } = this.#heap
    return this.#first !== 0 && (first === undefined || this.#isBefore(this.#first, first)) ? this.#first : first
  }

  /** Remove a key queue from this set before changing a field that determines its order. */
  put(keyQueue: KeyQueue): void {
    const rows = this.#rows
    const last = this.#last
    if (rows.number(keyQueue, this.#before) !== ABSENT) return
    if (last !== 0 && !this.#isBefore(last, keyQueue)) {
      rows.setNumber(keyQueue, this.#before, IN_HEAP)
      return this.#heap.put(keyQueue)
    }
    rows.setNumber(keyQueue, this.#before, last === 0 ? FIRST_IN_LIST : last)
    if (last === 0) this.#first = keyQueue
    else rows.setNumber(last, this.#after, keyQueue)
    this.#last = keyQueue
  }

  remove(keyQueue: KeyQueue): void {
    const rows = this.#rows
    const before = rows.number(keyQueue, this.#before) | 0
    if (before === ABSENT) return
    rows.setNumber(keyQueue, this.#before, ABSENT)
    if (before === IN_HEAP) return this.#heap.remove(keyQueue)
    const after = rows.number(keyQueue, this.#after) | 0
    rows.setNumber(keyQueue, this.#after, 0)
    if (before === FIRST_IN_LIST) this.#first = after
    else rows.setNumber(before, this.#after, after)
    if (after === 0) this.#last = Math.max(0, before)
    else rows.setNumber(after, this.#before, before)
  }

  set(keyQueue: KeyQueue, isMember: boolean): void {
    if (isMember) this.put(keyQueue)
    else this.remove(keyQueue)
  }
}
