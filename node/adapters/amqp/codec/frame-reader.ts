/** Splits the bytes of a connection into frames. */
import { AmqpError } from './errors.ts'

/** The size of a frame header: type, channel and payload size. */
const HEADER_BYTES = 7
const FRAME_END = 0xce

export const FrameType = { method: 1, header: 2, body: 3, heartbeat: 8 } as const

export const FRAME_OVERHEAD_BYTES = HEADER_BYTES + 1

/** Receives each complete frame, and returns false to pause reading. `resume` passes it the same frame again. */
export type OnFrame = (type: number, channel: number, payload: Uint8Array) => boolean

export class FrameReader {
  /** The maximum size of a whole frame, bytes. */
  frameMax: number
  readonly #onFrame: OnFrame
  /** Received bytes that are not parsed yet. */
  #parts: Uint8Array[] = []
  #partBytes = 0
  /** How many bytes must be buffered before parsing can continue: first a frame's header, and then the whole frame. */
  #needed = HEADER_BYTES
  #isHeld = false

  /** The payloads that `onFrame` gets are views of the received bytes, not copies. */
  constructor(frameMax: number, onFrame: OnFrame) {
    this.frameMax = frameMax
    this.#onFrame = onFrame
  }

  /** Whether a frame is postponed until `resume`. */
  get isHeld(): boolean {
    return this.#isHeld
  }

  /** Throws AmqpError for malformed frames, and any error of `onFrame`. The reader is unusable after an error. */
  push(chunk: Uint8Array): void {
    this.#parts.push(chunk)
    this.#partBytes += chunk.length
    if (!this.#isHeld) this.#read()
  }

  /** Throws as `push` does. */
  resume(): void {
    if (!this.#isHeld) return
    this.#isHeld = false
    this.#read()
  }

  #read(): void {
    if (this.#partBytes < this.#needed) return
    const bytes = this.#parts.length === 1 ? this.#parts[0]! : Buffer.concat(this.#parts, this.#partBytes)
    const rest = this.#readFrames(bytes)
    this.#partBytes = bytes.length - rest
    this.#parts = this.#partBytes === 0 ? [] : [bytes.subarray(rest)]
  }

  /** Returns the offset of the first incomplete or postponed frame. */
  #readFrames(bytes: Uint8Array): number {
    let at = 0
    for (;;) {
      const left = bytes.length - at
      this.#needed = HEADER_BYTES
      if (left < HEADER_BYTES) return at
      const type = bytes[at]!
      const channel = (bytes[at + 1]! << 8) | bytes[at + 2]!
      const size = bytes[at + 3]! * 0x100_0000 + ((bytes[at + 4]! << 16) | (bytes[at + 5]! << 8) | bytes[at + 6]!)
      // The size is checked before the payload is buffered. Some clients apply the maximum to the payload alone, and
      // RabbitMQ allows that too.
      const whole = size + FRAME_OVERHEAD_BYTES
      if (size > this.frameMax) {
        throw new AmqpError(501, `a frame has ${whole} bytes, and ${this.frameMax} is the negotiated maximum`)
      }
      this.#needed = whole
      if (left < whole) return at
      if (bytes[at + whole - 1] !== FRAME_END) throw new AmqpError(501, 'a frame does not end with the octet 206')
      const first = at + HEADER_BYTES
      if (!this.#onFrame(type, channel, bytes.subarray(first, first + size))) {
        this.#isHeld = true
        return at
      }
      at += whole
    }
  }
}
