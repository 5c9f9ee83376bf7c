/**
 * A client's socket as a stream of frames, for any codec. All frames of one event-loop turn are sent in one write. A
 * pause takes effect between two frames, even within one received chunk. Frames that have already arrived are still
 * read after the client has closed its socket.
 */

import type { Duplex } from 'node:stream'
import { releaseBuffer } from '../../../wire/collections/buffer-pool.ts'
import { type SendBudget, SendShare } from '../../base/send-budget.ts'
import type { Clock } from './adapter.ts'
import { surviveWriteErrors } from './write-errors.ts'

/** Above this many unsent bytes, the adapter should stop delivering messages to the client. */
const CONGESTED_BYTES = 1024 * 1024
/** Above this many unsent bytes, reading pauses, because further requests would add further replies. */
const UNSENT_BYTES_MAX = 16 * 1024 * 1024
/** How long the client has to close its end of the socket, milliseconds. */
const CLOSE_MS = 1_000

/** Splits received bytes into frames. `push` and `resume` throw if the bytes are malformed. */
export interface FrameDecoder {
  /** Whether decoding is suspended because the frame handler returned false. `resume` offers that frame again. */
  readonly isHeld: boolean
  push(chunk: Uint8Array): void
  /** Resumes decoding, starting with the frame that the frame handler has postponed, if there is one. */
  resume(): void
}

/** Buffers encoded frames until the next flush. */
export interface FrameEncoder {
  readonly size: number
  /** If it is set, the socket gets at most this many bytes at a time, and the rest stays in the buffer. */
  readonly sliceBytes?: number
  /** Removes the buffered bytes, and returns them. Only an encoder with `sliceBytes` heeds `bytesMax`. */
  take(bytesMax: number): readonly Uint8Array[]
  /** True if nobody else refers to the buffers that `take` returns, so that they can be reused after the write. */
  readonly ownsBuffers?: boolean
}

export interface FramedSocketOptions<Frame extends unknown[]> {
  /** The node's budget, toward which the socket's unsent bytes count. */
  readonly sendBudget: SendBudget
  /** Handles a decoded frame and returns true. To get the frame again later, pause the socket and return false. */
  onFrame(...frame: Frame): boolean
  /** Called when the decoder or `onFrame` has thrown. All further input is discarded. */
  failed(error: unknown): void
  /** Called when bytes have arrived, even if they are not a whole frame. */
  received?(): void
  /** Called when the decoder has stopped, because it has no further whole frame or must wait. */
  decoded?(): void
  /** Called after each write that leaves the socket congested. */
  congested?(): void
  /** Called once, before `closed`, when output no longer reaches the client. Received frames may still follow. */
  disconnected?(): void
  /** Called when the socket is closed and its last frame has been read. */
  closed(): void
}

/**
 * Decodes a client socket's input into frames, and batches its output. A subclass adds the protocol's send methods,
 * which write to `writer` and call `scheduleFlush`.
 */
export class FramedSocket<Frame extends unknown[], Reader extends FrameDecoder, Writer extends FrameEncoder> {
  protected readonly reader: Reader
  protected readonly writer: Writer
  readonly #socket: Duplex
  readonly #clock: Clock
  readonly #callbacks: FramedSocketOptions<Frame>
  readonly #share: SendShare
  readonly #pauses = new Set<string>()
  #drains: (() => void)[] = []
  /** The bytes of replies that wait for the next drain before they are encoded. */
  #waitingBytes = 0
  #isFlushScheduled = false
  #isDiscarding = false
  #isDisconnected = false
  #isSocketClosed = false

  constructor(
    socket: Duplex,
    clock: Clock,
    createReader: (onFrame: (...frame: Frame) => boolean) => Reader,
    writer: Writer,
    callbacks: FramedSocketOptions<Frame>,
  ) {
    this.#socket = socket
    this.#clock = clock
    this.#callbacks = callbacks
    this.#share = new SendShare(callbacks.sendBudget)
    this.reader = createReader((...frame) => this.#isDiscarding || (!this.isPaused && callbacks.onFrame(...frame)))
    this.writer = writer
    surviveWriteErrors(socket, () => this.#disconnect())
    socket.on('data', this.#receive)
    socket.on('drain', () => this.#drained())
    // Socket errors need no handling here, because a close event always follows an error.
    socket.on('error', () => {})
    socket.once('close', () => this.#socketClosed())
  }

  get isConnected(): boolean {
    return !this.#isDisconnected && this.#socket.writable
  }

  get isPaused(): boolean {
    return this.#pauses.size > 0
  }

  get isCongested(): boolean {
    return this.#unsentBytes > this.#share.budget.limit(CONGESTED_BYTES)
  }

  /** Whether the node's budget is full, and this client has unsent bytes. */
  get isOverBudget(): boolean {
    return this.#unsentBytes > this.#share.budget.limit()
  }

  /**
   * Call it after writing a broadcast of `bytes`, which include its uncopied `payload`. `drop` is called if the node
   * cannot hold this client's unsent bytes.
   */
  pushed(bytes: number, drop: (reason: string) => void, payload: Uint8Array): void {
    this.#countUnsent()
    this.#share.pushed(bytes, drop, payload)
  }

  /**
   * Call it while replies are unsent, and `waitingBytes` of further ones wait for the drain. `drop` is called if the
   * node cannot hold them.
   */
  replied(drop: (reason: string) => void, waitingBytes: number): void {
    this.#waitingBytes = waitingBytes
    this.#countUnsent()
    this.#share.replied(drop)
  }

  #countUnsent(): void {
    this.#share.set(this.isConnected ? this.#unsentBytes + this.#waitingBytes : 0)
  }

  get #unsentBytes(): number {
    return this.#socket.writableLength + this.writer.size
  }

  /** Calls back once, when the socket has taken the unsent bytes. Call it only while there are some. */
  onDrain(callback: () => void): void {
    this.#drains.push(callback)
  }

  /** Reading continues once `resume` was called for every reason. */
  pause(reason: string): void {
    this.#pauses.add(reason)
    this.#socket.pause()
  }

  resume(reason: string): void {
    if (!this.#pauses.delete(reason) || this.isPaused) return
    this.#read(() => this.reader.resume())
    if (!this.isPaused) this.#socket.resume()
    this.#closeIfRead()
  }

  resumeAll(): void {
    for (const reason of this.#pauses) this.resume(reason)
  }

  end(): void {
    this.#write(Number.POSITIVE_INFINITY)
    this.#socket.end()
    this.#discardInput()
    if (this.#isSocketClosed) return this.#closeIfRead()
    const cancel = this.#clock.setTimer(CLOSE_MS, () => this.#socket.destroy())
    this.#socket.once('close', cancel)
  }

  terminate(): void {
    this.#socket.destroy()
  }

  /** Closes the connection now. The socket lives on until the client has read the bytes that it already has. */
  protected abandon(): void {
    this.#socket.end()
    this.#discardInput()
    this.#disconnect()
    this.#isSocketClosed = true
    this.#closeIfRead()
  }

  protected scheduleFlush(): void {
    this.#countUnsent()
    if (this.#isFlushScheduled) return
    this.#isFlushScheduled = true
    this.#clock.defer(() => {
      this.#isFlushScheduled = false
      this.flush()
    })
  }

  readonly #receive = (chunk: Uint8Array): void => {
    this.#callbacks.received?.()
    this.#read(() => this.reader.push(chunk))
  }

  #disconnect(): void {
    if (this.#isDisconnected) return
    this.#isDisconnected = true
    this.#drains = []
    this.#countUnsent()
    this.#callbacks.disconnected?.()
    this.resume('unsent')
  }

  #socketClosed(): void {
    this.#disconnect()
    // Read the remaining input: a socket that was reset while it was paused still has bytes in its buffer.
    this.#socket.off('data', this.#receive)
    for (let chunk = this.#socket.read(); chunk !== null; chunk = this.#socket.read()) this.#receive(chunk)
    this.#isSocketClosed = true
    this.#closeIfRead()
  }

  #closeIfRead(): void {
    if (this.#isSocketClosed && (this.#isDiscarding || !this.reader.isHeld)) this.#callbacks.closed()
  }

  #read(read: () => void): void {
    if (this.#isDiscarding) return
    try {
      read()
    } catch (error) {
      this.#discardInput()
      this.#callbacks.failed(error)
    }
    this.#callbacks.decoded?.()
  }

  /**
   * Keeps reading and drops the input: closing a socket with unread bytes resets it, and the client loses the last
   * output.
   */
  #discardInput(): void {
    this.#isDiscarding = true
    this.#socket.resume()
  }

  /** Writes the buffered frames now, instead of at the end of the event-loop turn. */
  flush(): void {
    this.#write(this.writer.sliceBytes ?? Number.POSITIVE_INFINITY)
  }

  /** Called instead of a write when the client has gone. */
  protected discardOutput(): void {
    this.writer.take(Number.POSITIVE_INFINITY)
  }

  #write(sliceBytes: number): void {
    if (this.writer.size === 0) return
    while (this.isConnected && this.writer.size > 0 && this.#socket.writableLength < sliceBytes) {
      const parts = this.writer.take(sliceBytes - this.#socket.writableLength)
      if (parts.length > 1) this.#socket.cork()
      for (const part of parts) {
        // A buffer is reused only after a successful write, since after an error the stream may still hold its bytes.
        if (this.writer.ownsBuffers) this.#socket.write(part, (error) => error ?? releaseBuffer(part))
        else this.#socket.write(part)
      }
      if (parts.length > 1) this.#socket.uncork()
    }
    if (!this.isConnected) return this.discardOutput()
    this.#countUnsent()
    // Node emits no `drain` event if the kernel has taken all bytes at once.
    if (this.#drains.length > 0 || this.#pauses.has('unsent'))
      this.#clock.defer(() => this.#socket.writableNeedDrain || this.#drained())
    if (!this.isCongested) return
    this.#callbacks.congested?.()
    if (this.#unsentBytes > UNSENT_BYTES_MAX) this.pause('unsent')
  }

  #drained(): void {
    if (this.writer.sliceBytes !== undefined && this.writer.size > 0) {
      this.flush()
      if (this.#socket.writableNeedDrain) return
    }
    this.#waitingBytes = 0
    this.#countUnsent()
    const drains = this.#drains
    this.#drains = []
    for (const drain of drains) drain()
    this.resume('unsent')
  }
}
