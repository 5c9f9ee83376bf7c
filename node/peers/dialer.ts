/**
 * The dialing side of one peer connection. It redials at once when a long-lived connection closes, and otherwise with
 * exponential backoff and jitter. A connection that closes right after its handshake counts as a failure: the peer does
 * not list this node, or another process has this node's id. A refused connection is reported as evidence that the
 * peer's process is down.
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
    const { dial, handshakeTimeoutMs } = this.#options
    let connected = false
    let refusal: string | undefined
    dial(this.#url, handshakeTimeoutMs, {
      onOpen: (socket) =>
        this.#handshake(
          socket,
          () => (connected = true),
          (why) => (refusal = why),
        ),
      onRefused: () => {
        if (!this.#stopped) this.#handlers.onRefused()
      },
      onClose: (why) => {
        if (connected) return
        this.#logFailure(refusal ?? why)
        this.#retry()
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

  #handshake(socket: PeerSocket, onConnected: () => void, onRefusal: (why: string) => void): void {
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
      socket.send(handshake.answer(challenge))
      socket.receive = (reply) => {
        const peer = handshake.complete(reply)
        cancelTimer()
        if (this.#stopped) return abandon()
        onConnected()
        this.#connectedAtMs = clock.now()
        this.#failingSinceMs = undefined
        socket.watch(pingIntervalMs, this.#options.excusesSilence)
        this.#handlers.onConnection(new PeerConnection(peer, socket))
      }
    }
  }

  #retry(): void {
    if (this.#stopped) return
    const { clock, random } = this.#options
    const backoffMs = this.#backoffMs * (0.5 + random() / 2)
    this.#backoffMs = Math.min(2 * this.#backoffMs, BACKOFF_MS_MAX)
    this.#cancelTimer = clock.setTimer(backoffMs, () => this.#dial())
  }
}
