/**
 * The socket of a Redis client, and its flow control. The socket normally stops reading while parsing is paused. But it
 * keeps reading while a command is blocked or the client does not read its replies, for two reasons: a client may write
 * a whole pipeline before it reads any reply, and only reading reveals that a blocked client has disconnected. That
 * input, the backlog, is buffered unparsed, up to a limit.
 */
import type { Socket } from 'node:net'
import { systemClock } from '../../base/clock.ts'
import type { MemoryBudget } from '../../base/memory-budget.ts'
import { FramedSocket, type FramedSocketOptions } from '../shared/framed-socket.ts'
import { type DeferredArguments, type RequestLimits, RequestReader } from './codec/reader.ts'
import type { ReplyWriter } from './codec/writer.ts'

/** The limits on the unparsed input of one connection, and of all connections of a node. */
const BACKLOG_BYTES_MAX = 64 * 1024 * 1024
export const NODE_BACKLOG_BYTES_MAX = 4 * BACKLOG_BYTES_MAX
/** A connection may buffer this much even if other connections have used up the node's budget. */
const BACKLOG_BYTES_MIN = 1024 * 1024

type Frame = [args: Buffer[], bytes: number, deferred: DeferredArguments | undefined]

/** Why a connection cannot run its next request: a command is blocked, or the client has not read its replies. */
export type Stall = 'blocked' | 'congested'

interface Options extends FramedSocketOptions<Frame> {
  readonly limits: RequestLimits
  readonly backlogs: MemoryBudget
  /** How long a client with a full backlog has to read its replies. */
  readonly timeoutMs: number
  /** Called when the client's unparsed input has exceeded its limit. The connection must then close. */
  overflowed(reason: string): void
}

export class RedisSocket extends FramedSocket<Frame, RequestReader, ReplyWriter> {
  readonly #options: Options
  readonly #socket: Socket
  #stall: Stall | undefined
  #backlogBytes = 0
  #isEnded = false
  #cancelTimer: (() => void) | undefined

  constructor(socket: Socket, writer: ReplyWriter, options: Options) {
    super(socket, systemClock, (onRequest) => new RequestReader(options.limits, onRequest), writer, options)
    this.#options = options
    this.#socket = socket
    socket.on('data', () => this.#controlFlow())
  }

  get replies(): ReplyWriter {
    this.scheduleFlush()
    return this.writer
  }

  /** Whether unparsed input is waiting for a call of `readOn`. */
  get hasBacklog(): boolean {
    return this.reader.isHeld
  }

  get hasMoreInput(): boolean {
    return this.reader.hasMore
  }

  get stall(): Stall | undefined {
    return this.#stall
  }

  setStall(stall: Stall | undefined): void {
    if (stall === this.#stall) return
    this.#stall = stall
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
    if (stall !== undefined) this.readOn()
  }

  /** Resumes parsing, if it has stopped at a request that the connection could not accept yet. */
  readOn(): void {
    if (!this.reader.isHeld) return
    super.pause('held')
    this.resume('held')
    this.#controlFlow()
  }

  /**
   * Does nothing. The base class pauses reading when too many replies are unsent, which is unnecessary here: a Redis
   * connection runs no request while its client is not reading replies.
   */
  override pause(): void {}

  override end(): void {
    this.release()
    super.end()
  }

  /** Closes the connection, and frees its unsent replies. Popped elements that the socket has still reach the client. */
  cutOff(): void {
    this.discardOutput()
    if (this.writer.hasPopped && this.#socket.writableLength <= this.writer.sliceBytes) this.abandon()
    else this.terminate()
  }

  protected override discardOutput(): void {
    this.writer.discard()
  }

  /** Returns the bytes of unparsed input to the node's memory budget, and stops counting further input. */
  release(): void {
    this.#isEnded = true
    this.#cancelTimer?.()
    this.#setBacklog(0)
  }

  #setBacklog(bytes: number): void {
    this.#options.backlogs.add(bytes - this.#backlogBytes)
    this.#backlogBytes = bytes
  }

  #controlFlow(): void {
    if (this.#isEnded) return
    const { backlogs, timeoutMs, overflowed } = this.#options
    this.#setBacklog(this.reader.isHeld ? this.reader.unparsedBytes : 0)
    if (!this.reader.isHeld) return
    const bytesMax = backlogs.fits(0) ? BACKLOG_BYTES_MAX : BACKLOG_BYTES_MIN
    if (this.#stall !== undefined && this.#backlogBytes <= bytesMax) return
    super.pause('held')
    if (this.#stall === undefined) return
    const excess =
      this.#backlogBytes > BACKLOG_BYTES_MAX
        ? `more than ${BACKLOG_BYTES_MAX} bytes of requests`
        : `more requests than fit into the node's ${backlogs.bytesMax} bytes`
    if (this.#stall === 'blocked') overflowed(`a client has sent ${excess} behind a blocked command`)
    else {
      // The client's unparsed input is at its limit because it does not read its replies. Close the connection only
      // after a timeout, since backpressure is enough for a client that is merely slow.
      const reason = `a client has sent ${excess} without reading its replies`
      this.#cancelTimer ??= systemClock.setTimer(timeoutMs, () => overflowed(reason))
    }
  }
}
