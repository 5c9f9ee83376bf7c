/**
 * Decides which web pages may use the node. Any web page can reach a server on loopback, so a page must be served from
 * loopback or from this node, or its origin must be listed.
 *
 * A matching `Host` header does not prove that this node served the page, because an attacker's domain may resolve to
 * the node's address (DNS rebinding). So the host must be an IP address, or the name that the node advertises.
 */
import { isIP } from 'node:net'
import { isLoopbackHost } from '../config/address.ts'
import type { NodeConfig } from '../config/config.ts'
import { RefusedOrigins } from './refused-origins.ts'

export class OriginGuard {
  readonly #allowed: readonly string[]
  /** The name or address of this node in its cluster. */
  readonly #ownHost: string | undefined
  readonly #refused: RefusedOrigins

  constructor({
    advertise,
    cluster,
    id,
    origins,
    logger,
  }: Pick<NodeConfig, 'advertise' | 'cluster' | 'id' | 'origins' | 'logger'>) {
    this.#allowed = origins
    const url = advertise ?? cluster[id] ?? ''
    this.#ownHost = URL.canParse(url) ? new URL(url).hostname : undefined
    this.#refused = new RefusedOrigins(logger, () => performance.now())
  }

  /**
   * `host` is the request's `Host` header. Rejected origins are logged. A proxy for single sign-on adds a provider's token
   * whichever page asks, so with `hasIdentity` other pages on loopback are rejected too.
   */
  accepts(origin: string, host?: string, hasIdentity = false): boolean {
    if (this.isOwnOrListed(origin, host)) return true
    if (!hasIdentity && URL.canParse(origin) && isLoopbackHost(new URL(origin).hostname)) return true
    this.#refused.add(origin)
    return false
  }

  isOwnOrListed(origin: string, requestHost: string | undefined): boolean {
    if (this.#allowed.includes(origin)) return true
    if (!URL.canParse(origin)) return false
    const { host, hostname } = new URL(origin)
    const isAddress = isIP(hostname.replace(/^\[(.*)\]$/, '$1')) !== 0
    return host === requestHost && (isAddress || isLoopbackHost(hostname) || hostname === this.#ownHost)
  }
}
