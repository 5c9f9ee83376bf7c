/** All kinds of network that a cluster can run on. */
import type { Impairment } from '../nemesis.ts'
import { cannotFilter } from './namespaces/firewall.ts'
import { namespacesUnavailable } from './namespaces/unavailable.ts'

export interface NetworkKind {
  readonly name: 'proxies' | 'namespaces'
  /** A one-line description of the network, which `--list` prints. */
  readonly about: string
  /** Why this machine cannot provide the network; undefined if it can. */
  unavailable(): Promise<string | undefined>
  /** Why this network cannot produce the impairment; undefined if it can. */
  cannot(type: Impairment['type']): string | undefined
}

/** All kinds of network. The first is the default. */
export const networks: readonly NetworkKind[] = [
  {
    name: 'proxies',
    about: 'nodes on loopback, with a TCP proxy on each link between nodes and clients',
    unavailable: async () => undefined,
    cannot: () => undefined,
  },
  {
    name: 'namespaces',
    about: 'one network namespace per node, on one bridge, with nftables: lost packets are sent again (Linux, root)',
    unavailable: () => namespacesUnavailable(),
    cannot: cannotFilter,
  },
]
