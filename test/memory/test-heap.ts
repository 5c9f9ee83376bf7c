/** Stands in for V8's heap: a test sets its live and its garbage bytes. */
import type { Heap } from '../../node/memory/heap-watch.ts'

export const MIB = 1024 * 1024

export class TestHeap implements Heap {
  live = 0
  garbage = 0
  arrays = 0
  container = 0
  /** The collections that were asked for. */
  readonly asked: ('now' | 'soon')[] = []
  readonly limitBytes: number
  #onCollected: ((isFull: boolean) => void) | undefined

  constructor(limitBytes = 100 * MIB) {
    this.limitBytes = limitBytes
  }

  /** Sets the shares of the limit that are live and garbage, and lets V8 make a collection of its own. */
  grow(live: number, { garbage = 0, isFull = false } = {}): void {
    this.live = live * this.limitBytes
    this.garbage = isFull ? 0 : garbage * this.limitBytes
    this.#onCollected?.(isFull)
  }

  usedBytes = () => this.live + this.garbage
  arrayBytes = () => this.arrays
  containerShare = () => this.container

  collectNow(): void {
    this.asked.push('now')
    this.garbage = 0
  }

  collectSoon(): void {
    this.asked.push('soon')
  }

  observe(onCollected: (isFull: boolean) => void): () => void {
    this.#onCollected = onCollected
    return () => {
      this.#onCollected = undefined
    }
  }
}
