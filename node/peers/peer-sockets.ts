/**
 * Sockets between nodes over WebSockets. The simulator has sockets of its own.
 *
 * handshake.ts authenticates the other end.
 */

import type { Socket as NetSocket } from 'node:net'
import { checkServerIdentity, type DetailedPeerCertificate, TLSSocket } from 'node:tls'
import { WebSocket } from 'ws'
import { isAggregateError } from '../../wire/error-text.ts'
import { hostOf, withScheme } from '../config/address.ts'
import { WebFrameSocket } from '../net/frame-socket.ts'
import { type Authorities, signerOf } from '../net/tls/chain.ts'
import type { DialHandlers, PeerSocket } from './mesh-options.ts'
import type { PeerClocks } from './peer-clocks.ts'
import { PEER_MESSAGE_BYTES_MAX } from './peer-connection.ts'

/** Error codes for an address family that this host does not support. No connection was attempted then. */
const UNSUPPORTED_FAMILY = ['EADDRNOTAVAIL', 'EAFNOSUPPORT']

const NOT_OF_MEMBER = 'its CA is one of `tls.clientCa`, not of `tls.ca`'

/**
 * Whether a failed dial proves that no process listens at any address of the peer's host name. `error.code` alone is
 * not enough, since it describes only the first address.
 */
export function isRefusal(error: Error): boolean {
  const codes = (isAggregateError(error) ? error.errors : [error]).map(({ code }) => code)
  return (
    codes.includes('ECONNREFUSED') &&
    codes.every((code) => code === 'ECONNREFUSED' || UNSUPPORTED_FAMILY.includes(code))
  )
}

export interface PeerTls {
  /** The node's certificate, key and CA. They are read at each dial, because the certificate may be renewed. */
  readonly current: { readonly cert: string; readonly key: string; readonly ca?: string }
  /** Present if the node also trusts CAs of clients, whose certificates must admit no peer. */
  readonly authorities?: Authorities | undefined
  /** Whether members without TLS are dialed too. */
  readonly plain: 'refuse' | 'allow'
}

export interface PeerSocketOptions {
  readonly clocks?: PeerClocks | undefined
  /**
   * The TLS settings between members. Without them, a member's URL decides whether it is dialed with TLS, and no member
   * needs a certificate.
   */
  readonly tls?: PeerTls | undefined
}

export function dialPeer(
  url: string,
  timeoutMs: number,
  handlers: DialHandlers,
  options: PeerSocketOptions = {},
): void {
  if (options.tls?.plain !== 'allow') return dial(url, timeoutMs, handlers, options)
  // While the cluster migrates to TLS, a member may or may not use it, regardless of its URL.
  dial(withScheme('wss', url), timeoutMs, handlers, options, () =>
    dial(withScheme('ws', url), timeoutMs, handlers, options),
  )
}

/** If the other end does not use TLS, `onPlain` (if given) is called instead of `onClose`. */
function dial(
  url: string,
  timeoutMs: number,
  handlers: DialHandlers,
  { clocks, tls }: PeerSocketOptions,
  onPlain?: () => void,
): void {
  const dialing = new WebSocket(new URL('/peer', url), {
    perMessageDeflate: false,
    maxPayload: PEER_MESSAGE_BYTES_MAX,
    handshakeTimeout: timeoutMs,
    // No `ALPNProtocols`: a node requests a certificate only from callers without ALPN (node/net/tls/tls-gate.ts).
    ...tls?.current,
  })
  let failure: Error | undefined
  dialing.on('error', (error) => {
    failure ??= error
    if (isRefusal(error)) handlers.onRefused()
  })
  handlers.signal?.addEventListener('abort', () => dialing.readyState === WebSocket.CONNECTING && dialing.terminate())
  dialing.once('upgrade', ({ socket }) => {
    if (!(socket instanceof TLSSocket) || isOfMember(socket.getPeerCertificate(true), tls)) {
      return handlers.onOpen(new PeerFrameSocket(dialing, socket, false, { clocks }))
    }
    failure = new Error(`the certificate of the member is refused: ${NOT_OF_MEMBER}`)
    dialing.terminate()
  })
  dialing.once('close', (_code, reason) => {
    if (onPlain !== undefined && failure !== undefined && isPlaintextPeer(failure)) return onPlain()
    handlers.onClose(failure === undefined ? reason.toString() : describe(failure))
  })
}

/** Whether the other end responded to the ClientHello with something other than TLS. */
function isPlaintextPeer({ message }: Error): boolean {
  return /wrong version number|packet length too long/i.test(message)
}

/** If the host name has several addresses, the error itself has no message. */
function describe(error: Error): string {
  return isAggregateError(error) ? error.errors.map((each: Error) => each.message).join(', ') : error.message
}

/**
 * The WebSocket of a connection between nodes. It adds the check of the peer's certificate, and exchanges clock
 * readings with the peer once `watch` is called after the handshake.
 */
export class PeerFrameSocket extends WebFrameSocket implements PeerSocket {
  readonly #socket: WebSocket
  readonly #clocks: PeerClocks | undefined
  readonly checkCertificate: PeerSocket['checkCertificate']

  constructor(socket: WebSocket, net: NetSocket, isAccepted: boolean, { clocks, tls }: PeerSocketOptions) {
    super(socket, net, isAccepted)
    this.#socket = socket
    this.#clocks = clocks
    const needsCertificate = tls?.current.ca !== undefined && net instanceof TLSSocket
    this.checkCertificate = needsCertificate ? (url) => checkCertificate(net, url, tls) : undefined
  }

  override watch(intervalMs: number, isExcused?: () => boolean): void {
    super.watch(intervalMs, isExcused)
    this.#clocks?.exchange(this.#socket)
  }

  get clockOffsetMs(): number | undefined {
    return this.#clocks?.offsetOf(this.#socket)
  }
}

/** Throws an Error unless the caller has presented a certificate from the members' CA for the host of this URL. */
function checkCertificate(socket: TLSSocket, url: string, tls: PeerTls): void {
  const { authorizationError, authorized } = socket
  if (!authorized)
    throw new Error(`the certificate of the caller is refused: ${authorizationError ?? 'it has shown none'}`)
  const presented = socket.getPeerCertificate(true)
  if (!isOfMember(presented, tls)) throw new Error(`the certificate of the caller is refused: ${NOT_OF_MEMBER}`)
  const problem = checkServerIdentity(hostOf(url), presented)
  if (problem !== undefined) throw new Error(`the caller has a certificate for another host: ${problem.message}`)
}

/** Whether a certificate that OpenSSL has accepted may be a member's, and is not a client's. */
function isOfMember(presented: DetailedPeerCertificate, tls: PeerTls | undefined): boolean {
  if (tls?.authorities === undefined || tls.current.ca === undefined) return true
  return signerOf(presented, tls.authorities)?.option === 'ca'
}
