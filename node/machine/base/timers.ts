/**
 * Timers as part of the state (trap 33). They are ordered by time, kind and id. No two timers are equal in this order,
 * so every replica runs due timers in the same order, whatever the layout of its heap.
 *
 * Time is the machine's own time, from the stamps of entries.
 */
import { Heap } from './heap.ts'

export class Timer<T> {
  readonly due: T
  /**
   * Timers with the same time run in the order of their kinds, and then of their owners' ids. No two timers have the
   * same kind and id.
   */
  readonly kind: number
  readonly id: number
  /** Machine time, milliseconds. Infinity while the timer is stopped. Only `Timers` writes it. */
  atMs = Number.POSITIVE_INFINITY
  /** Position in the heap, or -1 while the timer is stopped. Only `Timers` writes it. */
  slot = -1

  constructor(due: T, kind: number, id: number) {
    this.due = due
    this.kind = kind
    this.id = id
  }
}

export class Timers<T> {
  readonly #heap = new Heap<Timer<T>>(
    {
      of: ({ slot }) => slot,
      set(timer, slot) {
        timer.slot = slot
      },
    },
    isBefore,
  )

  get size(): number {
    return this.#heap.size
  }

  get first(): Timer<T> | undefined {
    return this.#heap.first
  }

  /** Starts the timer, or moves it to another time. */
  set(timer: Timer<T>, atMs: number): void {
    timer.atMs = atMs
    this.#heap.put(timer)
  }

  setNoLater(timer: Timer<T>, atMs: number): void {
    if (atMs < timer.atMs) this.set(timer, atMs)
  }

  stop(timer: Timer<T>): void {
    if (timer.slot < 0) return
    this.#heap.remove(timer)
    timer.atMs = Number.POSITIVE_INFINITY
  }
}

function isBefore<T>(a: Timer<T>, b: Timer<T>): boolean {
  if (a.atMs !== b.atMs) return a.atMs < b.atMs
  if (a.kind !== b.kind) return a.kind < b.kind
  return a.id < b.id
}
