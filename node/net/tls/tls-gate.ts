/**
 * Accepts the connections of a TLS port. The first byte shows whether a connection uses TLS. If the operator allows it,
 * plaintext connections are served too, so that a cluster can migrate to TLS node by node.
 *
 * A client certificate is requested only from members, because a browser aborts its WebSocket on such a request. The
 * ClientHello distinguishes the two: browsers offer ALPN protocols, and members of all releases offer none.
 */
import type { Socket } from 'node:net'
import { createServer, type Server } from 'node:tls'
import type { Logger } from '../../logging/logger.ts'
import type { Certificates } from './certificates.ts'
import { firstRecordBytes, offersProtocols, TLS_HANDSHAKE } from './client-hello.ts'

export interface TlsGateOptions {
  readonly certificates: Certificates
  /** The timeout for receiving the first TLS record, in milliseconds. The handshake then gets the same time again. */
  readonly handshakeTimeoutMs: number
  readonly logger: Logger
  /** The supported ALPN protocols. Default: no ALPN. */
  readonly protocols?: string[]
  /** Whether other members dial this port. */
  readonly hasMembers?: boolean
  /** Serves a connection once its TLS handshake is complete, or a plaintext connection if those are allowed. */
  readonly serve: (socket: Socket) => void
  /** Sends an explanation to a plaintext caller, and closes the connection. */
  readonly refuse: (socket: Socket) => void
}

export class TlsGate {
  readonly #options: TlsGateOptions
  readonly #server: Server
  /** The TLS server that requests a client certificate from members. Undefined if no caller of this port needs one. */
  readonly #memberServer: Server | undefined

  constructor(options: TlsGateOptions) {
    this.#options = options
    this.#server = this.#makeServer(false)
    const hasCa = options.certificates.current.ca !== undefined
    this.#memberServer = options.hasMembers && hasCa ? this.#makeServer(true) : undefined
  }

  /** Reads a new connection's first bytes, and starts TLS, or else serves or refuses the connection as plain text. */
  admit(socket: Socket): void {
    const close = () => socket.destroy()
    // This timer limits the whole wait for the first record. The socket's own timeout would start again with each byte.
    const timer = setTimeout(close, this.#options.handshakeTimeoutMs).unref()
    socket.on('error', close).once('end', close)
    socket.once('close', () => clearTimeout(timer))
    let first: Buffer = Buffer.alloc(0)
    const read = () => {
      const more: Buffer | null = socket.read()
      if (more === null) return
      first = Buffer.concat([first, more])
      if (first[0] === TLS_HANDSHAKE && first.length < firstRecordBytes(first)) return
      clearTimeout(timer)
      socket.off('readable', read).off('end', close)
      socket.unshift(first)
      this.#route(socket, first)
    }
    socket.on('readable', read)
  }

  #route(socket: Socket, first: Buffer): void {
    if (first[0] === TLS_HANDSHAKE) {
      const server = this.#memberServer === undefined || offersProtocols(first) ? this.#server : this.#memberServer
      server.emit('connection', socket)
    } else if (this.#options.certificates.plain === 'allow') this.#options.serve(socket)
    else this.#options.refuse(socket)
  }

  #makeServer(requestCert: boolean): Server {
    const { certificates, handshakeTimeoutMs, logger, protocols, serve } = this.#options
    const server = createServer({
      ...certificates.current,
      ...(protocols && { ALPNProtocols: protocols }),
      handshakeTimeout: handshakeTimeoutMs,
      requestCert,
      // Do not require a client certificate: ordinary clients without ALPN look like cluster members here, but have no
      // certificate. The peer listener checks the certificates of members after the handshake.
      rejectUnauthorized: false,
    })
    server.on('secureConnection', serve)
    server.on('tlsClientError', (error, socket) => {
      logger.debug('a TLS handshake failed', { from: socket.remoteAddress, error })
      socket.destroy()
    })
    certificates.onChange(() => server.setSecureContext(certificates.current))
    return server
  }
}
