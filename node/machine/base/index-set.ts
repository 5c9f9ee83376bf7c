/**
 * A set of log indexes: the entries that messages still refer to, whose bodies must be kept. The set consists of pages
 * of bits. In a dense range an entry costs one bit. An index far from all others costs a whole page.
 *
 * A set is built once, from one state, so it supports no removal.
 */
const PAGE_BITS = 2 ** 15
const PAGE_WORDS = PAGE_BITS / 32

export class IndexSet {
  readonly #pages = new Map<number, Uint32Array>()
  #size = 0
  /** The page of the bitmap that was written last. It saves a lookup, as the next index is mostly on the same page. */
  #page: Uint32Array | undefined
  #pageNumber = -1

  get size(): number {
    return this.#size
  }

  has(index: number): boolean {
    const number = Math.floor(index / PAGE_BITS)
    const bit = index - number * PAGE_BITS
    const page = number === this.#pageNumber ? this.#page : this.#pages.get(number)
    const word = page?.[bit >> 5] ?? 0
    return (word & (1 << (bit & 31))) !== 0
  }

  /** The index must be a non-negative integer. */
  add(index: number): void {
    const number = Math.floor(index / PAGE_BITS)
    const bit = index - number * PAGE_BITS
    const page = this.#pageOf(number)
    const mask = 1 << (bit & 31)
    const word = page[bit >> 5]!
    if ((word & mask) !== 0) return
    page[bit >> 5] = word | mask
    this.#size++
  }

  /** Iterates over the log indexes in the set, in ascending order. */
  *[Symbol.iterator](): IterableIterator<number> {
    for (const number of [...this.#pages.keys()].sort((a, b) => a - b)) {
      const page = this.#pages.get(number)!
      for (let at = 0; at < PAGE_WORDS; at++) {
        for (let word = page[at]!; word !== 0; word &= word - 1) {
          yield number * PAGE_BITS + at * 32 + (31 - Math.clz32(word & -word))
        }
      }
    }
  }

  #pageOf(number: number): Uint32Array {
    if (number === this.#pageNumber && this.#page !== undefined) return this.#page
    let page = this.#pages.get(number)
    if (page === undefined) {
      page = new Uint32Array(PAGE_WORDS)
      this.#pages.set(number, page)
    }
    this.#page = page
    this.#pageNumber = number
    return page
  }
}
