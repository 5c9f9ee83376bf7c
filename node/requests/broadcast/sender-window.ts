/**
 * Limits the unanswered broadcasts of one sender. Nodes deliver broadcasts in the order in which they are passed on, so
 * a burst must wait here, where those of other senders can overtake it.
 *
 * The window starts small, since the number of listeners is known only from the answers. It then doubles with each round
 * trip, as far as the bytes that all listeners get from it stay bounded.
 */
import { Deque } from '../../../wire/collections/deque.ts'
import { limits } from '../../../wire/limits.ts'

/** As much as one fan-out takes (inbox.ts). A smaller window would need more writes for a message. */
const BYTES_MIN = 2 * limits.frameBytesTarget
/** The most bytes that a larger window may send to all its listeners together. */
const DELIVERED_BYTES_MAX = 256 * 1024 * 1024
/** Up to this many listeners, the window grows to the size of the node's own (broadcasts.ts). */
const FEW_LISTENERS = 32

export class SenderWindow<Item> {
  readonly held = new Deque<Item>()
  #unansweredBytes = 0
  #bytesMax = BYTES_MIN

  get hasRoom(): boolean {
    return this.#unansweredBytes < this.#bytesMax
  }

  get isIdle(): boolean {
    return this.#unansweredBytes === 0 && this.held.size === 0
  }

  passed(bytes: number): void {
    this.#unansweredBytes += bytes
  }

  answered(bytes: number, listeners: number): void {
    this.#unansweredBytes -= bytes
    const allowed = DELIVERED_BYTES_MAX / Math.max(FEW_LISTENERS, listeners)
    this.#bytesMax = Math.max(BYTES_MIN, Math.min(this.#bytesMax + bytes, allowed))
  }
}
