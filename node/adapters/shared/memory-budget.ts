/**
 * A limit on bytes that many connections share. A connection that would exceed it stops reading until bytes are freed.
 */
import { nextTick } from '../../base/clock.ts'

export class MemoryBudget {
  readonly bytesMax: number
  readonly #waiters: (() => void)[] = []
  #bytes = 0

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  /**
   * Whether this many more bytes stay within the limit. An unused budget accepts any size, so that a body above the
   * limit does not wait forever.
   */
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
