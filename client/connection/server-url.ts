/** Parses the addresses of servers, and redacts their secrets. */
import { MeshError } from '../../wire/errors.ts'

const CLIENT_PATH = /\/client\/?$/

/**
 * Returns the WebSocket URL for a server's address. A path that ends in a slash is the prefix under which a proxy serves
 * the nodes, and gets `client` appended. Throws MeshError Validation unless it is a ws:// or wss:// URL.
 */
export function clientUrl(server: string): string {
  const url = URL.canParse(server) ? new URL(server) : undefined
  if (url?.protocol !== 'ws:' && url?.protocol !== 'wss:') {
    throw new MeshError(
      'Validation',
      `'${shownServer(server)}' is not the address of a server: write ws://host:port or wss://…`,
    )
  }
  if (url.pathname.endsWith('/') && !CLIENT_PATH.test(url.pathname)) url.pathname += 'client'
  return url.href
}

/**
 * Returns the path under which the server's address has the routes of a node, with its final slash. Undefined if the
 * address has a path of its own for the WebSocket, which tells nothing about the other routes.
 */
export function prefixOf(server: string): string | undefined {
  const { pathname } = new URL(server)
  const prefix = pathname.replace(CLIENT_PATH, '/')
  return prefix.endsWith('/') ? prefix : undefined
}

/**
 * Returns a server's address for errors, logs and statuses, without the parts that may be secret: the user and password
 * (for Basic authentication at a proxy in front of the nodes), and the query string, which may hold API keys.
 */
export function shownServer(server: string): string {
  const query = server.indexOf('?')
  const rest = query === -1 ? '' : '?…'
  const address = query === -1 ? server : server.slice(0, query)
  if (!address.includes('@')) return address + rest
  const url = URL.canParse(address) ? new URL(address) : undefined
  // Everything before the last @ may be a password, even if the address is malformed or the password contains a slash.
  if (!url?.host) return address.replace(/^([a-z][a-z0-9+.-]*:\/\/)?.*@/is, '$1') + rest
  return `${url.protocol}//${url.host}${url.pathname.includes('@') ? '/…' : url.pathname}${rest}`
}
