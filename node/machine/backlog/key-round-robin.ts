/**
 * The keys that have a deliverable message, in round-robin order. Higher priorities come first.
 *
 * An added key usually has the latest turn. Such keys are in a linked list, with insertion and removal in constant
 * time. Keys that are added out of order are in a heap.
 */
import { Heap } from '../base/heap.ts'
import type { KeyQueue } from './key-queue.ts'
import { byOrder } from './order-key.ts'

/**
 * Orders keys by priority, then by turn. Two keys have the same turn only if both have turn 0; then the key with the
 * older message comes first.
 */
export function isBefore(a: KeyQueue, b: KeyQueue): boolean {
  return (b.priority - a.priority || a.turn - b.turn || byOrder(a.head, b.head)) < 0
}

export class KeyRoundRobin {
  /** The ends of the doubly linked list of the keys that were added in round-robin order. */
  #first: KeyQueue | undefined
  #last: KeyQueue | undefined
  readonly #heap = new Heap<KeyQueue>(
    {
      of: ({ turnSlot }) => turnSlot,
      set(keyQueue, slot) {
        keyQueue.turnSlot = slot
      },
    },
    isBefore,
  )

  /** The key that is served next. */
  get first(): KeyQueue | undefined {
    const { first } = this.#heap
    const next = this.#first
    return first === undefined || (next !== undefined && isBefore(next, first)) ? next : first
  }

  /**
   * Adds the key to the round robin unless it is in it. Remove a key before its priority, turn or first message
   * changes.
   */
  put(keyQueue: KeyQueue): void {
    if (keyQueue.isInList || keyQueue.turnSlot >= 0) return
    const last = this.#last
    if (last !== undefined && !isBefore(last, keyQueue)) return this.#heap.put(keyQueue)
    keyQueue.isInList = true
    keyQueue.before = last
    if (last === undefined) this.#first = keyQueue
    else last.after = keyQueue
    this.#last = keyQueue
  }

  remove(keyQueue: KeyQueue): void {
    if (keyQueue.turnSlot >= 0) this.#heap.remove(keyQueue)
    if (!keyQueue.isInList) return
    const { before, after } = keyQueue
    if (before === undefined) this.#first = after
    else before.after = after
    if (after === undefined) this.#last = before
    else after.before = before
    keyQueue.isInList = false
    keyQueue.before = undefined
    keyQueue.after = undefined
  }
}
