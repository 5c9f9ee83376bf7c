/**
 * Takes the connections of a port that speaks TLS. The first byte of a connection tells whether it begins with TLS. If
 * the operator allows it, connections without TLS are served as well, so that a cluster can go over to TLS node by node.
 *
 * Only members are asked for a certificate, because a browser that is asked for one gives up its WebSocket. The first
 * message of the handshake tells the two apart: browsers offer protocols by ALPN, and members of all releases offer none.
 */
import type { Socket } from 'node:net'
import { createServer, type Server } from 'node:tls'
import type { Logger } from '../../logging/logger.ts'
import type { Certificates } from './certificates.ts'
import { firstRecordBytes, offersProtocols, TLS_HANDSHAKE } from './client-hello.ts'

export interface TlsGateOptions {
  readonly certificates: Certificates
  /** How long a caller may take for its first record, and then for the handshake, milliseconds. */
  readonly handshakeTimeoutMs: number
  readonly logger: Logger
  /** What callers may ask for by ALPN. Default: the gate does not speak ALPN. */
  readonly protocols?: string[]
  /** Whether other members dial this port. */
  readonly hasMembers?: boolean
  /** Takes the connections that may come in. */
  readonly serve: (socket: Socket) => void
  /** Tells a caller without TLS what is wrong, and closes the connection. */
  readonly refuse: (socket: Socket) => void
}

export class TlsGate {
  readonly #options: TlsGateOptions
  readonly #server: Server
  /** Asks for a certificate. Undefined if no caller of this port needs one. */
  readonly #memberServer: Server | undefined

  constructor(options: TlsGateOptions) {
    this.#options = options
    this.#server = this.#makeServer(false)
    const hasCa = options.certificates.current.ca !== undefined
    this.#memberServer = options.hasMembers && hasCa ? this.#makeServer(true) : undefined
  }

  /** Takes a connection that has just been accepted. */
  admit(socket: Socket): void {
    const close = () => socket.destroy()
    // Unlike the socket's own timeout, this one does not start again with each byte.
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
      // Clients without ALPN have no certificate either, so they are let in here. The listener for peers checks it.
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
