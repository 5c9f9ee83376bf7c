/**
 * The accepting side of peer connections. It challenges each node that dials in, and passes the connection on once the
 * response proves the secret. If members use certificates, the node must also present the certificate of the member
 * that it claims to be, or for the address that it advertises. A node that makes a call gets its answer instead.
 */
import { encode } from '../../wire/values/msgpack.ts'
import { Acceptance, type MemberCall, type PeerIdentity } from './handshake.ts'
import { CALL_TIMEOUTS, type CallAnswer } from './member-calls.ts'
import type { MeshOptions, PeerSocket } from './mesh-options.ts'
import { PeerConnection } from './peer-connection.ts'

export interface ListenerHandlers {
  /** The address of a node that dials in. Undefined if the mesh will refuse that node. */
  urlOf(peer: PeerIdentity): string | undefined
  onConnection(connection: PeerConnection): void
  onCall(caller: PeerIdentity, call: MemberCall): Promise<CallAnswer>
}

export class Listener {
  readonly #options: MeshOptions
  readonly #handlers: ListenerHandlers
  readonly #sockets = new Set<PeerSocket>()

  constructor(options: MeshOptions, handlers: ListenerHandlers) {
    this.#options = options
    this.#handlers = handlers
  }

  accept(socket: PeerSocket): void {
    const { clock, handshakeTimeoutMs, logger, pingIntervalMs } = this.#options
    const acceptance = new Acceptance(this.#options)
    let cancelTimer = clock.setTimer(handshakeTimeoutMs, () => socket.terminate())
    this.#sockets.add(socket)
    socket.onClose(() => {
      cancelTimer()
      this.#sockets.delete(socket)
    })
    socket.fail = (error) => {
      logger.warn('refused a peer connection', { error: String(error) })
      socket.close(1008, String(error))
    }
    socket.receive = (frame) => {
      const { peer, call, reply } = acceptance.accept(frame)
      const url = call === undefined ? this.#handlers.urlOf(peer) : peer.url
      if (url !== undefined) socket.checkCertificate?.(url)
      else if (call !== undefined) throw new Error(`node '${peer.node}' has no address: set its option advertise`)
      cancelTimer()
      socket.send(reply)
      if (call === undefined) {
        socket.watch(pingIntervalMs, this.#options.excusesSilence)
        return this.#handlers.onConnection(new PeerConnection(peer, socket))
      }
      cancelTimer = clock.setTimer(CALL_TIMEOUTS * handshakeTimeoutMs, () => socket.terminate())
      socket.receive = () => socket.terminate()
      this.#handlers.onCall(peer, call).then((answer) => socket.open && socket.send(encode(answer)), socket.fail)
    }
    socket.send(acceptance.challenge())
  }

  stop(): void {
    for (const socket of this.#sockets) socket.terminate()
  }
}
