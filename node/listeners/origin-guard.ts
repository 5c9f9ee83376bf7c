/**
 * Decides which web pages may use the node. Any web page can reach a server on loopback. So the page itself must come
 * from loopback or from this node, or its origin must be listed.
 *
 * The host in the request does not prove that a page comes from this node. A stranger's name may lead to the node's
 * address (DNS rebinding). So the host must be an address, or the name by which the cluster knows the node.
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

  constructor({ cluster, id, origins, logger }: Pick<NodeConfig, 'cluster' | 'id' | 'origins' | 'logger'>) {
    this.#allowed = origins
    const url = cluster[id] ?? ''
    this.#ownHost = URL.canParse(url) ? new URL(url).hostname : undefined
    this.#refused = new RefusedOrigins(logger, () => performance.now())
  }

  /** `host`: the one that the request names. Logs the origins that it refuses. */
  accepts(origin: string, host?: string): boolean {
    if (this.#allowed.includes(origin)) return true
    const url = URL.canParse(origin) ? new URL(origin) : undefined
    if (url !== undefined && (isLoopbackHost(url.hostname) || this.#isOwn(url, host))) return true
    this.#refused.add(origin)
    return false
  }

  #isOwn({ host, hostname }: URL, asked: string | undefined): boolean {
    const isAddress = isIP(hostname.replace(/^\[(.*)\]$/, '$1')) !== 0
    return host === asked && (isAddress || hostname === this.#ownHost)
  }
}
