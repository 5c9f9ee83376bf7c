/**
 * The keys that have a deliverable message, in round-robin order. Higher priorities come first.
 *
 * An added key usually has the latest turn. Such keys are in a linked list, with insertion and removal in constant
 * time. Keys that are added out of order are in a heap.
 */
import { Heap } from '../base/heap.ts'
import type { KeyQueue } from './key-queue.ts'
import { byOrder } from './order-key.ts'

/** Two keys have the same turn only if both have turn 0. */
export function isBefore(a: KeyQueue, b: KeyQueue): boolean {
  return (b.priority - a.priority || a.turn - b.turn || byOrder(a.head, b.head)) < 0
}

export class KeyRoundRobin {
  /** The ends of the doubly linked list. */
  #first: KeyQueue | undefined
  #last: KeyQueue | undefined
  readonly #heap = new Heap<KeyQueue>(
    {
      of: ({ turnSlot }) => turnSlot,
      set(group, slot) {
        group.turnSlot = slot
      },
    },
    isBefore,
  )

  /** The key that comes next. */
  get first(): KeyQueue | undefined {
    const { first } = this.#heap
    const next = this.#first
    return first === undefined || (next !== undefined && isBefore(next, first)) ? next : first
  }

  /** Adds the key unless it is present. A key must be removed before its sort order changes. */
  put(group: KeyQueue): void {
    if (group.isInList || group.turnSlot >= 0) return
    const last = this.#last
    if (last !== undefined && !isBefore(last, group)) return this.#heap.put(group)
    group.isInList = true
    group.before = last
    if (last === undefined) this.#first = group
    else last.after = group
    this.#last = group
  }

  remove(group: KeyQueue): void {
    if (group.turnSlot >= 0) this.#heap.remove(group)
    if (!group.isInList) return
    const { before, after } = group
    if (before === undefined) this.#first = after
    else before.after = after
    if (after === undefined) this.#last = before
    else after.before = before
    group.isInList = false
    group.before = undefined
    group.after = undefined
  }
}
