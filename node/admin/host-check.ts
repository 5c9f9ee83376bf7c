/**
 * Keeps foreign web pages from reading a node that has no logins. Checking `Origin` is not enough: a page whose domain
 * resolves to this node (DNS rebinding) sends no such header. So the `Host` header must be an allowed origin too.
 */
import type { IncomingMessage } from 'node:http'
import { isLoopbackHost } from '../config/address.ts'

export interface Origins {
  accepts(origin: string, host: string, hasIdentity?: boolean): boolean
}

/** Returns why the request's host is refused. Names without a dot pass, since they cannot be public domains. */
export function hostProblemOf({ headers: { host = '' } }: IncomingMessage, origins: Origins): string | undefined {
  if (!host.includes('.') || origins.accepts(`http://${host}`, host)) return undefined
  return `without users and tokens, use the node's address, or add http://${host} to its origins`
}

/** Whether a page of a foreign origin has made the request. An image or a script is fetched without `Origin`. */
export function isFromForeignPage({ headers }: IncomingMessage, origins: Origins, hasIdentity: boolean): boolean {
  const { origin, host = '', 'sec-fetch-site': site, 'sec-fetch-dest': destination } = headers
  if (origin !== undefined) return !origins.accepts(origin, host, hasIdentity)
  return (site === 'cross-site' || site === 'same-site') && destination !== 'document'
}

/** False for the CLI or Prometheus on another machine, which may know a node that is open to the network by any name. */
export function mayComeFromPage({ headers, socket }: IncomingMessage): boolean {
  return isLoopbackHost(socket.localAddress ?? '') || (headers['user-agent'] ?? '').startsWith('Mozilla/')
}
