/**
 * Accepts the connections of a TLS port. The first byte shows whether a connection uses TLS. If the operator allows it,
 * plaintext connections are served too, so that a cluster can migrate to TLS node by node.
 *
 * On the main port, a certificate is requested only from callers that offer no ALPN protocols, because a browser aborts
 * its WebSocket on such a request. Browsers offer them, and neither the SDK nor members of any release do.
 */
import { constants } from 'node:crypto'
import type { Socket } from 'node:net'
import { createServer, type SecureContextOptions, type Server, type TLSSocket } from 'node:tls'
import { setSocketIdentity } from '../../auth/identity.ts'
import { atMostEvery, systemClock } from '../../base/clock.ts'
import type { Logger } from '../../logging/logger.ts'
import { peek } from '../peek.ts'
import { setRemote } from '../proxy/proxy-gate.ts'
import type { Certificates } from './certificates.ts'
import { identityOf, problemOf } from './client-certificate.ts'
import { firstRecordBytes, offersProtocols, TLS_HANDSHAKE } from './client-hello.ts'

const LOG_INTERVAL_MS = 10_000

export interface TlsGateOptions {
  readonly certificates: Certificates
  /** The timeout for receiving the first TLS record, in milliseconds. The handshake then gets the same time again. */
  readonly handshakeTimeoutMs: number
  readonly logger: Logger
  /** The supported ALPN protocols, on a port that browsers call. Default: no ALPN. */
  readonly protocols?: string[]
  /** Whether other members dial this port. */
  readonly hasMembers?: boolean
  /** Whether a client's certificate can log it in on this port. */
  readonly hasCertificateLogin: boolean
  /** Serves a connection once its TLS handshake is complete, or a plaintext connection if those are allowed. */
  readonly serve: (socket: Socket) => void
  /** Sends an explanation to a plaintext caller, and closes the connection. */
  readonly refuse: (socket: Socket) => void
}

export class TlsGate {
  readonly #options: TlsGateOptions
  readonly #server: Server
  /** The TLS server that requests a certificate. Undefined if no caller of this port has a use for one. */
  readonly #requestingServer: Server | undefined

  constructor(options: TlsGateOptions) {
    this.#options = options
    this.#server = this.#makeServer(false)
    const { certificates, hasMembers, hasCertificateLogin } = options
    const asksMembers = hasMembers && certificates.current.ca !== undefined
    const asksClients = hasCertificateLogin && certificates.authorities !== undefined
    this.#requestingServer = asksMembers || asksClients ? this.#makeServer(true) : undefined
  }

  /** Reads a new connection's first bytes, and starts TLS, or else serves or refuses the connection as plain text. */
  admit(socket: Socket): void {
    peek(socket, {
      timeoutMs: this.#options.handshakeTimeoutMs,
      decide: (first) => (first[0] === TLS_HANDSHAKE && first.length < firstRecordBytes(first) ? undefined : first),
      onVerdict: (first) => this.#route(socket, first),
    })
  }

  #route(socket: Socket, first: Buffer): void {
    const { certificates, protocols, refuse, serve } = this.#options
    if (first[0] === TLS_HANDSHAKE) {
      const mayBeBrowser = protocols !== undefined && offersProtocols(first)
      const server = mayBeBrowser ? this.#server : (this.#requestingServer ?? this.#server)
      server.emit('connection', socket)
    } else if (certificates.plain === 'allow') serve(socket)
    else refuse(socket)
  }

  get #context(): SecureContextOptions {
    const { current, authorities } = this.#options.certificates
    if (authorities === undefined || !this.#options.hasCertificateLogin) return current
    // Without tickets no session is resumed. A resumed session has no chain to check.
    return { ...current, ca: authorities.pem, secureOptions: constants.SSL_OP_NO_TICKET }
  }

  #makeServer(requestCert: boolean): Server {
    const { certificates, handshakeTimeoutMs, logger, protocols, serve } = this.#options
    const server = createServer({
      ...this.#context,
      ...(protocols && { ALPNProtocols: protocols }),
      handshakeTimeout: handshakeTimeoutMs,
      requestCert,
      // Do not require a certificate, since clients may have other credentials. The peer listener checks the
      // certificates of members after the handshake.
      rejectUnauthorized: false,
    })
    const logInvalid = atMostEvery(systemClock, LOG_INTERVAL_MS, (fields: Readonly<Record<string, unknown>>) =>
      logger.warn('a client certificate is not valid', fields),
    )
    server.on('secureConnection', (socket) => {
      // A TLS socket asks the system for its address, which is the balancer's if the client's was forwarded.
      const { remoteAddress: host, remotePort: port } = tcpSocketOf(socket)
      if (host !== undefined) setRemote(socket, { host, port: port! })
      const { authorities, current } = certificates
      const identity = authorities && identityOf(socket, authorities)
      if (identity !== undefined) setSocketIdentity(socket, identity)
      // The client is served as one without a certificate, so only the log can tell why its login fails.
      const problem = authorities && problemOf(socket, current.cert)
      if (problem !== undefined) logInvalid({ from: host, ...problem })
      serve(socket)
    })
    server.on('tlsClientError', (error, socket) => {
      logger.debug('a TLS handshake failed', { from: socket.remoteAddress, error })
      socket.destroy()
    })
    certificates.onChange(() => server.setSecureContext(this.#context))
    return server
  }
}

/** The socket on which a TLS socket runs, or the socket itself if it has no TLS. Node has no documented way to get it. */
export function tcpSocketOf(socket: Socket): Socket {
  return (socket as TLSSocket & { _parent: Socket | null })._parent ?? socket
}
