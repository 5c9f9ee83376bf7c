/** The options of the mesh, and the interfaces of the sockets and of the dial function that it uses. */
import type { Clock, GroupId, VoteRequest } from '../../raft/index.ts'
import type { Logger } from '../logging/logger.ts'
import type { FrameSocket } from '../net/frame-socket.ts'
import type { HandshakeOptions } from './handshake.ts'

export interface PeerSocket extends FrameSocket {
  /** Calls `handler` when the socket closes, with the reason that the other end gave, if any. */
  onClose(handler: (why?: string) => void): void
  /** The peer's wall-clock time minus this node's monotonic time. Undefined until the peer has sent its time. */
  readonly clockOffsetMs?: number | undefined
  /**
   * Pings the other end. `done` is called once: with false if there is no response within `timeoutMs`, or if the socket
   * closes.
   */
  answers(timeoutMs: number, done: (isAlive: boolean) => void): void
  /**
   * Throws an Error unless the other end has presented a certificate for the host of this URL. The method is absent if
   * this socket needs no certificate.
   */
  readonly checkCertificate?: ((url: string) => void) | undefined
}

export interface DialHandlers {
  /** Ends the dial, unless its socket has opened. */
  readonly signal?: AbortSignal | undefined
  onOpen(socket: PeerSocket): void
  /** Called when the connection is refused, because no process listens at the address. `onClose` is called next. */
  onRefused(): void
  /**
   * Called once, after all other handlers, even if the socket never opened. `why`: what went wrong, or the reason that
   * the other end gave, for log lines.
   */
  onClose(why?: string): void
}

export interface MeshOptions extends HandshakeOptions {
  readonly group: GroupId
  readonly clock: Clock
  /** Returns a number in [0, 1). */
  readonly random: () => number
  /**
   * Opens a socket to the node at `url`, and gives up after `timeoutMs` without an answer. It calls the handlers later,
   * never from within the call.
   */
  readonly dial: (url: string, timeoutMs: number, handlers: DialHandlers) => void
  readonly logger: Logger
  /** Bulk messages are dropped while more than this many unsent bytes are buffered for a peer. */
  readonly bufferBytesMax: number
  readonly handshakeTimeoutMs: number
  /** How often each connection is pinged, milliseconds. It is closed after about twice this time of silence. */
  readonly pingIntervalMs: number
  /** While this returns true, no connection is closed for its silence. The mesh sets it when it is created. */
  readonly excusesSilence?: () => boolean
  /** Called with each vote request of another node before Raft gets it, to warn about differing member lists. */
  readonly onVoteRequest?: (request: VoteRequest) => void
}
