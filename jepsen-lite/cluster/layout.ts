/**
 * Plans the ports, directories and configurations of a cluster. In the proxy network, a node's configuration holds the
 * node's own port and, for the other nodes, the ports of the proxies in front of them. Clients get the proxies of the
 * clients' links.
 */

import { mkdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import type { AdapterName } from '../workload.ts'
import { ADAPTERS, adapterOptionsOf, forEachAdapter } from './adapters.ts'
import { claimPorts } from './ports.ts'
import { CLIENTS, type LinkPlan } from './proxy/links.ts'

export interface NodePlan {
  readonly id: string
  readonly port: number
  readonly listen: string
  /** The addresses of the node's adapters. Each is used only if the node's options enable the adapter. */
  readonly adapters: Readonly<Record<AdapterName, string>>
  /** The addresses of the proxies in front of the adapters, if there are any. */
  readonly adapterProxies?: Readonly<Record<AdapterName, string>>
  /** The node's address in its own configuration. */
  readonly ownUrl: string
  /** The address that only the harness uses. Link faults do not affect it. */
  readonly url: string
  readonly dataDir: string
  readonly config: string
  readonly log: string
  /** The file shim's journal. It is kept beside the data directory, since it must survive the loss of the data. */
  readonly journal: string
}

export interface Layout {
  readonly nodes: readonly NodePlan[]
  readonly links: readonly (LinkPlan & { readonly host: string })[]
  readonly balancerPort?: number
}

const LOOPBACK = '127.0.0.1'

export interface Place {
  readonly folder: string
  readonly nodes: number
  /** The first port. The clients' proxies come first, so that their ports are easy to tell. Default: any free ports. */
  readonly basePort?: number | undefined
  /** Whether clients reach the adapters through proxies too. */
  readonly hasAdapterProxies?: boolean | undefined
  /** Whether a balancer gets the first port. */
  readonly hasBalancer?: boolean | undefined
}

/** Plans a cluster with proxies. Call `release` when all of its processes have ended. */
export async function layOut(place: Place): Promise<{ readonly layout: Layout; readonly release: () => void }> {
  const { folder, nodes: count, basePort, hasAdapterProxies, hasBalancer = false } = place
  const ids = Array.from({ length: count }, (_, i) => `n${i + 1}`)
  const directions = [CLIENTS, ...ids].flatMap((from) => ids.filter((to) => to !== from).map((to) => ({ from, to })))
  const portsPerNode = 1 + ADAPTERS.length * (hasAdapterProxies ? 2 : 1)
  const { ports, release } = await claimPorts(Number(hasBalancer) + directions.length + count * portsPerNode, basePort)
  const free = [...ports]
  const balancer = hasBalancer && { balancerPort: free.shift()! }
  const links: (LinkPlan & { host: string })[] = directions.map((each) => ({
    ...each,
    host: LOOPBACK,
    port: free.shift()!,
  }))
  const nodes = ids.map((id) => {
    const port = free.shift()!
    const adapters = forEachAdapter(() => `${LOOPBACK}:${free.shift()!}`)
    const proxyOf = ({ name }: { readonly name: AdapterName }) => {
      links.push({ from: CLIENTS, to: id, host: LOOPBACK, port: free[0]!, adapter: adapters[name] })
      return `${LOOPBACK}:${free.shift()!}`
    }
    return {
      ...nodeFiles(path.resolve(folder), id),
      port,
      listen: `${LOOPBACK}:${port}`,
      adapters,
      ...(hasAdapterProxies && { adapterProxies: forEachAdapter(proxyOf) }),
      ownUrl: urlOf(LOOPBACK, port),
      url: urlOf(LOOPBACK, port),
    }
  })
  return { layout: { nodes, links, ...balancer }, release }
}

export function nodeFiles(root: string, id: string) {
  return {
    id,
    dataDir: path.join(root, 'data', id),
    // It may hold secrets, so it is not among the reports.
    config: path.join(root, 'data', `${id}.json`),
    log: path.join(root, `${id}.log`),
    journal: path.join(root, 'journal', id),
  }
}

/** Returns the URLs at which `from` reaches the other nodes, by node id. */
export function addressesFrom(from: string, { links }: Layout): Record<string, string> {
  return Object.fromEntries(
    links
      .filter((link) => link.from === from && link.adapter === undefined)
      .map(({ to, host, port }) => [to, urlOf(host, port)]),
  )
}

/** Writes a node's configuration. `options` are the user's settings; those of the layout override them. */
export function writeConfig(node: NodePlan, layout: Layout, options: Readonly<Record<string, unknown>>): void {
  mkdirSync(path.dirname(node.dataDir), { recursive: true })
  const addresses = { [node.id]: node.ownUrl, ...addressesFrom(node.id, layout) }
  // All nodes list the members in the same order, which is easier to read.
  const cluster = Object.fromEntries(layout.nodes.map(({ id }) => [id, addresses[id]]))
  const adapters = adapterOptionsOf(options, node.adapters, node.adapterProxies)
  const decided = { id: node.id, listen: node.listen, dataDir: node.dataDir, cluster, ...adapters }
  writeFileSync(node.config, `${JSON.stringify({ logger: 'info', ...options, ...decided }, null, 2)}\n`)
}

function urlOf(host: string, port: number): string {
  return `ws://${host}:${port}`
}
