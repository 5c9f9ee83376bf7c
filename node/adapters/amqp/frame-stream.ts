/**
 * The socket of an AMQP connection, as frames. All frames of one turn of the event loop leave in one write. A reason to
 * pause takes effect between two frames, also in the middle of what has arrived. Frames that have arrived are still read
 * after the client has closed its socket.
 */
import type { Duplex } from 'node:stream'
import type { Clock } from '../../../raft/index.ts'
import { FrameReader, type OnFrame } from './codec/frame-reader.ts'
import { FrameWriter } from './codec/frame-writer.ts'
import type { Content, Method } from './codec/types.ts'
import { surviveWriteErrors } from './write-errors.ts'

/** While more bytes than this wait for the client, its channels should deliver nothing more. */
const CONGESTED_BYTES = 1024 * 1024
/** While more bytes than this wait for the client, nothing is read from it, since its requests have answers. */
const UNREAD_BYTES_MAX = 16 * 1024 * 1024
/** The time that the client has to close its end, milliseconds. */
const CLOSE_MS = 1_000

export interface FrameStreamUser {
  /** Returns false to leave the frame for later, with a pause. */
  readonly onFrame: OnFrame
  /** The bytes make no sense. Nothing is read any more. */
  failed(error: unknown): void
  /** Bytes have arrived, which need not be a whole frame. */
  received(): void
  /** Nothing reaches the client any more. Frames that it has sent may still follow. Called once, before `closed`. */
  disconnected(): void
  /** The socket is closed, and its last frame is read. */
  closed(): void
}

export class FrameStream {
  readonly #socket: Duplex
  readonly #clock: Clock
  readonly #user: FrameStreamUser
  readonly #reader: FrameReader
  readonly #writer: FrameWriter
  readonly #pauses = new Set<string>()
  #drains: (() => void)[] = []
  #isFlushing = false
  #isDeaf = false
  #isDisconnected = false
  #isSocketClosed = false

  constructor(socket: Duplex, frameMax: number, clock: Clock, user: FrameStreamUser) {
    this.#socket = socket
    this.#clock = clock
    this.#user = user
    this.#reader = new FrameReader(frameMax, (type, channel, payload) => {
      // A deaf stream drops everything.
      return this.#isDeaf || (this.#pauses.size === 0 && user.onFrame(type, channel, payload))
    })
    this.#writer = new FrameWriter(frameMax)
    surviveWriteErrors(socket, () => this.#disconnect())
    socket.on('data', this.#receive)
    socket.on('drain', () => this.#drained())
    // A close always follows an error.
    socket.on('error', () => {})
    socket.once('close', () => this.#socketClosed())
  }

  /** What is sent can still reach the client. */
  get isConnected(): boolean {
    return !this.#isDisconnected && this.#socket.writable
  }

  /** The most bytes of a frame, in both directions. */
  set frameMax(bytes: number) {
    this.#reader.frameMax = bytes
    this.#writer.frameMax = bytes
  }

  get isPaused(): boolean {
    return this.#pauses.size > 0
  }

  /** The client reads too slowly to get more messages. */
  get isCongested(): boolean {
    return this.#unsentBytes > CONGESTED_BYTES
  }

  get #unsentBytes(): number {
    return this.#socket.writableLength + this.#writer.size
  }

  /** Calls back once, at the next time that everything has left. */
  onDrain(callback: () => void): void {
    this.#drains.push(callback)
  }

  /** Throws AmqpError if the method has no form, and then sends nothing. */
  send(channel: number, method: Method, content?: Content): void {
    this.#writer.method(channel, method, content)
    this.#schedule()
  }

  heartbeat(): void {
    this.#writer.heartbeat()
    this.#schedule()
  }

  /** Reads nothing until `resume` was called for each reason. */
  pause(why: string): void {
    this.#pauses.add(why)
    this.#socket.pause()
  }

  resume(why: string): void {
    if (!this.#pauses.delete(why) || this.isPaused) return
    this.#read(() => this.#reader.goOn())
    if (!this.isPaused) this.#socket.resume()
    this.#closeIfRead()
  }

  /** Reads on, whatever the reasons were to pause. */
  resumeAll(): void {
    for (const why of this.#pauses) this.resume(why)
  }

  /** Sends what is left, and closes the socket. Nothing is read any more. */
  end(): void {
    this.#flush()
    this.#socket.end()
    this.#ignoreRest()
    if (this.#isSocketClosed) return this.#closeIfRead()
    // A client that does not close its end gets no more time than this.
    const cancel = this.#clock.setTimer(CLOSE_MS, () => this.#socket.destroy())
    this.#socket.once('close', cancel)
  }

  /** Closes the socket at once. */
  terminate(): void {
    this.#socket.destroy()
  }

  readonly #receive = (chunk: Uint8Array): void => {
    this.#user.received()
    this.#read(() => this.#reader.push(chunk))
  }

  #disconnect(): void {
    if (this.#isDisconnected) return
    this.#isDisconnected = true
    this.#drains = []
    this.#user.disconnected()
    this.resume('unread')
  }

  #socketClosed(): void {
    this.#disconnect()
    // A socket that was reset while it was paused still has bytes in its buffer.
    this.#socket.off('data', this.#receive)
    for (let chunk = this.#socket.read(); chunk !== null; chunk = this.#socket.read()) this.#receive(chunk)
    this.#isSocketClosed = true
    this.#closeIfRead()
  }

  #closeIfRead(): void {
    if (this.#isSocketClosed && (this.#isDeaf || !this.#reader.isHeld)) this.#user.closed()
  }

  #read(read: () => void): void {
    if (this.#isDeaf) return
    try {
      read()
    } catch (error) {
      this.#ignoreRest()
      this.#user.failed(error)
    }
  }

  /** What still comes is read, because a socket that is closed with unread bytes loses what was sent. */
  #ignoreRest(): void {
    this.#isDeaf = true
    this.#socket.resume()
  }

  #schedule(): void {
    if (this.#isFlushing) return
    this.#isFlushing = true
    this.#clock.defer(() => {
      this.#isFlushing = false
      this.#flush()
    })
  }

  #flush(): void {
    const parts = this.#writer.take()
    if (parts.length === 0 || !this.isConnected) return
    this.#socket.cork()
    for (const part of parts) this.#socket.write(part)
    this.#socket.uncork()
    if (this.#unsentBytes > UNREAD_BYTES_MAX) this.pause('unread')
  }

  #drained(): void {
    const drains = this.#drains
    this.#drains = []
    for (const drain of drains) drain()
    this.resume('unread')
  }
}
