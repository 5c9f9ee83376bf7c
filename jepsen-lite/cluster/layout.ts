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
}

const LOOPBACK = '127.0.0.1'

/** Plans a cluster with proxies. Call `release` when all of its processes have ended. */
export async function layOut(
  folder: string,
  count: number,
  basePort?: number,
): Promise<{ readonly layout: Layout; readonly release: () => void }> {
  const ids = Array.from({ length: count }, (_, i) => `n${i + 1}`)
  const directions = ids.flatMap((to) => [CLIENTS, ...ids].filter((from) => from !== to).map((from) => ({ from, to })))
  const adaptersFrom = ids.length + directions.length
  const { ports, release } = await claimPorts(adaptersFrom + ADAPTERS.length * ids.length, basePort)
  const root = path.resolve(folder)
  const nodes = ids.map((id, i) => ({
    ...nodeFiles(root, id),
    port: ports[i]!,
    listen: `${LOOPBACK}:${ports[i]!}`,
    adapters: forEachAdapter(({ number }) => `${LOOPBACK}:${ports[adaptersFrom + number * ids.length + i]!}`),
    ownUrl: urlOf(LOOPBACK, ports[i]!),
    url: urlOf(LOOPBACK, ports[i]!),
  }))
  const links = directions.map((direction, i) => ({ ...direction, host: LOOPBACK, port: ports[ids.length + i]! }))
  return { layout: { nodes, links }, release }
}

export function nodeFiles(root: string, id: string) {
  return {
    id,
    dataDir: path.join(root, 'data', id),
    config: path.join(root, `${id}.json`),
    log: path.join(root, `${id}.log`),
    journal: path.join(root, 'journal', id),
  }
}

/** Returns the URLs at which `from` reaches the other nodes, by node id. */
export function addressesFrom(from: string, { links }: Layout): Record<string, string> {
  return Object.fromEntries(
    links.filter((link) => link.from === from).map(({ to, host, port }) => [to, urlOf(host, port)]),
  )
}

/** Writes a node's configuration. `options` are the user's settings; those of the layout override them. */
export function writeConfig(node: NodePlan, layout: Layout, options: Readonly<Record<string, unknown>>): void {
  mkdirSync(path.dirname(node.dataDir), { recursive: true })
  const addresses = { [node.id]: node.ownUrl, ...addressesFrom(node.id, layout) }
  // All nodes list the members in the same order, which is easier to read.
  const cluster = Object.fromEntries(layout.nodes.map(({ id }) => [id, addresses[id]]))
  const adapters = adapterOptionsOf(options, node.adapters)
  const decided = { id: node.id, listen: node.listen, dataDir: node.dataDir, cluster, ...adapters }
  writeFileSync(node.config, `${JSON.stringify({ logger: 'info', ...options, ...decided }, null, 2)}\n`)
}

function urlOf(host: string, port: number): string {
  return `ws://${host}:${port}`
}
