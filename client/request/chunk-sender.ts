/**
 * The responder's end of a streamed reply. It takes chunks from the handler's iterator as far as the requester's credit
 * reaches, and keeps them until the requester's application has read them. Nodes may drop parts, so it sends them again
 * when the requester reports a gap (chunk-receiver.ts).
 */
import type { MeshError } from '../../wire/errors.ts'
import {
  type Credit,
  type StreamEnd,
  type StreamPart,
  WINDOW_BYTES,
  WINDOW_CHUNKS,
} from '../../wire/frames/requests.ts'
import { encodeRows } from '../../wire/frames/rows.ts'
import { limits } from '../../wire/limits.ts'
import type { Clock } from '../base/clock.ts'

/** After handlers have blocked the event loop for this long, their replies are sent and the socket is read. */
export const SLICE_MS = 2
/** A part is sent at once when it has this many chunks or bytes. Otherwise it waits for the end of the turn. */
const PART_CHUNKS = 128
const PART_BYTES = 32 * 1024
/** Bytes that are too many for one chunk are split into chunks of this size. */
const PIECE_BYTES = 256 * 1024

export class ChunkSender {
  /** The number of checks in a row at which no credit had arrived. */
  silentChecks = 0
  /** Asks for a call of `flush`: now, or at the end of the event-loop turn. */
  readonly #onUnsent: (isUrgent: boolean) => void
  readonly #clock: Pick<Clock, 'defer' | 'now'>
  #windowBytes: number
  /** The chunks from number `#consumed` on. */
  readonly #kept: Uint8Array[] = []
  #keptBytes = 0
  #consumed = 0
  #sent = 0
  #unsentBytes = 0
  #round = 0
  /** When the requester last read a chunk, or else when it asked for the stream. */
  #readMs: number
  /** When a chunk was last produced while none was unread. */
  #firstKeptMs = 0
  #end: StreamEnd = false
  #isStopped = false
  /** Set while `produce` waits for credit or for its turn. */
  #wake: (() => void) | undefined
  #closeIterator: (() => unknown) | undefined

  constructor(windowBytes: number, clock: Pick<Clock, 'defer' | 'now'>, onUnsent: (isUrgent: boolean) => void) {
    this.#clock = clock
    this.#windowBytes = windowBytes
    this.#onUnsent = onUnsent
    this.#readMs = clock.now()
  }

  /** Orders streams: first those that wait for their readers, and among equals the one that was read longest ago. */
  static idlestFirst(a: ChunkSender, b: ChunkSender): number {
    return Number(b.#waitsForReader) - Number(a.#waitsForReader) || a.#readMs - b.#readMs
  }

  get #waitsForReader(): boolean {
    return this.#isFull || this.hasEnded
  }

  /** How long the requester has left chunks unread, if the stream waits for it. Otherwise 0. */
  unreadMs(nowMs: number): number {
    return this.#waitsForReader ? nowMs - Math.max(this.#readMs, this.#firstKeptMs) : 0
  }

  get produced(): number {
    return this.#consumed + this.#kept.length
  }

  get hasEnded(): boolean {
    return this.#end !== false
  }

  /** Resolves when the iterator has ended, also after `stop`. Rejects with its error, or with that of `encode`. */
  async produce(
    iterator: AsyncIterator<unknown> | Iterator<unknown>,
    encode: (chunk: unknown) => Uint8Array,
  ): Promise<void> {
    let returned: Promise<unknown> | undefined
    const close = () => {
      returned ??= (async () => await iterator.return?.())()
      returned.catch(() => {})
      return returned
    }
    this.#closeIterator = close
    let isExhausted = false
    /** The unsent bytes of a chunk that is being split. */
    let rest: Uint8Array | undefined
    try {
      for (let sliceEndMs = this.#clock.now() + SLICE_MS; !this.#isStopped;) {
        if (rest === undefined) {
          // Like `for await`, this does not close an iterator that has ended or thrown.
          isExhausted = true
          const step = await iterator.next()
          if (step.done) return
          isExhausted = false
          if (this.#isStopped) return
          const whole = encodeUnlessSplit(step.value, encode)
          if (whole === undefined) rest = step.value as Uint8Array
          else this.#push(whole)
        }
        if (rest !== undefined) {
          this.#push(encode(rest.subarray(0, PIECE_BYTES)))
          rest = rest.length > PIECE_BYTES ? rest.subarray(PIECE_BYTES) : undefined
        }
        if (!this.#isFull && this.#clock.now() < sliceEndMs) continue
        await this.#mayGoOn()
        sliceEndMs = this.#clock.now() + SLICE_MS
      }
    } finally {
      this.#closeIterator = undefined
      await (isExhausted ? returned : close())
    }
  }

  /** Waits for credit if the window is full, and otherwise for the next turn of the event loop. */
  async #mayGoOn(): Promise<void> {
    do {
      await new Promise<void>((wake) => {
        this.#wake = wake
        if (!this.#isFull || this.#isStopped) this.#clock.defer(wake)
      })
      this.#wake = undefined
    } while (this.#isFull && !this.#isStopped)
  }

  get #isFull(): boolean {
    return this.#kept.length >= WINDOW_CHUNKS || this.#keptBytes >= Math.min(this.#windowBytes, WINDOW_BYTES)
  }

  #push(chunk: Uint8Array): void {
    if (this.#kept.push(chunk) === 1) this.#firstKeptMs = this.#clock.now()
    this.#keptBytes += chunk.length
    this.#unsentBytes += chunk.length
    this.#onUnsent(this.produced - this.#sent === PART_CHUNKS || this.#unsentBytes >= PART_BYTES)
  }

  end(end: StreamEnd): void {
    this.#end = end
    this.#onUnsent(false)
  }

  stop(): void {
    this.#isStopped = true
    // A generator ends at its next `yield`. Other iterators, such as those of events, end a pending `next` at once.
    if (this.#wake === undefined) this.#closeIterator?.()
    else this.#wake()
  }

  /** Each credit is answered with a part, which may be empty. That shows the requester whether it has missed any. */
  credited([, consumed, received, round, windowBytes]: Credit): void {
    this.silentChecks = 0
    this.#windowBytes = windowBytes
    const read = this.#kept.splice(0, consumed - this.#consumed)
    for (const chunk of read) this.#keptBytes -= chunk.length
    this.#consumed += read.length
    if (read.length > 0) this.#readMs = this.#clock.now()
    if (round > this.#round) {
      this.#round = round
      this.#sent = Math.min(this.#sent, received)
    }
    this.#sent = Math.max(this.#sent, this.#consumed)
    this.#onUnsent(false)
    this.#wake?.()
  }

  flush(send: (part: Uint8Array) => void): void {
    const { produced } = this
    // Nodes take the first part as a sign that the handler works.
    if (this.#isStopped || (produced === 0 && !this.hasEnded)) return
    this.#unsentBytes = 0
    do {
      const first = this.#sent
      const chunks: Uint8Array[] = []
      for (let bytes = 0; this.#sent < produced; this.#sent++) {
        const chunk = this.#kept[this.#sent - this.#consumed]!
        bytes += chunk.length
        if (chunks.length > 0 && bytes > 2 * PART_BYTES) break
        chunks.push(chunk)
      }
      const part: StreamPart = [first, this.#round, this.#sent === produced && this.#end, ...chunks]
      send(encodeRows([part]))
    } while (this.#sent < produced)
  }
}

/** Returns undefined for bytes that do not fit into one chunk. */
function encodeUnlessSplit(chunk: unknown, encode: (chunk: unknown) => Uint8Array): Uint8Array | undefined {
  if (!(chunk instanceof Uint8Array)) return encode(chunk)
  try {
    return chunk.length > limits.smallMessageBytesMax ? undefined : encode(chunk)
  } catch (error) {
    if ((error as MeshError).code === 'PayloadTooLarge') return undefined
    throw error
  }
}
