/** The port of one adapter: listens, reads PROXY headers, terminates TLS, limits connections, and drains them on stop. */
import { createServer, type Server, type Socket } from 'node:net'
import { atMostEvery, systemClock } from '../../base/clock.ts'
import { formatHostPort, type HostPort } from '../../config/address.ts'
import type { NodeConfig } from '../../config/config.ts'
import { refuseWith } from '../../listeners/tls-required.ts'
import { openPort } from '../../net/listen.ts'
import { proxyGate } from '../../net/proxy/proxy-gate.ts'
import type { Certificates } from '../../net/tls/certificates.ts'
import { TlsGate } from '../../net/tls/tls-gate.ts'
import type { Adapter, AdapterHost, ConnectionRejection, ProtocolHandler } from './adapter.ts'

export { refuseWith }

/** The interval at which a persistent error is logged, milliseconds. */
const LOG_INTERVAL_MS = 10_000

export const AT_CONNECTION_LIMIT = 'this node has as many clients as it may have'

export interface TcpServerOptions {
  readonly name: string
  readonly adapter: Adapter
  readonly host: AdapterHost
  readonly listen: HostPort
  readonly certificates: Certificates | undefined
  /**
   * Returns why the node cannot accept another client, or undefined if it can. Call it when the new socket is already
   * open.
   */
  readonly whyFull: () => string | undefined
}

export class TcpServer {
  readonly #options: TcpServerOptions
  readonly #config: NodeConfig
  readonly #server: Server = createServer()
  readonly #sockets = new Set<Socket>()
  #handler: ProtocolHandler | undefined
  #port: number

  constructor(options: TcpServerOptions) {
    this.#options = options
    this.#config = options.host.config
    this.#port = options.listen.port
  }

  get sockets(): number {
    return this.#sockets.size
  }

  /** The listening address. After `start`, it has the bound port in place of port 0. */
  get address(): HostPort {
    return { host: this.#options.listen.host, port: this.#port }
  }

  /** Loads the adapter and opens its port. Rejects with MeshError `Precondition` if the port cannot be opened. */
  async start(): Promise<void> {
    const { adapter, host, listen, name } = this.#options
    const { logger } = this.#config
    this.#handler = (await adapter.load()).createHandler(host)
    const accept = proxyGate(this.#config, this.#acceptor(this.#handler))
    this.#server.on('connection', (socket) => {
      this.#sockets.add(socket)
      socket.once('close', () => this.#sockets.delete(socket))
      accept(socket)
    })
    this.#port = (await openPort(this.#server, listen, `${name}.listen: `)).port
    this.#handler.start?.(this.address)
    const logError = (error: Error) => logger.error(`cannot accept ${adapter.protocol} connections`, { error })
    this.#server.on('error', atMostEvery(systemClock, LOG_INTERVAL_MS, logError))
    logger.info(`the node listens for ${adapter.protocol}`, { address: formatHostPort(this.address) })
  }

  /** Resolves when all connections are closed. May be called after a failed `start`, or without one. */
  async stop(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()))
    await this.#handler?.drain(this.#config.drainMs)
    for (const socket of this.#sockets) socket.destroy()
    await closed
  }

  #acceptor(handler: ProtocolHandler): (socket: Socket) => void {
    const { adapter, certificates, whyFull } = this.#options
    const { connectionsMax, handshakeTimeoutMs, logger } = this.#config
    const logRejection = atMostEvery(systemClock, LOG_INTERVAL_MS, (fields: Readonly<Record<string, unknown>>) =>
      logger.warn(`rejected a connection for ${adapter.protocol}`, fields),
    )
    const reject = (socket: Socket, rejection: ConnectionRejection): void => {
      logRejection({ from: socket.remoteAddress, reason: rejection.reason })
      refuseWith(socket, handler.encodeRejection(rejection))
    }
    const serve = (socket: Socket): void => {
      socket.setNoDelay(true)
      const why = this.#sockets.size <= connectionsMax ? whyFull() : AT_CONNECTION_LIMIT
      if (why === undefined) return handler.serve(socket)
      reject(socket, { reason: 'connection-limit', message: `${why}: try another one` })
    }
    if (certificates === undefined) return serve
    const refuse = (socket: Socket): void => {
      const message = `this port takes only connections with TLS: write ${adapter.schemes.tls}://`
      reject(socket, { reason: 'tls-required', message })
    }
    const gate = new TlsGate({
      certificates,
      handshakeTimeoutMs,
      logger,
      // Browsers call an adapter that speaks HTTP, and each of its requests has credentials of its own.
      hasCertificateLogin: adapter.schemes.tls !== 'https',
      serve,
      refuse: adapter.acceptsPlain ? serve : refuse,
    })
    return (socket) => gate.admit(socket)
  }
}
