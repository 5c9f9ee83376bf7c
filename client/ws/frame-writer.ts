/**
 * Writes the binary frames of one event-loop turn to a WebSocket in one system call. Small frames are copied into
 * one buffer, without ws (docs/internals/adr/0015). ws writes the large ones.
 */
import { randomFillSync } from 'node:crypto'
import type { Duplex } from 'node:stream'
import type { WebSocket } from 'ws'
import { queueFlush } from './flush-queue.ts'
import { KEY_BYTES, LENGTH_OF_2_BYTES, MASKED, SMALL_BYTES_MAX, WHOLE_BINARY } from './frame-header.ts'

/** Node takes a buffer up to this size from its pool. The socket's `bufferedAmount` does not include batched bytes. */
const BATCH_BYTES_MAX = 4095

/** Random bytes for masking keys. Each key is used once. */
const keys = new Uint8Array(8192)
let usedKeyBytes = keys.length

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

  /** Drops the frame if the socket is not open. The bytes of the frame must not change afterwards. */
  send(frame: Uint8Array): void {
    if (!this.#isOpen()) return
    if (!this.#isScheduled) {
      this.#isScheduled = true
      queueFlush(this.#scheduledFlush)
    }
    const { length } = frame
    if (length > SMALL_BYTES_MAX) {
      this.#writeCorked()
      return this.#socket.send(frame, { binary: true })
    }
    const bytes = (length < LENGTH_OF_2_BYTES ? 2 : 4) + (this.#isMasked ? KEY_BYTES : 0) + length
    if (this.#batchBytes + bytes > BATCH_BYTES_MAX) this.#writeCorked()
    this.#batch.push(frame)
    this.#batchBytes += bytes
  }

  /** Writes the batched frames without waiting for the end of the event-loop turn. */
  flush(): void {
    this.#writeBatch()
    if (!this.#isCorked) return
    this.#isCorked = false
    this.#net.uncork()
  }

  /** Closes the socket gracefully: the batched frames are written first. */
  close(code: number, reason?: string): void {
    this.#writeBatch()
    this.#socket.close(code, reason)
  }

  #isOpen(): boolean {
    return this.#socket.readyState === this.#socket.OPEN
  }

  /** Writes the batch to the corked stream, which holds it until the flush, since more bytes follow. */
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
    // ws may have answered a close of the other end meanwhile. No frame may follow that answer.
    if (this.#isOpen()) this.#net.write(bytes)
  }
}

/** Writes a small frame with its header. Returns the offset after the frame. */
function writeFrame(frame: Uint8Array, to: Uint8Array, start: number, isMasked: boolean): number {
  const { length } = frame
  let at = start
  to[at++] = WHOLE_BINARY
  to[at++] = (isMasked ? MASKED : 0) | Math.min(length, LENGTH_OF_2_BYTES)
  if (length >= LENGTH_OF_2_BYTES) {
    to[at++] = length >> 8
    to[at++] = length
  }
  if (isMasked) {
    const key = nextKey()
    for (let i = 0; i < KEY_BYTES; i++) to[at++] = keys[key + i]!
    for (let i = 0; i < length; i++) to[at + i] = frame[i]! ^ keys[key + (i & 3)]!
  } else to.set(frame, at)
  return at + length
}

/** Returns the offset of a new key in `keys`. */
function nextKey(): number {
  if (usedKeyBytes === keys.length) {
    randomFillSync(keys)
    usedKeyBytes = 0
  }
  usedKeyBytes += KEY_BYTES
  return usedKeyBytes - KEY_BYTES
}
