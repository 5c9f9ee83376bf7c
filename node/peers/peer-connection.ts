/**
 * One authenticated socket to a peer. The writes of one event-loop turn are batched into as few messages as possible.
 */
import { queueFlush } from '../../client/ws/flush-queue.ts'
import { limits } from '../../wire/limits.ts'
import { sendParts } from '../net/frame-socket.ts'
import { EnvelopeWriter } from './envelope.ts'
import type { PeerIdentity } from './handshake.ts'
import type { PeerSocket } from './mesh-options.ts'

/**
 * Batched envelopes are sent as soon as they reach this size, so that no WebSocket message comes near the size limit of
 * the receiving node.
 */
const MESSAGE_BYTES_TARGET = 1024 * 1024
/**
 * The size limit of a message between nodes. It has room for a full batch of envelopes and one append request with the
 * largest entry.
 */
export const PEER_MESSAGE_BYTES_MAX = 4 * MESSAGE_BYTES_TARGET + limits.frameBytesMax

/** WebSocket's code for a policy that forbids the connection (RFC 6455 §7.4.1). */
const REFUSED = 1008

export class PeerConnection {
  readonly peer: PeerIdentity
  readonly #socket: PeerSocket
  readonly #writer = new EnvelopeWriter()
  #scheduled = false

  constructor(peer: PeerIdentity, socket: PeerSocket) {
    this.peer = peer
    this.#socket = socket
  }

  get open(): boolean {
    return this.#socket.open
  }

  get bufferedBytes(): number {
    return this.#socket.bufferedBytes
  }

  get clockOffsetMs(): number | undefined {
    return this.#socket.clockOffsetMs
  }

  write(add: (writer: EnvelopeWriter) => void): void {
    add(this.#writer)
    if (this.#writer.bytes >= MESSAGE_BYTES_TARGET) this.#flush()
    else if (!this.#scheduled) {
      this.#scheduled = true
      // The flush runs after the synchronous work of this event-loop turn, such as Raft's sending and applying, and
      // before the next event.
      queueFlush(() => {
        this.#scheduled = false
        this.#flush()
      })
    }
  }

  #flush(): void {
    if (!this.#writer.empty) sendParts(this.#socket, this.#writer.take())
  }

  /** If the handler throws, as on bad bytes, this connection closes. */
  onMessage(handler: (message: Uint8Array) => void): void {
    this.#socket.receive = handler
    this.#socket.fail = (error) => this.#socket.close(1002, String(error))
  }

  /** Calls `handler` when the connection closes, with the reason that the other end gave, or '' if it gave none. */
  onClose(handler: (why: string) => void): void {
    this.#socket.onClose((why = '') => handler(why))
  }

  ping(timeoutMs: number, done: (isAlive: boolean) => void): void {
    this.#socket.answers(timeoutMs, done)
  }

  /**
   * Stops reading until `resume` is called. The peer may send right after the handshake, and its messages must wait
   * while the mesh decides whether to keep this connection.
   */
  pause(): void {
    this.#socket.pause()
  }

  resume(): void {
    this.#socket.resume()
  }

  refuse(why: string): void {
    this.#flush()
    this.#socket.receive = () => {}
    this.#socket.close(REFUSED, why)
  }

  close(): void {
    this.#socket.terminate()
  }
}
