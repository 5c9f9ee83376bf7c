/**
 * Writes the binary frames of one event-loop turn to a WebSocket in one system call, without ws. Small frames are copied
 * into one buffer (docs/internals/adr/0015). A large frame is copied into a reused buffer, except for large parts that
 * need no mask (docs/internals/adr/0025).
 */
import type { Duplex } from 'node:stream'
import type { WebSocket } from 'ws'
import { releaseBuffer, takeBuffer } from '../../wire/collections/buffer-pool.ts'
import { type ByteParts, joinParts, lengthOfParts } from '../../wire/collections/byte-parts.ts'
import { queueFlush } from './flush-queue.ts'
import { headerBytesOf, SMALL_BYTES_MAX, writeHeader } from './frame-header.ts'
import { maskWithNewKey } from './frame-mask.ts'

/**
 * The size limit for a batch of small frames. Node allocates a buffer up to this size from its pool, which is cheap.
 * The socket's `bufferedAmount` does not include batched bytes.
 */
const BATCH_BYTES_MAX = 4095
/** The offset of a large frame's payload in its buffer. It leaves room for any header, and is aligned for masking. */
const PAYLOAD_AT = 16
/**
 * Frames from this size on are copied into a reused buffer, and smaller ones into a new buffer. Reuse needs a write
 * callback, for which Node schedules a tick, and that costs more than a small buffer.
 */
const REUSED_BYTES_MIN = 16 * 1024
/** A part of a frame below this size is copied, which costs less than passing one more buffer to the write. */
export const VIEW_BYTES_MIN = 32 * 1024
/**
 * Writing a part of a frame without copying it keeps the part's whole underlying buffer alive until the peer has read
 * it. But only the part's own bytes count as buffered. To bound this hidden memory, a part is copied if its underlying
 * buffer is this many times larger. `LAGGING_OVERHEAD_FACTOR_MAX` applies instead while the peer lags.
 */
const VIEW_OVERHEAD_FACTOR_MAX = 8
const LAGGING_OVERHEAD_FACTOR_MAX = 1.125
/** The peer counts as lagging if this many bytes are waiting to be written to it. */
const LAGGING_BYTES = 512 * 1024

export class FrameWriter {
  readonly #socket: WebSocket
  readonly #net: Duplex
  readonly #isMasked: boolean
  #batch: Uint8Array[] = []
  /** The size of the batched frames with their headers. */
  #batchBytes = 0
  #isScheduled = false
  #isCorked = false

  /** `isAccepted` is true for the server end of the WebSocket. */
  constructor(socket: WebSocket, net: Duplex, isAccepted: boolean) {
    this.#socket = socket
    this.#net = net
    this.#isMasked = !isAccepted
  }

  /**
   * Sends a frame at the next flush, or drops it if the socket is not open. The caller must not change the frame's
   * bytes afterwards, except for a large frame at the client end, which is copied before this returns.
   */
  send(frame: Uint8Array): void {
    if (frame.length > SMALL_BYTES_MAX) return this.#sendLarge([frame], frame.length)
    if (!this.#isOpen()) return
    this.#schedule()
    const bytes = headerBytesOf(frame.length, this.#isMasked) + frame.length
    if (this.#batchBytes + bytes > BATCH_BYTES_MAX) this.#writeCorked()
    this.#batch.push(frame)
    this.#batchBytes += bytes
  }

  sendParts(parts: ByteParts): void {
    const length = lengthOfParts(parts)
    if (length > SMALL_BYTES_MAX) this.#sendLarge(parts, length)
    else this.send(joinParts(parts, Buffer.allocUnsafe(length)))
  }

  /** Writes the batched frames without waiting for the end of the event-loop turn. */
  flush(): void {
    this.#writeBatch()
    if (!this.#isCorked) return
    this.#isCorked = false
    this.#net.uncork()
  }

  close(code: number, reason?: string): void {
    this.#writeBatch()
    this.#socket.close(code, reason)
  }

  #isOpen(): boolean {
    return this.#socket.readyState === this.#socket.OPEN
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    queueFlush(this.#scheduledFlush)
  }

  #sendLarge(parts: ByteParts, length: number): void {
    if (!this.#isOpen()) return
    this.#schedule()
    this.#writeCorked()
    const isMasked = this.#isMasked
    const factor = this.#net.writableLength < LAGGING_BYTES ? VIEW_OVERHEAD_FACTOR_MAX : LAGGING_OVERHEAD_FACTOR_MAX
    const views = isMasked ? [] : parts.filter((part) => isWrittenAsView(part, factor))
    const size = PAYLOAD_AT + length - lengthOfParts(views)
    const isReused = size >= REUSED_BYTES_MIN
    const copy = isReused ? takeBuffer(size) : Buffer.allocUnsafe(size)
    const chunks: Uint8Array[] = []
    let from = PAYLOAD_AT - headerBytesOf(length, isMasked)
    let at = PAYLOAD_AT
    let viewCount = 0
    writeHeader(copy, from, length, isMasked)
    for (const part of parts) {
      if (part === views[viewCount]) {
        if (at > from) chunks.push(copy.subarray(from, at))
        chunks.push(part)
        from = at
        viewCount++
      } else {
        copy.set(part, at)
        at += part.length
      }
    }
    if (isMasked) maskWithNewKey(copy, PAYLOAD_AT, at)
    if (at > from) chunks.push(copy.subarray(from, at))
    const last = chunks.pop()!
    for (const chunk of chunks) this.#net.write(chunk)
    // The buffer is reused only after a successful write, since after an error the stream may still hold its bytes.
    this.#net.write(last, isReused ? (error) => error ?? releaseBuffer(copy) : undefined)
  }

  /** Corks the socket and writes the batched frames. They are sent at the next flush, with the bytes that follow. */
  #writeCorked(): void {
    if (!this.#isCorked) this.#net.cork()
    this.#isCorked = true
    this.#writeBatch()
  }

  readonly #scheduledFlush = (): void => {
    this.#isScheduled = false
    this.flush()
  }

  #writeBatch(): void {
    if (this.#batchBytes === 0) return
    const bytes = Buffer.allocUnsafe(this.#batchBytes)
    let at = 0
    for (const frame of this.#batch) at = writeFrame(frame, bytes, at, this.#isMasked)
    this.#batch = []
    this.#batchBytes = 0
    // The library `ws` may have replied to the peer's close frame since these frames were batched. No frame may follow
    // that reply.
    if (this.#isOpen()) this.#net.write(bytes)
  }
}

/** Returns the frame, or a copy if each socket would otherwise copy it because its underlying buffer is too large. */
export function withoutOverhead(frame: Uint8Array): Uint8Array {
  const isFine = frame.length < VIEW_BYTES_MIN || isWrittenAsView(frame, LAGGING_OVERHEAD_FACTOR_MAX)
  return isFine ? frame : new Uint8Array(frame)
}

function isWrittenAsView(part: Uint8Array, overheadFactorMax: number): boolean {
  return part.length >= VIEW_BYTES_MIN && overheadFactorMax * part.length >= part.buffer.byteLength
}

/** Returns the offset after the frame. */
function writeFrame(frame: Uint8Array, to: Uint8Array, at: number, isMasked: boolean): number {
  const start = at + headerBytesOf(frame.length, isMasked)
  const end = start + frame.length
  writeHeader(to, at, frame.length, isMasked)
  to.set(frame, start)
  if (isMasked) maskWithNewKey(to, start, end)
  return end
}
