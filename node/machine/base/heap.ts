/** An indexed binary heap: it tracks the position of each item, so an item can be moved or removed without a search. */

/** Reads and writes the heap position of an item. The position is -1 while the item is not in the heap. */
export interface Places<T> {
  of(item: T): number
  set(item: T, place: number): void
}

/** An item that stores its own positions in several heaps. */
export interface Slots {
  readonly slots: number[]
}

/** Returns the accessor for entry `which` of the items' `slots`. */
export function slotsAt<T extends Slots>(which: number): Places<T> {
  return {
    of: (item) => item.slots[which]!,
    set(item, place) {
      item.slots[which] = place
    },
  }
}

export class Heap<T> {
  readonly #items: T[] = []
  readonly #places: Places<T>
  /** No two items may be equal in this order. */
  readonly #isBefore: (a: T, b: T) => boolean

  constructor(places: Places<T>, isBefore: (a: T, b: T) => boolean) {
    this.#places = places
    this.#isBefore = isBefore
  }

  get size(): number {
    return this.#items.length
  }

  get first(): T | undefined {
    return this.#items[0]
  }

  /** Adds the item, or repositions it if its sort key has changed. */
  put(item: T): void {
    let place = this.#places.of(item)
    if (place < 0) {
      place = this.#items.length
      this.#place(item, place)
    }
    this.#settle(item, place)
  }

  remove(item: T): void {
    const place = this.#places.of(item)
    if (place < 0) return
    const last = this.#items.pop()!
    this.#places.set(item, -1)
    if (last === item) return
    this.#place(last, place)
    this.#settle(last, place)
  }

  /** Restores the heap order for the item at position `from`. */
  #settle(item: T, from: number): void {
    const place = this.#emptyAbove(item, from)
    const to = place === from ? this.#emptyBelow(item, from) : place
    if (to !== from) this.#place(item, to)
  }

  /** Moves the ancestors of `from` that sort after the item down. Returns the position that becomes free. */
  #emptyAbove(item: T, from: number): number {
    let place = from
    while (place > 0) {
      const above = (place - 1) >> 1
      const parent = this.#items[above]!
      if (!this.#isBefore(item, parent)) break
      this.#place(parent, place)
      place = above
    }
    return place
  }

  /** Moves the descendants of `from` that sort before the item up. Returns the position that becomes free. */
  #emptyBelow(item: T, from: number): number {
    const items = this.#items
    let place = from
    for (;;) {
      let below = 2 * place + 1
      if (below >= items.length) return place
      let child = items[below]!
      if (below + 1 < items.length) {
        const right = items[below + 1]!
        if (this.#isBefore(right, child)) {
          child = right
          below++
        }
      }
      if (!this.#isBefore(child, item)) return place
      this.#place(child, place)
      place = below
    }
  }

  #place(item: T, place: number): void {
    this.#items[place] = item
    this.#places.set(item, place)
  }
}
