/** An indexed binary heap: it tracks the position of each item, so an item can be moved or removed without a search. */

/** Reads and writes the heap position of an item. The position is -1 while the item is not in the heap. */
export interface Positions<T> {
  of(item: T): number
  set(item: T, position: number): void
}

/** An item that stores its own positions in several heaps. */
export interface Slots {
  readonly slots: number[]
}

export function slotsAt<T extends Slots>(which: number): Positions<T> {
  return {
    of: (item) => item.slots[which]!,
    set(item, position) {
      item.slots[which] = position
    },
  }
}

export class Heap<T> {
  readonly #items: T[] = []
  readonly #positions: Positions<T>
  /** Whether `a` leaves the heap before `b`. The order must be strict: no two items may be equal in it. */
  readonly #isBefore: (a: T, b: T) => boolean

  constructor(positions: Positions<T>, isBefore: (a: T, b: T) => boolean) {
    this.#positions = positions
    this.#isBefore = isBefore
  }

  get size(): number {
    return this.#items.length
  }

  get first(): T | undefined {
    return this.#items[0]
  }

  /** Returns the items in an order in which `put` builds the same heap again. */
  toArray(): T[] {
    return this.#items.slice()
  }

  /** Adds the item, or repositions it if its sort key has changed. */
  put(item: T): void {
    let position = this.#positions.of(item)
    if (position < 0) {
      position = this.#items.length
      this.#write(item, position)
    }
    this.#sift(item, position)
  }

  remove(item: T): void {
    const position = this.#positions.of(item)
    if (position < 0) return
    const last = this.#items.pop()!
    this.#positions.set(item, -1)
    if (last === item) return
    this.#write(last, position)
    this.#sift(last, position)
  }

  #sift(item: T, from: number): void {
    const position = this.#siftUp(item, from)
    const to = position === from ? this.#siftDown(item, from) : position
    if (to !== from) this.#write(item, to)
  }

  /** Finds the item's position at or above `from`, and makes room there. */
  #siftUp(item: T, from: number): number {
    let position = from
    while (position > 0) {
      const above = (position - 1) >> 1
      const parent = this.#items[above]!
      if (!this.#isBefore(item, parent)) break
      this.#write(parent, position)
      position = above
    }
    return position
  }

  /** Finds the item's position at or below `from`, and makes room there. */
  #siftDown(item: T, from: number): number {
    const items = this.#items
    let position = from
    for (;;) {
      let below = 2 * position + 1
      if (below >= items.length) return position
      let child = items[below]!
      if (below + 1 < items.length) {
        const right = items[below + 1]!
        if (this.#isBefore(right, child)) {
          child = right
          below++
        }
      }
      if (!this.#isBefore(child, item)) return position
      this.#write(child, position)
      position = below
    }
  }

  #write(item: T, position: number): void {
    this.#items[position] = item
    this.#positions.set(item, position)
  }
}
