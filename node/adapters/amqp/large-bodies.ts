/**
 * Limits the memory that large messages take while programs that speak AMQP send them. When all of them together would
 * take too much, a connection waits before its next large message. The connections of a node share one object.
 */
import { viewOf } from '../../../wire/frame.ts'
import { limits } from '../../../wire/limits.ts'
import { nextTick } from '../../base/clock.ts'
import { FrameType } from './codec/frame-reader.ts'

/** Smaller bodies are limited by each connection alone. */
const LARGE_BYTES = 1024 * 1024
/** Where a content header has the size of the body, behind its class and weight. */
const BODY_SIZE_AT = 4

export class LargeBodies {
  readonly #bytesMax: number
  #bytes = 0
  #waiting: (() => void)[] = []

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Whether there is room now. If nothing else is under way, there is room for any body. */
  hasRoomFor(bytes: number): boolean {
    return this.#bytes === 0 || this.#bytes + bytes <= this.#bytesMax
  }

  /** Calls back once when there may be room. */
  onRoom(callback: () => void): void {
    this.#waiting.push(callback)
  }

  /** So many more bytes are under way, or fewer. */
  count(bytes: number): void {
    this.#bytes += bytes
    if (bytes < 0) for (const tell of this.#waiting.splice(0)) nextTick(tell)
  }
}

/** The large bodies of one connection. */
export class OwnLargeBodies {
  readonly #all: LargeBodies
  /** Sizes of the bodies that are arriving, by channel. */
  readonly #arriving = new Map<number, number>()

  constructor(all: LargeBodies) {
    this.#all = all
  }

  /**
   * Whether the frame may be read now. A frame that begins a large body has to wait for room, unless another body of the
   * same connection is arriving: that one could never end then.
   */
  admits(type: number, channel: number, payload: Uint8Array): boolean {
    if (type !== FrameType.header || payload.length < BODY_SIZE_AT + 8) return true
    const bytes = Number(viewOf(payload).getBigUint64(BODY_SIZE_AT))
    // A body above the limit of a message is refused at once.
    if (bytes <= LARGE_BYTES || bytes > limits.messageBytesMax) return true
    if (this.#arriving.size === 0 && !this.#all.hasRoomFor(bytes)) return false
    this.ended(channel)
    this.#arriving.set(channel, bytes)
    this.#all.count(bytes)
    return true
  }

  /** The body has arrived, or never will. */
  ended(channel: number): void {
    const bytes = this.#arriving.get(channel)
    if (bytes === undefined) return
    this.#arriving.delete(channel)
    this.#all.count(-bytes)
  }

  /** So many more bytes of one message wait for their outcome, or fewer. */
  undecided(bytes: number): void {
    if (Math.abs(bytes) > LARGE_BYTES) this.#all.count(bytes)
  }

  /** The connection is over. Messages that wait for their outcome count until they have one. */
  close(): void {
    for (const channel of [...this.#arriving.keys()]) this.ended(channel)
  }
}
