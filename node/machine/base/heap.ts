/** A binary heap that knows the place of each item, so that an item can be moved or removed without a search. */

/** Where the heap notes the place of an item: -1 while the item is not there. */
export interface Places<T> {
  of(item: T): number
  set(item: T, place: number): void
}

/** Notes places in the items themselves, each of which may be in several heaps. */
export interface Slots {
  readonly slots: number[]
}

/** The places for heap number `which` of the items. */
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

  get first(): T | undefined {
    return this.#items[0]
  }

  /** Adds the item, or moves it to its place if its order has changed. */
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

  /** Moves the item from its place to where it belongs. */
  #settle(item: T, from: number): void {
    const place = this.#emptyAbove(item, from)
    const to = place === from ? this.#emptyBelow(item, from) : place
    if (to !== from) this.#place(item, to)
  }

  /** Moves those above `from` down that come behind the item. Returns the place that is free for the item then. */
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

  /** Moves those below `from` up that come before the item. Returns the place that is free for the item then. */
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
