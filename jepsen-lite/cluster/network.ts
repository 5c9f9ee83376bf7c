/**
 * The network between the nodes of a cluster and their clients: proxies on loopback (proxy/proxy-network.ts) or
 * network namespaces (namespaces/network.ts). It gives the cluster its layout.
 */
import type { Links } from '../nemesis.ts'
import type { Layout } from './layout.ts'

export interface Network {
  readonly layout: Layout
  readonly links: NetworkLinks
  /** Settings that nodes need on this network. The settings of nemeses and users override them. */
  readonly nodeOptions: Readonly<Record<string, unknown>>
  /** Whether every link can reach its node. With proxies, that is true once all of them listen. */
  readonly isOpen: boolean
  /**
   * The command prefix with which the node is started, or an empty list. The prefix must exec the node, and not fork
   * it.
   */
  commandFor(node: string): readonly string[]
  /** Called when the node's process has ended. */
  nodeEnded(node: string): void
  /** Removes everything at once. Called when the process ends. */
  close(): void
}

export interface NetworkLinks extends Links {
  readonly socketsReset: number
  /** Ends all impairments. The functions that `impair` returned still report their effects. */
  heal(): void | Promise<void>
}
