/**
 * The network between the nodes of a cluster and their clients: proxies on loopback (proxy/proxy-network.ts) or
 * network namespaces (namespaces/network.ts). It gives the cluster its layout.
 */
import type { Links } from '../nemesis.ts'
import type { Layout } from './layout.ts'

export interface Network {
  readonly layout: Layout
  readonly links: NetworkLinks
  /** Settings that nodes need on this network. Those of nemeses and users override them. */
  readonly nodeOptions: Readonly<Record<string, unknown>>
  /** Whether every link leads to its node. At the start this is so when all proxies listen. */
  readonly isOpen: boolean
  /**
   * The command that must run the node's own command; empty if none is needed. It must become the node's process, not
   * its parent.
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
