/**
 * The port of a node. HTTP requests and the WebSockets of clients and peers share it, and each door takes its part
 * here. The doors decide who may come in.
 */
import { createServer, type IncomingMessage, type RequestListener, type Server } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { MeshError } from '../../wire/errors.ts'
import { parseTarget } from '../admin/index.ts'
import { atMostEvery, systemClock } from '../base/clock.ts'
import { formatHostPort, type HostPort } from '../config/address.ts'
import type { Logger } from '../logging/logger.ts'
import type { Certificates } from '../net/tls/certificates.ts'
import { TlsGate } from '../net/tls/tls-gate.ts'
import { servePlainly } from './ignored-upgrade.ts'
import { refuseHttp } from './tls-required.ts'

/**
 * The longest time for a whole request, milliseconds. Node's HTTP server wants this to be no less than the time for the
 * headers.
 */
const REQUEST_MS = 300_000
/** An error that lasts is logged again after this time, milliseconds. */
const TELL_MS = 10_000

/** Takes the socket of a request that asked for another protocol. */
export type UpgradeHandler = (request: IncomingMessage, socket: Duplex, head: Buffer) => void

export interface HttpPortOptions {
  /** The longest time for the headers of a request, milliseconds. */
  readonly headersTimeoutMs: number
  readonly logger: Logger
  /** Absent: the port does not speak TLS. */
  readonly certificates?: Certificates | undefined
}

export class HttpPort {
  readonly #logger: Logger
  readonly #server: Server
  /** Reads requests from a connection. */
  readonly #serve: (socket: Duplex) => void
  readonly #upgrades = new Map<string, UpgradeHandler>()
  /** All sockets that were accepted and are open. The server itself forgets those that were upgraded. */
  readonly #sockets = new Set<Duplex>()
  #address: AddressInfo | undefined

  constructor({ headersTimeoutMs, logger, certificates }: HttpPortOptions) {
    this.#logger = logger
    this.#server = createServer({
      headersTimeout: headersTimeoutMs,
      requestTimeout: Math.max(REQUEST_MS, headersTimeoutMs),
      connectionsCheckingInterval: 1_000,
    })
    // The server's own listener reads HTTP from a connection. It is called here, because TLS may come first.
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
        serve: this.#serve,
        refuse: refuseHttp,
      })
    this.#server.on('connection', (socket: Socket) => {
      this.#sockets.add(socket)
      socket.once('close', () => this.#sockets.delete(socket))
      if (gate === undefined) this.#serve(socket)
      else gate.admit(socket)
    })
    this.#server.on('upgrade', (request, socket, head) => this.#upgrade(request, socket, head))
  }

  /** Answers all plain requests. */
  onRequest(handler: RequestListener): void {
    this.#server.on('request', handler)
  }

  /** Takes the sockets of requests for this path that ask for another protocol. */
  onUpgrade(path: string, handler: UpgradeHandler): void {
    this.#upgrades.set(path, handler)
  }

  /** Resolves when the port is open, before the first connection is accepted. Rejects with MeshError `Precondition`. */
  async listen({ host, port }: HostPort): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', (error: NodeJS.ErrnoException) => {
        const why = error.code === 'EADDRINUSE' ? `${formatHostPort({ host, port })} is in use` : error.message
        reject(new MeshError('Precondition', why, { cause: error }))
      })
      this.#server.listen(port, host, resolve)
    })
    this.#address = this.#server.address() as AddressInfo
    // The process may run out of descriptors, for example. Callers that are connected go on.
    const tell = atMostEvery(systemClock, TELL_MS, (error: Error) =>
      this.#logger.error('cannot accept connections', { error }),
    )
    this.#server.on('error', tell)
  }

  /** The address that the name to listen on has led to. Known since `listen`, and kept after `close`. */
  get address(): AddressInfo {
    return this.#address!
  }

  /** Sockets that were accepted and are open. */
  get sockets(): number {
    return this.#sockets.size
  }

  /** Accepts no more sockets than this. */
  limit(socketsMax: number): void {
    this.#server.maxConnections = socketsMax
  }

  /** Refuses everybody who connects from now on. Resolves when all sockets are closed. */
  close(): Promise<void> {
    return new Promise((resolve) => this.#server.close(() => resolve()))
  }

  /** Ends all sockets that are still open. */
  hangUp(): void {
    for (const socket of this.#sockets) socket.destroy()
  }

  #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const handler = this.#upgrades.get(parseTarget(request.url)?.pathname ?? '')
    if (handler === undefined) return servePlainly(this.#serve, request, socket, head)
    socket.on('error', () => {})
    handler(request, socket, head)
  }
}
