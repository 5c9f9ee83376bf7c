/**
 * Chooses one page of a sorted list without sorting the whole list. It keeps the rows up to the end of the page in a
 * heap, with the last of them on top.
 */
export class TopK<T> {
  readonly #heap: T[] = []
  readonly #offset: number
  readonly #size: number
  /** The sort order. It must be strict: no two rows may compare as equal. */
  readonly #isBefore: (a: T, b: T) => boolean
  #total = 0

  constructor(offset: number, limit: number, isBefore: (a: T, b: T) => boolean) {
    this.#offset = offset
    this.#size = offset + limit
    this.#isBefore = isBefore
  }

  /** The length of the whole list, over all pages. */
  get total(): number {
    return this.#total
  }

  offer(row: T): void {
    this.#total++
    if (this.#heap.length < this.#size) {
      this.#heap.push(row)
      this.#siftUp()
    } else if (this.#size > 0 && this.#isBefore(row, this.#heap[0]!)) {
      this.#heap[0] = row
      this.#siftDown()
    }
  }

  /** Returns the sorted rows from the position `from` to the end of the page. Can be called only once. */
  take(from = this.#offset): T[] {
    const page: T[] = []
    while (this.#heap.length > from) {
      page.push(this.#heap[0]!)
      const last = this.#heap.pop()!
      if (this.#heap.length === 0) break
      this.#heap[0] = last
      this.#siftDown()
    }
    return page.reverse()
  }

  #siftUp(): void {
    const heap = this.#heap
    for (let index = heap.length - 1; index > 0;) {
      const parent = (index - 1) >> 1
      if (!this.#isBefore(heap[parent]!, heap[index]!)) return
      this.#swap(parent, index)
      index = parent
    }
  }

  #siftDown(): void {
    const heap = this.#heap
    for (let index = 0; ;) {
      const left = 2 * index + 1
      if (left >= heap.length) return
      const right = left + 1
      const child = right < heap.length && this.#isBefore(heap[left]!, heap[right]!) ? right : left
      if (!this.#isBefore(heap[index]!, heap[child]!)) return
      this.#swap(index, child)
      index = child
    }
  }

  #swap(a: number, b: number): void {
    const row = this.#heap[a]!
    this.#heap[a] = this.#heap[b]!
    this.#heap[b] = row
  }
}
