/**
 * The dialing side of one peer connection. It redials at once when a long-lived connection closes, and otherwise with
 * exponential backoff and jitter. A connection that closes right after its handshake counts as a failure: the peer does
 * not list this node, or another process has this node's id. A refused connection is reported as evidence that the
 * peer's process is down.
 *
 * A dial that gets no answer may be lost, or it may wait in the peer's accept queue behind thousands of clients. Each new
 * dial would start at the end of that queue. So after a timeout, one long dial waits beside the usual ones.
 */
import { Dialing } from './handshake.ts'
import type { MeshOptions, PeerSocket } from './mesh-options.ts'
import { PeerConnection } from './peer-connection.ts'

const BACKOFF_MS_MIN = 20
const BACKOFF_MS_MAX = 1000
/** A connection that lived this long is redialed without backoff. Milliseconds. */
const CONNECTION_MS_MIN = 1000
/**
 * A peer must be unreachable for this many milliseconds before that is logged, since members start one after the other.
 */
const LOG_AFTER_MS = 3_000
/** A long dial waits for this many handshake timeouts. */
const LONG_DIAL_TIMEOUTS = 12

export interface DialerHandlers {
  onConnection(connection: PeerConnection): void
  onRefused(): void
}

export class Dialer {
  readonly #options: MeshOptions
  readonly #peer: string
  #url: string
  readonly #handlers: DialerHandlers
  #backoffMs = BACKOFF_MS_MIN
  /** When the latest connection was made, monotonic milliseconds. */
  #connectedAtMs = 0
  /** Cancels the timer for the next dial. It is set only while the dialer waits in a backoff. */
  #cancelTimer: (() => void) | undefined
  /** Since when there has been no connection, monotonic milliseconds. */
  #failingSinceMs: number | undefined
  /** Counts the connections. Each makes the dials that began before it obsolete. */
  #epoch = 0
  /** Set while a long dial is waiting. */
  #longDial: AbortController | undefined
  #stopped = false

  constructor(options: MeshOptions, peer: string, url: string, handlers: DialerHandlers) {
    this.#options = options
    this.#peer = peer
    this.#url = url
    this.#handlers = handlers
  }

  start(): void {
    this.#dial()
  }

  stop(): void {
    this.#stopped = true
    this.#longDial?.abort()
    this.#cancelTimer?.()
  }

  get url(): string {
    return this.#url
  }

  /** Later dials go to this address. */
  moveTo(url: string): void {
    this.#url = url
    this.#backoffMs = BACKOFF_MS_MIN
    this.#failingSinceMs = undefined
    this.dialNow()
  }

  /** Called when the dialed connection closes. */
  redial(): void {
    if (this.#options.clock.now() - this.#connectedAtMs < CONNECTION_MS_MIN) return this.#retry()
    this.#backoffMs = BACKOFF_MS_MIN
    this.#dial()
  }

  /** Ends the backoff early, because the peer is probably reachable now. */
  dialNow(): void {
    if (this.#cancelTimer === undefined) return
    this.#cancelTimer()
    this.#dial()
  }

  #dial(): void {
    this.#cancelTimer = undefined
    if (this.#stopped) return
    const { clock, handshakeTimeoutMs } = this.#options
    const startMs = clock.now()
    this.#attempt(handshakeTimeoutMs, (why) => {
      this.#logFailure(why)
      this.#retry()
      // A timer may fire a little early.
      if (clock.now() - startMs > 0.9 * handshakeTimeoutMs) this.#dialLong()
    })
  }

  #dialLong(): void {
    if (this.#stopped || this.#longDial !== undefined) return
    this.#longDial = new AbortController()
    const timeoutMs = LONG_DIAL_TIMEOUTS * this.#options.handshakeTimeoutMs
    this.#attempt(timeoutMs, () => (this.#longDial = undefined), this.#longDial.signal)
  }

  /** `onFailure` is not called if this or another dial has made a connection meanwhile. */
  #attempt(timeoutMs: number, onFailure: (why?: string) => void, signal?: AbortSignal): void {
    const [epoch, url] = [this.#epoch, this.#url]
    const isObsolete = () => epoch !== this.#epoch || url !== this.#url
    let refusal: string | undefined
    this.#options.dial(url, timeoutMs, {
      signal,
      onOpen: (socket) => this.#handshake(socket, isObsolete, (why) => (refusal = why)),
      onRefused: () => {
        if (!this.#stopped && !isObsolete()) this.#handlers.onRefused()
      },
      onClose: (why) => {
        if (epoch === this.#epoch) onFailure(refusal ?? why)
      },
    })
  }

  #logFailure(why = ''): void {
    if (this.#stopped) return
    const { clock, logger } = this.#options
    this.#failingSinceMs ??= clock.now()
    if (clock.now() - this.#failingSinceMs < LOG_AFTER_MS) return
    const reason = why.replace(/^Error: /, '') || 'it closed the connection without giving a reason'
    logger.warn('cannot reach a member', { peer: this.#peer, url: this.#url, why: reason })
  }

  #handshake(socket: PeerSocket, isObsolete: () => boolean, onRefusal: (why: string) => void): void {
    const { clock, handshakeTimeoutMs, logger, pingIntervalMs } = this.#options
    const handshake = new Dialing(this.#options, this.#peer)
    const cancelTimer = clock.setTimer(handshakeTimeoutMs, () => socket.terminate())
    socket.onClose(cancelTimer)
    const abandon = () => {
      // The peer may have sent further frames already, which would be parsed as handshake replies.
      socket.receive = () => {}
      socket.terminate()
    }
    socket.fail = (error) => {
      logger.warn('peer handshake failed', { peer: this.#peer, error: String(error) })
      onRefusal(String(error))
      abandon()
    }
    socket.receive = (challenge) => {
      // Given an answer, the peer would replace the connection that another dial has made.
      if (isObsolete()) return abandon()
      socket.send(handshake.answer(challenge))
      socket.receive = (reply) => {
        const peer = handshake.complete(reply)
        cancelTimer()
        if (this.#stopped || isObsolete()) return abandon()
        this.#endOtherDials()
        this.#connectedAtMs = clock.now()
        this.#failingSinceMs = undefined
        socket.watch(pingIntervalMs, this.#options.excusesSilence)
        this.#handlers.onConnection(new PeerConnection(peer, socket))
      }
    }
  }

  #endOtherDials(): void {
    this.#epoch++
    this.#cancelTimer?.()
    this.#longDial?.abort()
    this.#cancelTimer = this.#longDial = undefined
  }

  #retry(): void {
    if (this.#stopped) return
    const { clock, random } = this.#options
    const backoffMs = this.#backoffMs * (0.5 + random() / 2)
    this.#backoffMs = Math.min(2 * this.#backoffMs, BACKOFF_MS_MAX)
    this.#cancelTimer = clock.setTimer(backoffMs, () => this.#dial())
  }
}
