/**
 * The accepting side of peer connections. It challenges each node that dials in, and passes the connection on once the
 * response proves the secret. If members use certificates, the node must also present the certificate of the member
 * that it claims to be.
 */
import { Acceptance } from './handshake.ts'
import type { MeshOptions, PeerSocket } from './mesh-options.ts'
import { PeerConnection } from './peer-connection.ts'

export class Listener {
  readonly #options: MeshOptions
  readonly #onConnection: (connection: PeerConnection) => void
  readonly #sockets = new Set<PeerSocket>()

  constructor(options: MeshOptions, onConnection: (connection: PeerConnection) => void) {
    this.#options = options
    this.#onConnection = onConnection
  }

  accept(socket: PeerSocket): void {
    const { clock, handshakeTimeoutMs, logger, peers, pingIntervalMs } = this.#options
    const acceptance = new Acceptance(this.#options)
    const cancelTimer = clock.setTimer(handshakeTimeoutMs, () => socket.terminate())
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
      const { peer, reply } = acceptance.accept(frame)
      // A node without a configured URL needs no certificate check, because the mesh refuses it anyway.
      const url = peers.get(peer.node)
      if (url !== undefined) socket.checkCertificate?.(url)
      cancelTimer()
      socket.send(reply)
      socket.watch(pingIntervalMs, this.#options.excusesSilence)
      this.#onConnection(new PeerConnection(peer, socket))
    }
    socket.send(acceptance.challenge())
  }

  stop(): void {
    for (const socket of this.#sockets) socket.terminate()
  }
}
