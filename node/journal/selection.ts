/**
 * Chooses the messages of an answer when more match than it can hold. Anybody can publish with any correlation id, so
 * the places are shared evenly among the users, and those of a user among its clients' names. Each keeps its newest.
 */
import type { ClientRow } from './format.ts'

type Names<Item> = Map<string, Item[]>

export class Selection<Item> {
  /** Whether an item was refused or displaced. */
  isTruncated = false
  readonly #most: number
  readonly #users = new Map<string, { size: number; readonly names: Names<Item> }>()
  #size = 0

  constructor(most: number) {
    this.#most = most
  }

  get items(): Item[] {
    return [...this.#users.values()].flatMap(({ names }) => [...names.values()].flat())
  }

  /** Offer the newest item first. Returns false if it is refused, as the publisher's older items will be. */
  offer([, name, user]: ClientRow, item: () => Item): boolean {
    const own = this.#users.get(user) ?? { size: 0, names: new Map() as Names<Item> }
    if (this.#size >= this.#most) {
      this.isTruncated = true
      const largest = largestOf(this.#users.values(), ({ size }) => size)
      const giver = largest !== undefined && largest.size > own.size + 1 ? largest : own
      const items = largestOf(giver.names.values(), ({ length }) => length)
      if (items === undefined || (giver === own && items.length <= (own.names.get(name)?.length ?? 0) + 1)) return false
      items.pop()
      giver.size--
      this.#size--
    }
    this.#users.set(user, own)
    own.names.getOrInsert(name, []).push(item())
    own.size++
    this.#size++
    return true
  }
}

/** Of equal ones it returns the last, which was offered last and so has the oldest items. */
function largestOf<T>(all: Iterable<T>, sizeOf: (each: T) => number): T | undefined {
  let largest: T | undefined
  for (const each of all) if (largest === undefined || sizeOf(each) >= sizeOf(largest)) largest = each
  return largest
}
