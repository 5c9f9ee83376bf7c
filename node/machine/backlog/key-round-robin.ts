/**
 * The keys from which a consumer may get a message, in the order of their turns. Higher priorities come first.
 *
 * Mostly a key that joins has the last turn that was given. Such keys stand in a line, where joining and leaving take no
 * search. A heap has those that belong between others.
 */
import { Heap } from '../base/heap.ts'
import type { KeyGroup } from './key-group.ts'
import { byOrder } from './order-key.ts'

/** Two keys have the same turn only if both are to come first. */
function isBefore(a: KeyGroup, b: KeyGroup): boolean {
  return (b.priority - a.priority || a.turn - b.turn || byOrder(a.head, b.head)) < 0
}

export class KeyTurns {
  /** The ends of the line. Each key in it knows its neighbours. */
  #first: KeyGroup | undefined
  #last: KeyGroup | undefined
  readonly #heap = new Heap<KeyGroup>(
    {
      of: ({ turnPlace }) => turnPlace,
      set(group, place) {
        group.turnPlace = place
      },
    },
    isBefore,
  )

  /** The key that comes next. */
  get first(): KeyGroup | undefined {
    const { first } = this.#heap
    const next = this.#first
    return first === undefined || (next !== undefined && isBefore(next, first)) ? next : first
  }

  /** Adds the key. Without effect if it is there. Before its order changes it must be removed. */
  put(group: KeyGroup): void {
    if (group.isInLine || group.turnPlace >= 0) return
    const last = this.#last
    if (last !== undefined && !isBefore(last, group)) return this.#heap.put(group)
    group.isInLine = true
    group.before = last
    if (last === undefined) this.#first = group
    else last.after = group
    this.#last = group
  }

  remove(group: KeyGroup): void {
    if (group.turnPlace >= 0) this.#heap.remove(group)
    if (!group.isInLine) return
    const { before, after } = group
    if (before === undefined) this.#first = after
    else before.after = after
    if (after === undefined) this.#last = before
    else after.before = before
    group.isInLine = false
    group.before = undefined
    group.after = undefined
  }
}
