/**
 * Parses `host:port` addresses, and detects loopback addresses. A node on a non-loopback address needs a secret
 * and tokens (node/config/config.ts).
 *
 * Names are not resolved: a host name other than `localhost` counts as non-loopback, whatever it may resolve to.
 */
import { BlockList, isIP } from 'node:net'

export interface HostPort {
  /** The host name or IP address. An IPv6 address has no brackets. */
  readonly host: string
  /** The TCP port. 0 lets the system choose a free port. */
  readonly port: number
}

const hostName = /^(?!-)[A-Za-z0-9._-]{1,253}$/

/** Parses `host:port`, with an IPv6 host in brackets. Returns undefined for any other form. */
export function parseHostPort(text: string): HostPort | undefined {
  const parts = /^(?:\[(?<v6>[^\]]+)\]|(?<host>[^:[\]]+)):(?<port>\d{1,5})$/.exec(text)?.groups
  if (parts === undefined) return undefined
  const port = Number(parts.port)
  if (port > 65_535) return undefined
  if (parts.v6 !== undefined) return isIP(parts.v6) === 6 ? { host: parts.v6, port } : undefined
  return hostName.test(parts.host!) ? { host: parts.host!, port } : undefined
}

export function formatHostPort({ host, port }: HostPort): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

/** The host of a URL, without the brackets of an IPv6 address. */
export function hostOf(url: string): string {
  return new URL(url).hostname.replace(/^\[|\]$/g, '')
}

/** The port becomes explicit, because the two schemes have different default ports. */
export function withScheme(scheme: 'ws' | 'wss', url: string): string {
  const { hostname, port, protocol } = new URL(url)
  if (protocol === `${scheme}:`) return url
  return `${scheme}://${hostname}:${port || (protocol === 'wss:' ? 443 : 80)}`
}

/** A host name has at most 253 characters. */
const URL_CHARS_MAX = 270

export const MEMBER_URL_FORM = 'must be ws://host:port, without a path'

/** Normalizes a member's URL, so that `ws://a:1` and `ws://a:1/` compare equal. Undefined for any other form. */
export function parseMemberUrl(text: unknown): string | undefined {
  if (typeof text !== 'string' || !URL.canParse(text)) return undefined
  const { href, origin, protocol } = new URL(text)
  return ['ws:', 'wss:'].includes(protocol) && `${origin}/` === href && origin.length <= URL_CHARS_MAX
    ? origin
    : undefined
}

/** Whether the URL can lead another node to this one. Port 0 and the wildcard addresses cannot. */
export function isDialable(url: string): boolean {
  const { hostname, port } = new URL(url)
  return port !== '0' && hostname !== '0.0.0.0' && hostname !== '[::]'
}

export function isLoopbackUrl(url: string): boolean {
  return isLoopbackHost(new URL(url).hostname)
}

export interface Subnet {
  readonly address: string
  readonly prefix: number
  readonly family: 'ipv4' | 'ipv6'
}

/** Parses an IP address, or a network such as `10.0.0.0/24`. Returns undefined for any other form. */
export function parseSubnet(text: string): Subnet | undefined {
  const [, address = '', bits] = /^([^/%]+)(?:\/(\d{1,3}))?$/.exec(text) ?? []
  const version = isIP(address)
  const bitsMax = version === 4 ? 32 : 128
  const prefix = Number(bits ?? bitsMax)
  return version === 0 || prefix > bitsMax ? undefined : { address, prefix, family: version === 4 ? 'ipv4' : 'ipv6' }
}

const loopback = new BlockList()
loopback.addAddress('::1', 'ipv6')
loopback.addSubnet('::ffff:127.0.0.0', 104, 'ipv6')

/** Whether the host is on loopback. The wildcard addresses (`0.0.0.0`, `::`) are not: they include every interface. */
export function isLoopbackHost(host: string): boolean {
  const bare = host.startsWith('[') && host.endsWith(']') ? host.slice(1, -1) : host
  const version = isIP(bare)
  if (version === 0) return bare.toLowerCase() === 'localhost'
  // An IPv4 address is checked by its prefix, because `BlockList.check` takes microseconds, and adapters call this
  // function for each request.
  return version === 4 ? bare.startsWith('127.') : loopback.check(bare, 'ipv6')
}

/** Whether the string is an origin in the form that browsers send. */
export function isOrigin(text: string): boolean {
  if (text === 'null') return true
  if (!URL.canParse(text)) return false
  const { href, origin } = new URL(text)
  // Browser extensions and web views use custom schemes, for which `URL.origin` is 'null'. Browsers still send
  // `scheme://host` as the origin, so accept that form.
  return origin === 'null' ? /^[^:/]+:\/\/[^/?#@]*$/.test(text) && [text, `${text}/`].includes(href) : origin === text
}
