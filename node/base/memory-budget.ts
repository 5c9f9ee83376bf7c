/** A limit on bytes that many connections share. It only counts: each user decides what happens while it is full. */
import { nextTick } from './clock.ts'

/**
 * Lowers a limit to a quarter of a small heap. Use it for what clients can add faster than the memory alarm reacts.
 * `heapBudgetBytes` is 0 if the size of the heap is unknown.
 */
export function withinHeap(bytesMax: number, heapBudgetBytes: number): number {
  return Math.min(bytesMax, Math.floor(heapBudgetBytes / 4) || bytesMax)
}

export class MemoryBudget {
  readonly bytesMax: number
  readonly #waiters: (() => void)[] = []
  #bytes = 0

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  get bytes(): number {
    return this.#bytes
  }

  get isFull(): boolean {
    return this.#bytes >= this.bytesMax
  }

  /** While none of the budget is in use, any size fits, so that a body larger than the budget does not wait forever. */
  fits(bytes: number): boolean {
    return this.#bytes === 0 || this.#bytes + bytes <= this.bytesMax
  }

  /** Calls back once, the next time that bytes are freed. */
  onFreed(callback: () => void): void {
    this.#waiters.push(callback)
  }

  /** Adds to the bytes in use. A negative number frees bytes. */
  add(bytes: number): void {
    this.#bytes += bytes
    if (bytes < 0 && this.#waiters.length > 0) for (const waiter of this.#waiters.splice(0)) nextTick(waiter)
  }
}

/** Adds to the bytes that `key` holds of a budget. A key that holds none is removed. */
export function addTo(bytesOf: Map<string, number>, key: string, bytes: number): void {
  const sum = (bytesOf.get(key) ?? 0) + bytes
  if (sum === 0) bytesOf.delete(key)
  else bytesOf.set(key, sum)
}
