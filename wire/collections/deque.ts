/** A FIFO queue on an array. `shift` only advances an index, and the consumed front is dropped from time to time. */

const COMPACT_AT = 1024

export class Deque<T> {
  #items: (T | undefined)[] = []
  #head = 0

  get size(): number {
    return this.#items.length - this.#head
  }

  get first(): T | undefined {
    return this.#items[this.#head]
  }

  get last(): T | undefined {
    return this.size > 0 ? this.#items.at(-1) : undefined
  }

  pop(): T | undefined {
    return this.size > 0 ? this.#items.pop() : undefined
  }

  push(item: T): void {
    this.#items.push(item)
  }

  /**
   * Inserts the item into a partially ordered queue, searching from the back. `isLater` says whether a queued item must
   * come after the new one (true), must come before it (false), or may be on either side (undefined).
   */
  insert(item: T, isLater: (other: T) => boolean | undefined): void {
    let at = this.#items.length
    for (let i = at - 1; i >= this.#head; i--) {
      const later = isLater(this.#items[i]!)
      if (later === false) break
      if (later) at = i
    }
    if (at === this.#items.length) this.#items.push(item)
    else this.#items.splice(at, 0, item)
  }

  shift(): T | undefined {
    if (this.#head === this.#items.length) return undefined
    const item = this.#items[this.#head]
    this.#items[this.#head++] = undefined
    if (this.#head === this.#items.length) {
      this.#items = []
      this.#head = 0
    } else if (this.#head >= COMPACT_AT && this.#head * 2 > this.#items.length) {
      this.#items = this.#items.slice(this.#head)
      this.#head = 0
    }
    return item
  }

  retain(isKept: (item: T) => boolean): void {
    this.#items = [...this].filter(isKept)
    this.#head = 0
  }

  clear(): void {
    this.#items = []
    this.#head = 0
  }

  *[Symbol.iterator](): IterableIterator<T> {
    for (let i = this.#head; i < this.#items.length; i++) yield this.#items[i]!
  }
}
