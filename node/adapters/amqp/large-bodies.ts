/**
 * Counts the large message bodies of one AMQP connection toward the node's memory budget. When it is used up, the
 * connection pauses before its next large body.
 */
import { viewOf } from '../../../wire/frame.ts'
import { limits } from '../../../wire/limits.ts'
import type { MemoryBudget } from '../../base/memory-budget.ts'
import { FrameType } from './codec/frame-reader.ts'

/**
 * Only bodies above this size count toward the node's memory budget. Others count only toward their connection's
 * limits.
 */
const LARGE_BYTES = 1024 * 1024
/** The offset of the body size in a content header, after the class and the weight. */
const BODY_SIZE_AT = 4

export class LargeBodies {
  readonly #budget: MemoryBudget
  /** The sizes of the bodies that are being received, by channel. */
  readonly #arriving = new Map<number, number>()

  constructor(budget: MemoryBudget) {
    this.#budget = budget
  }

  /**
   * Whether the frame may be read now. The header frame of a large message must wait until its body fits into the
   * memory budget. It does not wait if another large body is still arriving on this connection, because pausing the
   * socket would keep that body from completing.
   */
  admits(type: number, channel: number, payload: Uint8Array): boolean {
    if (type !== FrameType.header || payload.length < BODY_SIZE_AT + 8) return true
    const bytes = Number(viewOf(payload).getBigUint64(BODY_SIZE_AT))
    // A body above the message size limit needs no budget, since the channel rejects it at this header frame.
    if (bytes <= LARGE_BYTES || bytes > limits.messageBytesMax) return true
    if (this.#arriving.size === 0 && !this.#budget.fits(bytes)) return false
    this.ended(channel)
    this.#arriving.set(channel, bytes)
    this.#budget.add(bytes)
    return true
  }

  /** Releases the budget of the body on this channel, which is complete or abandoned. */
  ended(channel: number): void {
    const bytes = this.#arriving.get(channel)
    if (bytes === undefined) return
    this.#arriving.delete(channel)
    this.#budget.add(-bytes)
  }

  /**
   * Counts a large message toward the node's memory budget while it awaits its result from the cluster. A negative size
   * releases it.
   */
  addPending(bytes: number): void {
    if (Math.abs(bytes) > LARGE_BYTES) this.#budget.add(bytes)
  }

  /** Complete messages keep counting toward the budget until the cluster has stored or rejected them. */
  close(): void {
    for (const channel of [...this.#arriving.keys()]) this.ended(channel)
  }
}
