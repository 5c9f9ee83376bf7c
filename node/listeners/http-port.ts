/**
 * The main port of a node, shared by HTTP requests and the WebSockets of clients and peers. Each listener registers its
 * handler here and does its own admission checks.
 */
import type { IncomingMessage, RequestListener, Server } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { parseTarget } from '../admin/index.ts'
import { atMostEvery, systemClock } from '../base/clock.ts'
import { createServer } from '../base/http.ts'
import type { HostPort } from '../config/address.ts'
import type { Logger } from '../logging/logger.ts'
import { openPort } from '../net/listen.ts'
import { HEADER_MISSING, type ProxyConfig, proxyGate } from '../net/proxy/proxy-gate.ts'
import type { Certificates } from '../net/tls/certificates.ts'
import { TlsGate, tcpSocketOf } from '../net/tls/tls-gate.ts'
import { refuseHttp } from './tls-required.ts'

/** Node requires the timeout for a whole request to be at least as long as the timeout for the headers. */
const REQUEST_MS = 300_000
/** Failures to accept a connection are logged at most once in this many milliseconds. */
const LOG_INTERVAL_MS = 10_000

/**
 * The size of a request's headers. A proxy for single sign-on sends a provider's token up to twice, its groups once more,
 * and session cookies of about three times its size.
 */
const HEADER_BYTES_MAX = 128 * 1024
/** These need no login and no client's address. A kubelet calls them from an address that a balancer also uses. */
const PROBE_PATHS = ['/livez', '/healthz', '/readyz']

export const PEER_PATH = '/peer'

/** Handles an HTTP request to upgrade to a WebSocket, and owns the request's socket from then on. */
export type UpgradeHandler = (request: IncomingMessage, socket: Duplex, head: Buffer) => void

export class HttpPort {
  readonly #logger: Logger
  readonly #server: Server
  /** Passes a connected socket to the HTTP server, which then parses requests from it. */
  readonly #serve: (socket: Duplex) => void
  readonly #upgrades = new Map<string, UpgradeHandler>()
  /** All open sockets. The HTTP server itself stops tracking a socket once it is upgraded. */
  readonly #sockets = new Set<Duplex>()
  /** The connections from a balancer's address without a PROXY header. Only a member or a probe may make one. */
  readonly #headerless = new WeakSet<Socket>()
  #address: AddressInfo | undefined

  constructor(config: ProxyConfig, certificates?: Certificates) {
    const { handshakeTimeoutMs: headersTimeoutMs, logger } = config
    this.#logger = logger
    this.#server = createServer({
      maxHeaderSize: HEADER_BYTES_MAX,
      headersTimeout: headersTimeoutMs,
      requestTimeout: Math.max(REQUEST_MS, headersTimeoutMs),
      connectionsCheckingInterval: 1_000,
      // Any other offer is ignored (RFC 9110 §7.8), such as `h2c`, which Java's HttpClient sends with its first request.
      shouldUpgradeCallback: (request) => this.#upgradeHandlerOf(request) !== undefined,
    })
    // Take over the server's built-in connection listener, which parses HTTP, so that a TLS handshake can come first.
    const [readHttp] = this.#server.listeners('connection') as [(socket: Duplex) => void]
    this.#server.removeAllListeners('connection')
    this.#serve = (socket) => readHttp.call(this.#server, socket)
    const gate =
      certificates &&
      new TlsGate({
        certificates,
        handshakeTimeoutMs: headersTimeoutMs,
        logger,
        protocols: ['http/1.1'],
        hasMembers: true,
        hasCertificateLogin: true,
        serve: this.#serve,
        refuse: refuseHttp,
      })
    const admit = gate === undefined ? this.#serve : (socket: Socket) => gate.admit(socket)
    const accept = proxyGate(config, admit, (socket) => {
      this.#headerless.add(socket)
      admit(socket)
    })
    this.#server.on('connection', (socket: Socket) => {
      this.#sockets.add(socket)
      socket.once('close', () => this.#sockets.delete(socket))
      accept(socket)
    })
    this.#server.on('upgrade', (request, socket, head) => {
      socket.on('error', () => {})
      this.#upgradeHandlerOf(request)!(request, socket, head)
    })
  }

  onRequest(handler: RequestListener): void {
    this.#server.on('request', (request, response) => {
      const isAdmitted =
        !this.#headerless.has(tcpSocketOf(request.socket)) ||
        PROBE_PATHS.includes(parseTarget(request.url)?.pathname ?? '')
      if (isAdmitted) return handler(request, response)
      response.writeHead(400, { 'Content-Type': 'application/json; charset=utf-8', Connection: 'close' })
      response.end(`${JSON.stringify({ error: { code: 'Precondition', message: HEADER_MISSING } })}\n`)
    })
  }

  onUpgrade(path: string, handler: UpgradeHandler): void {
    this.#upgrades.set(path, handler)
  }

  /**
   * Opens the port, and resolves before the first connection is accepted. Rejects with MeshError `Precondition` if the
   * port cannot be opened, for example because it is in use.
   */
  async listen(address: HostPort): Promise<void> {
    this.#address = await openPort(this.#server, address)
    // An accept can fail, for example without free file descriptors. Existing connections are not affected.
    const logError = atMostEvery(systemClock, LOG_INTERVAL_MS, (error: Error) =>
      this.#logger.error('cannot accept connections', { error }),
    )
    this.#server.on('error', logError)
  }

  /** The bound address. Available after `listen`, and still after `close`. */
  get address(): AddressInfo {
    return this.#address!
  }

  get sockets(): number {
    return this.#sockets.size
  }

  limit(socketsMax: number): void {
    this.#server.maxConnections = socketsMax
  }

  close(): Promise<void> {
    return new Promise((resolve) => this.#server.close(() => resolve()))
  }

  destroySockets(): void {
    for (const socket of this.#sockets) socket.destroy()
  }

  #upgradeHandlerOf(request: IncomingMessage): UpgradeHandler | undefined {
    const path = parseTarget(request.url)?.pathname ?? ''
    const isAdmitted = path === PEER_PATH || !this.#headerless.has(tcpSocketOf(request.socket))
    return isAdmitted ? this.#upgrades.get(path) : undefined
  }
}
