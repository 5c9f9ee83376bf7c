/** Splits the bytes of a connection into frames, each of which begins with its size. */
import { DecodeError } from './bytes.ts'

const SIZE_BYTES = 4

export interface FrameLimits {
  bytesMax(): number
  /** Whether a frame of this size may be buffered now. After false, the reader pauses until its `resume` is called. */
  admits(bytes: number): boolean
}

export class FrameReader {
  readonly #limits: FrameLimits
  readonly #onFrame: (frame: Buffer) => boolean
  #chunks: Buffer[] = []
  #buffered = 0
  /** The size of the frame that is being received, once it has passed the size limit and the memory budget. */
  #size: number | undefined
  #isHeld = false

  /** `onFrame` returns false to pause reading. `resume` then passes it the same frame again. */
  constructor(limits: FrameLimits, onFrame: (frame: Buffer) => boolean) {
    this.#limits = limits
    this.#onFrame = onFrame
  }

  get isHeld(): boolean {
    return this.#isHeld
  }

  push(chunk: Uint8Array): void {
    this.#chunks.push(chunk as Buffer)
    this.#buffered += chunk.length
    if (!this.#isHeld) this.resume()
  }

  resume(): void {
    this.#isHeld = false
    while (this.#buffered >= SIZE_BYTES + (this.#size ?? 0)) {
      if (this.#size === undefined) {
        const size = this.#front(SIZE_BYTES).readInt32BE()
        const most = this.#limits.bytesMax()
        if (size < 0 || size > most) throw new DecodeError(`a request has ${size} bytes, and the limit is ${most}`)
        this.#isHeld = !this.#limits.admits(size)
        if (!this.#isHeld) this.#size = size
      } else {
        const end = SIZE_BYTES + this.#size
        const front = this.#front(end)
        this.#isHeld = !this.#onFrame(front.subarray(SIZE_BYTES, end))
        if (this.#isHeld) return
        if (front.length > end) this.#chunks[0] = front.subarray(end)
        else this.#chunks.shift()
        this.#buffered -= end
        this.#size = undefined
      }
      if (this.#isHeld) return
    }
  }

  #front(bytes: number): Buffer {
    if (this.#chunks[0]!.length < bytes) this.#chunks = [Buffer.concat(this.#chunks)]
    return this.#chunks[0]!
  }
}

export class FrameWriter {
  readonly ownsBuffers = true
  #parts: Buffer[] = []
  size = 0

  add(parts: readonly Buffer[]): void {
    for (const part of parts) {
      this.#parts.push(part)
      this.size += part.length
    }
  }

  take(): readonly Buffer[] {
    this.size = 0
    return this.#parts.splice(0)
  }
}
