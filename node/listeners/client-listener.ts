/** The listener for SDK clients: WebSockets at /client. */
import type { IncomingMessage } from 'node:http'
import { Socket as NetSocket } from 'node:net'
import type { Duplex } from 'node:stream'
import { WebSocketServer } from 'ws'
import { limits } from '../../wire/limits.ts'
import { credentialsOf } from '../admin/index.ts'
import { socketIdentity } from '../auth/identity.ts'
import type { NodeConfig } from '../config/config.ts'
import { fault, type Gateway } from '../gateway/gateway.ts'
import { refuseUpgrade, WebFrameSocket } from '../net/frame-socket.ts'
import type { HttpPort } from './http-port.ts'
import type { Listener } from './listener.ts'
import { OriginGuard } from './origin-guard.ts'
import { isOwnAddress } from './own-address.ts'

/**
 * The WebSocket server closes a client's socket at once for a frame above this size. It is a little above the
 * protocol's frame limit, so that a slightly oversized frame gets an error with a code instead.
 */
const CLIENT_FRAME_BYTES_MAX = limits.frameBytesMax + 64 * 1024

export class ClientListener implements Listener {
  readonly #config: NodeConfig
  readonly #gateway: Pick<Gateway, 'adopt' | 'connections'>
  readonly #origins: OriginGuard
  readonly #shortage: () => string | undefined
  readonly #server = new WebSocketServer({
    noServer: true,
    perMessageDeflate: false,
    maxPayload: CLIENT_FRAME_BYTES_MAX,
  })

  /**
   * `shortage` is called for a new client, whose socket is already open. If the process lacks the resources to serve
   * that client, it returns the reason.
   */
  constructor(config: NodeConfig, gateway: Pick<Gateway, 'adopt' | 'connections'>, shortage: () => string | undefined) {
    this.#config = config
    this.#gateway = gateway
    this.#origins = new OriginGuard(config)
    this.#shortage = shortage
  }

  start(port: HttpPort): void {
    port.onUpgrade('/client', (request, socket, head) => this.#upgrade(request, socket, head))
  }

  #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const { connectionsMax } = this.#config
    const { host, origin } = request.headers
    if (origin !== undefined && !this.#origins.accepts(origin, host)) return refuseUpgrade(socket, '403 Forbidden')
    if (this.#gateway.connections >= connectionsMax) return refuseUpgrade(socket, '503 Service Unavailable')
    if (!(socket instanceof NetSocket)) return refuseUpgrade(socket, '400 Bad Request')
    // A proxy for single sign-on adds the token whichever page asks, so other pages on loopback must bring their own.
    const token =
      origin === undefined || this.#origins.isOwnOrListed(origin, host) ? credentialsOf(request).token : undefined
    this.#server.handleUpgrade(request, socket, head, (accepted) => {
      const frames = new WebFrameSocket(accepted, socket, true)
      frames.limitFirstFrame()
      frames.isIndirect = !isOwnAddress(host, socket, this.#config)
      const shortage = this.#shortage()
      if (shortage === undefined) return this.#gateway.adopt(frames, { token, identity: socketIdentity(socket) })
      // Reject the client with a fault frame. The client then tries its next server, or reports this reason if no
      // server is left.
      fault(frames, 'Overloaded', shortage)
    })
  }
}
