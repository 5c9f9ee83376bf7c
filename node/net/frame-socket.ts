/**
 * The WebSockets of a node, to clients and to peers. All frames of one event-loop turn are sent in one write. A socket
 * whose other end is dead is closed. An error closes only its own socket.
 */
import { randomBytes } from 'node:crypto'
import type { Socket as NetSocket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { RawData, WebSocket } from 'ws'
import { FrameWriter, VIEW_BYTES_MIN } from '../../client/ws/frame-writer.ts'
import { readSmallFrames } from '../../client/ws/read-small-frames.ts'
import { isInvariantError } from '../../raft/index.ts'
import { type ByteParts, joinParts } from '../../wire/collections/byte-parts.ts'
import type { SocketDetails } from '../../wire/model/management/member.ts'

/** The time that the other end has to answer a close, milliseconds. */
const CLOSE_MS = 1_000
/**
 * The longest reason in a close frame. A control frame carries 125 bytes, two of which are the close code (RFC 6455
 * §5.5).
 */
const CLOSE_REASON_BYTES_MAX = 123

/** The throughput of a slow link. It estimates how long a ping may wait behind buffered bytes before it is sent. */
const SLOW_BYTES_PER_SECOND = 1024 * 1024
/** The longest time that the other end may be silent while bytes are still buffered for it, milliseconds. */
const SENDING_MS_MAX = 30_000

/**
 * The size limit of a client's first frame. It is this large because the hello lists all deliveries that the client
 * holds.
 */
const FIRST_FRAME_BYTES_MAX = 1024 * 1024 + 128 * 1024
/** WebSocket's code for a message that is too large (RFC 6455 §7.4.1). */
const TOO_LARGE = 1009

/** One end of a message socket, over TCP or within the process (node/listeners/in-process-socket.ts). */
export interface FrameSocket {
  readonly open: boolean
  /** The IP address of the other end. Undefined within the process. */
  readonly address?: string | undefined
  readonly port?: number | undefined
  /** If an adapter lets several TCP connections share this socket, the connections that are open. */
  readonly sharedBy?: ReadonlySet<NetSocket> | undefined
  /** The present state of the AMQP connection that an adapter serves through this socket. */
  readonly amqp?: SocketDetails['amqp']
  /** The name that an adapter's client has given itself, which may change after its login. */
  readonly clientName?: string | undefined
  /** When an adapter's client connected, by `systemClock`, if that may be long before its login. */
  readonly openedMs?: number | undefined
  /** True if the other end is in this process. */
  readonly isLocal?: boolean
  /** True if the client has dialed another address than the node's own, such as that of a load balancer. */
  readonly isIndirect?: boolean
  /** True if `watch` has terminated the socket. The other end may be dead, or only blocked. */
  readonly wasSilent?: boolean
  /** The name of the adapter at the other end. Undefined if the other end is a user of the SDK. */
  readonly protocol?: string | undefined
  /** True if the other end never resumes its session on another socket. */
  readonly isFinal?: boolean
  /** The access key whose signature an adapter has verified. Only a socket within the process can have one. */
  readonly accessKeyId?: string | undefined
  /**
   * The user whose login the node has already verified, as `Access` returned it. Pass it on whole: a trusted identity has
   * its deadline in further fields. Only an in-process socket can have this field.
   */
  readonly verifiedUser?:
    | { readonly name: string; readonly principal?: string | undefined; readonly proof?: string }
    | undefined
  /** True if several logins of `verifiedUser` share this socket within the process, and each request names its caller. */
  readonly namesCallers?: boolean | undefined
  /** Bytes that are buffered in this process for the other end. */
  readonly bufferedBytes: number
  /** The part of `bufferedBytes` that is in an adapter's socket. The adapter counts it toward the send budget. */
  readonly adapterBytes?: number
  /**
   * Handles binary frames. `fail` is called if this function throws, or if a text frame arrives. Each step of a
   * handshake sets the function for the next step.
   */
  receive: (frame: Uint8Array) => void
  /** Called for invalid bytes from the other end. A violated invariant is not passed here; it ends the process. */
  fail: (error: unknown) => void
  /**
   * Sends a frame, or silently drops it if the socket is not open; `onClose` reports that case. The bytes may be
   * written later, so the caller must not change them.
   */
  send(frame: Uint8Array): void
  /**
   * Sends one frame that is given in several buffers. This method is optional, so callers use the function `sendParts`,
   * which falls back to `send`.
   */
  sendParts?(parts: ByteParts): void
  onClose(handler: () => void): void
  onDrain(handler: () => void): void
  pause(): void
  resume(): void
  /** Closes gracefully: buffered frames are written first. */
  close(code: number, reason: string): void
  /** Closes the socket at once, and discards buffered frames. */
  terminate(): void
  /** Sends WebSocket pings, and terminates the socket if nothing arrives for a whole interval. */
  watch(intervalMs: number, isExcused?: () => boolean): void
}

export function sendParts(socket: FrameSocket, parts: ByteParts): void {
  if (socket.sendParts === undefined) socket.send(joinParts(parts))
  else socket.sendParts(parts)
}

/** Whether `sendParts` copies this part before it returns, so that the caller may then reuse the part's bytes. */
export function isCopiedWhenSent(part: Uint8Array): boolean {
  return part.length < VIEW_BYTES_MIN
}

export class WebFrameSocket implements FrameSocket {
  readonly #socket: WebSocket
  readonly #net: NetSocket
  readonly #writer: FrameWriter

  wasSilent = false
  isIndirect = false
  receive: (frame: Uint8Array) => void = () => {}
  fail: (error: unknown) => void = () => this.terminate()

  /** `isAccepted` is true for the server end of the WebSocket. The client end masks its frames. */
  constructor(socket: WebSocket, net: NetSocket, isAccepted: boolean) {
    this.#socket = socket
    this.#net = net
    this.#writer = new FrameWriter(socket, net, isAccepted)
    if (isAccepted) readSmallFrames(socket, net, true)
    else socket.once('open', () => readSmallFrames(socket, net, false))
    net.setNoDelay(true)
    // An error of ws (a bad or oversized frame, a reset) is always followed by a close. Without a listener it would end
    // the process.
    socket.on('error', () => {})
    socket.on('message', (data: RawData, isBinary: boolean) => {
      try {
        if (!isBinary || !(data instanceof Uint8Array)) throw new RangeError('not a binary frame')
        this.receive(data)
      } catch (error) {
        if (isInvariantError(error)) throw error
        this.#failSafely(error)
      }
    })
  }

  /** Closes the socket if its first frame is too long. Otherwise an unauthenticated client could fill the memory. */
  limitFirstFrame(): void {
    const net = this.#net
    const end = net.bytesRead + FIRST_FRAME_BYTES_MAX
    const check = () => {
      if (net.bytesRead <= end) return
      stop()
      this.pause()
      this.close(TOO_LARGE, 'the first frame is too long')
    }
    const stop = () => void net.off('data', check)
    net.on('data', check)
    this.#socket.once('message', stop)
  }

  #failSafely(error: unknown): void {
    try {
      this.fail(error)
    } catch {
      this.terminate()
    }
  }

  get open(): boolean {
    return this.#socket.readyState === this.#socket.OPEN
  }

  get port(): number | undefined {
    return this.#net.remotePort
  }

  get address(): string | undefined {
    return this.#net.remoteAddress
  }

  get bufferedBytes(): number {
    return this.#socket.bufferedAmount
  }

  send(frame: Uint8Array): void {
    this.#writer.send(frame)
  }

  sendParts(parts: ByteParts): void {
    this.#writer.sendParts(parts)
  }

  onClose(handler: (why?: string) => void): void {
    this.#socket.once('close', (_code, reason) => handler(reason.toString()))
  }

  onDrain(handler: () => void): void {
    this.#net.on('drain', handler)
  }

  pause(): void {
    this.#socket.pause()
  }

  resume(): void {
    this.#socket.resume()
  }

  close(code: number, reason: string): void {
    // The reason may quote text from the other end. A close frame holds 123 bytes, so the text is truncated, and
    // characters of more than one byte are replaced.
    this.#writer.close(code, reason.replace(/[^\x20-\x7e]/g, '?').slice(0, CLOSE_REASON_BYTES_MAX))
    setTimeout(() => this.terminate(), CLOSE_MS).unref()
  }

  terminate(): void {
    this.#socket.terminate()
  }

  answers(timeoutMs: number, done: (isAlive: boolean) => void): void {
    const nonce = randomBytes(8)
    const end = (isAlive: boolean) => {
      clearTimeout(timer)
      this.#socket.off('pong', onPong).off('close', closed)
      done(isAlive)
    }
    // Only a pong with this ping's nonce counts. A pong for an earlier keep-alive ping may have been buffered since
    // before the other process ended.
    const onPong = (answer: Buffer) => {
      if (answer.equals(nonce)) end(true)
    }
    const closed = () => end(false)
    const timer = setTimeout(closed, timeoutMs)
    this.#socket.on('pong', onPong).once('close', closed)
    if (this.open) this.#socket.ping(nonce)
  }

  watch(intervalMs: number, isExcused?: () => boolean): void {
    // Any received byte counts as a sign of life, since a large frame may take longer than an interval to arrive.
    let readBytes = -1
    let silentChecks = 0
    const check = () => {
      const { bytesRead } = this.#net
      // A paused socket reads nothing, not even pongs, so its silence does not count against the other end.
      silentChecks = bytesRead === readBytes && !this.#socket.isPaused && !isExcused?.() ? silentChecks + 1 : 0
      // The ping is queued behind the buffered bytes, so the pong may take as long as sending them.
      const sendingMs = Math.min(SENDING_MS_MAX, (1_000 * this.bufferedBytes) / SLOW_BYTES_PER_SECOND)
      if (silentChecks > sendingMs / intervalMs) {
        this.wasSilent ||= this.open
        return this.terminate()
      }
      readBytes = bytesRead
      if (this.open) this.#socket.ping()
    }
    // After a stall of this process, pongs may be buffered. `setImmediate` lets them be read before the check.
    const timer = setInterval(() => setImmediate(check), intervalMs)
    this.#socket.once('close', () => clearInterval(timer))
  }
}

/** Rejects an upgrade with an HTTP error. The socket is then destroyed, since the HTTP server no longer manages it. */
export function refuseUpgrade(socket: Duplex, status: string): void {
  socket.once('finish', () => socket.destroy())
  socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`)
}
