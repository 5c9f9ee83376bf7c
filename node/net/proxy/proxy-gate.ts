/**
 * Takes the header of the PROXY protocol off the connections of a port, before TLS. The socket's `remoteAddress` and
 * `remotePort` are then those of the balancer's client, so that no other code needs to know of balancers.
 *
 * A forwarded address gets none of the privileges of loopback: those exist only on a node without tokens or with the
 * default secret, and the option `proxyProtocol` allows neither.
 */
import { BlockList, isIPv6, type Socket } from 'node:net'
import { atMostEvery, systemClock } from '../../base/clock.ts'
import { type HostPort, parseSubnet } from '../../config/address.ts'
import type { NodeConfig } from '../../config/config.ts'
import { peek } from '../peek.ts'
import { hasSignature, parseHeader } from './header.ts'

const LOG_INTERVAL_MS = 10_000

export const HEADER_MISSING = 'the address is listed in `proxyProtocol`, but has sent no PROXY header'

export type ProxyConfig = Pick<NodeConfig, 'proxyProtocol' | 'handshakeTimeoutMs' | 'logger'>

type Accept = (socket: Socket) => void

/**
 * Returns the function that accepts a port's new connections, and passes them on to `serve`. A connection from a listed
 * address without a header goes to `serveHeaderless`, which must admit only peers and probes. Without that, it is closed.
 */
export function proxyGate(config: ProxyConfig, serve: Accept, serveHeaderless?: Accept): Accept {
  const { proxyProtocol, handshakeTimeoutMs: timeoutMs, logger } = config
  if (proxyProtocol.length === 0) return serve
  const balancers = new BlockList()
  for (const { address, prefix, family } of proxyProtocol.map((text) => parseSubnet(text)!)) {
    balancers.addSubnet(address, prefix, family)
  }
  const log = atMostEvery(systemClock, LOG_INTERVAL_MS, (fields: Readonly<Record<string, unknown>>) =>
    logger.warn('refused a connection because of the PROXY protocol', fields),
  )
  const refuse = (socket: Socket, reason: string): void => {
    log({ from: socket.remoteAddress, port: socket.localPort, reason })
    socket.destroy()
  }
  const acceptBalancer: Accept = (socket) =>
    peek(socket, {
      timeoutMs,
      decide: parseHeader,
      onTimeout: () => refuse(socket, 'no complete PROXY header has arrived in time'),
      onVerdict(parsed) {
        if (parsed.kind === 'malformed') return refuse(socket, `the PROXY header is malformed: ${parsed.why}`)
        if (parsed.kind === 'absent') return serveHeaderless ? serveHeaderless(socket) : refuse(socket, HEADER_MISSING)
        socket.read(parsed.length)
        if (parsed.client !== undefined) setRemote(socket, parsed.client)
        serve(socket)
      },
    })
  // The protocols cannot be left to refuse a header: Redis would take it for an unknown command, and go on.
  const acceptClient: Accept = (socket) =>
    peek(socket, {
      timeoutMs,
      decide: hasSignature,
      // How long a client may stay silent is up to its protocol.
      onTimeout: () => serve(socket),
      onVerdict(isHeader) {
        if (isHeader) refuse(socket, 'the address has sent a PROXY header, but is not listed in `proxyProtocol`')
        else serve(socket)
      },
    })
  return (socket) => {
    const address = socket.remoteAddress
    // A socket that was reset before it was accepted has no address.
    if (address === undefined) socket.destroy()
    else if (balancers.check(address, isIPv6(address) ? 'ipv6' : 'ipv4')) acceptBalancer(socket)
    else acceptClient(socket)
  }
}

/** Overrides the address that the socket reports for its other end. */
export function setRemote(socket: Socket, { host, port }: HostPort): void {
  Object.defineProperties(socket, { remoteAddress: { value: host }, remotePort: { value: port } })
}
