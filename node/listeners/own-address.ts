/** Tells a client that has dialed this node from one that has dialed a load balancer or a proxy. */
import type { Socket } from 'node:net'
import { formatHostPort, isLoopbackHost } from '../config/address.ts'
import type { NodeConfig } from '../config/config.ts'

/** Whether the `Host` header of a request names this node: by its address as a member, or by that of the socket. */
export function isOwnAddress(
  header: string | undefined,
  { localAddress = '', localPort: port = 0 }: Pick<Socket, 'localAddress' | 'localPort'>,
  { advertise, listen, tls }: Pick<NodeConfig, 'advertise' | 'listen' | 'tls'>,
): boolean {
  // A URL leaves out the default port, and has one spelling for each host.
  const urlOf = (address: string) => URL.parse(`${tls === undefined ? 'ws' : 'wss'}://${address}`)
  const local = localAddress.replace(/^::ffff:/, '')
  const hosts = [local, listen.host, ...(isLoopbackHost(local) ? ['localhost'] : [])]
  const own = [...hosts.map((host) => urlOf(formatHostPort({ host, port }))), URL.parse(advertise ?? '')]
  const dialed = urlOf(header ?? '')
  return dialed === null || own.some((url) => url?.host === dialed.host)
}
