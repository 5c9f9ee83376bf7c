/**
 * Runs each node in its own network namespace. All namespaces join one bridge, and the kernel's packet filter makes the
 * faults. Between two nodes there is only the kernel's TCP, so lost packets are sent again and arrive late. This needs
 * Linux and root.
 */

import { randomBytes } from 'node:crypto'
import path from 'node:path'
import { forEachAdapter } from '../adapters.ts'
import { type Layout, nodeFiles } from '../layout.ts'
import type { Network } from '../network.ts'
import { CLIENTS } from '../proxy/links.ts'
import { inside } from './commands.ts'
import { NamespaceLinks } from './links.ts'
import { type NodeNamespace, Topology } from './topology.ts'

/** Each node has its own address, so all nodes use the same port. */
const PORT = 7100

export class NamespaceNetwork implements Network {
  readonly layout: Layout
  readonly links: NamespaceLinks
  /** Outside of loopback, nodes require a secret from each other and a token from clients. */
  readonly nodeOptions = { secret: randomBytes(16).toString('hex'), tokens: [randomBytes(16).toString('hex')] }
  readonly isOpen = true
  readonly #topology: Topology

  static async open({ folder, nodes }: { readonly folder: string; readonly nodes: number }): Promise<NamespaceNetwork> {
    const ids = Array.from({ length: nodes }, (_, i) => `n${i + 1}`)
    return new NamespaceNetwork(folder, await Topology.create(ids))
  }

  private constructor(folder: string, topology: Topology) {
    this.#topology = topology
    this.links = new NamespaceLinks(topology)
    this.layout = layOutIn(path.resolve(folder), [...topology.namespaces.values()])
  }

  commandFor(node: string): readonly string[] {
    const namespace = this.#topology.namespaces.get(node)
    if (namespace === undefined) throw new Error(`no node ${node}`)
    return inside(namespace.name)
  }

  nodeEnded(): void {
    // Nothing to do: the kernel refuses connections to a node that has ended.
  }

  close(): void {
    this.#topology.remove()
  }
}

function layOutIn(root: string, namespaces: readonly NodeNamespace[]): Layout {
  const nodes = namespaces.map(({ id, address, harnessAddress }) => ({
    ...nodeFiles(root, id),
    port: PORT,
    // The node listens on both its cluster address and its address for the test harness.
    listen: `0.0.0.0:${PORT}`,
    adapters: forEachAdapter(({ usualPort }) => `${address}:${usualPort}`),
    ownUrl: `ws://${address}:${PORT}`,
    url: `ws://${harnessAddress}:${PORT}`,
  }))
  const links = namespaces.flatMap(({ id: to, address: host }) =>
    [CLIENTS, ...namespaces.map(({ id }) => id)]
      .filter((from) => from !== to)
      .map((from) => ({ from, to, host, port: PORT })),
  )
  return { nodes, links }
}
