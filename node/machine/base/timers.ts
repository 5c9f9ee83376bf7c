/**
 * Timers as part of the state (trap 33). They are in a binary heap, ordered by time, rank and id. No two timers are
 * equal in this order, so every replica runs due timers in the same order, whatever the history of its heap. A timer
 * knows its place in the heap, so it can be moved or stopped without a search.
 *
 * Time is the machine's own time, from the stamps of entries.
 */
export class Timer<T> {
  /** What to do when the timer runs. */
  readonly due: T
  /** The order of timers with the same time: first the kind, then the owner's id. No two timers have both in common. */
  readonly rank: number
  readonly id: number
  /** Machine time, milliseconds. Infinity while the timer is stopped. Only TimerHeap writes it. */
  atMs = Number.POSITIVE_INFINITY
  /** Place in the heap, or -1 while the timer is stopped. Only TimerHeap writes it. */
  slot = -1

  constructor(due: T, rank: number, id: number) {
    this.due = due
    this.rank = rank
    this.id = id
  }
}

export class TimerHeap<T> {
  readonly #heap: Timer<T>[] = []

  /** Number of timers that are not stopped. */
  get length(): number {
    return this.#heap.length
  }

  get first(): Timer<T> | undefined {
    return this.#heap[0]
  }

  /** Starts the timer, or moves it to another time. */
  set(timer: Timer<T>, atMs: number): void {
    if (timer.slot < 0) {
      timer.slot = this.#heap.length
      this.#heap.push(timer)
    }
    timer.atMs = atMs
    this.#rise(timer)
    this.#sink(timer)
  }

  /** Makes sure that the timer runs at `atMs` or before. */
  setNoLater(timer: Timer<T>, atMs: number): void {
    if (atMs < timer.atMs) this.set(timer, atMs)
  }

  stop(timer: Timer<T>): void {
    if (timer.slot < 0) return
    const last = this.#heap.pop()!
    if (last !== timer) {
      this.#place(last, timer.slot)
      this.#rise(last)
      this.#sink(last)
    }
    timer.slot = -1
    timer.atMs = Number.POSITIVE_INFINITY
  }

  #rise(timer: Timer<T>): void {
    let slot = timer.slot
    while (slot > 0) {
      const parent = this.#heap[(slot - 1) >> 1]!
      if (!isBefore(timer, parent)) break
      const above = parent.slot
      this.#place(parent, slot)
      slot = above
    }
    this.#place(timer, slot)
  }

  #sink(timer: Timer<T>): void {
    let slot = timer.slot
    for (;;) {
      const left = this.#heap[2 * slot + 1]
      const right = this.#heap[2 * slot + 2]
      if (left === undefined) break
      const child = right !== undefined && isBefore(right, left) ? right : left
      if (!isBefore(child, timer)) break
      const below = child.slot
      this.#place(child, slot)
      slot = below
    }
    this.#place(timer, slot)
  }

  #place(timer: Timer<T>, slot: number): void {
    this.#heap[slot] = timer
    timer.slot = slot
  }
}

function isBefore<T>(a: Timer<T>, b: Timer<T>): boolean {
  if (a.atMs !== b.atMs) return a.atMs < b.atMs
  if (a.rank !== b.rank) return a.rank < b.rank
  return a.id < b.id
}
