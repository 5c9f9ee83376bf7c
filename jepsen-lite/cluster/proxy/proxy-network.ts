/**
 * Nodes on loopback, with a proxy on every link between nodes and clients (links.ts). This network needs no special
 * privileges and runs on every system.
 */
import type { Random } from '../../random.ts'
import { type Layout, layOut, type Place } from '../layout.ts'
import type { Network } from '../network.ts'
import { ClusterLinks } from './links.ts'
import { Target } from './target.ts'

export interface ProxyNetworkOptions extends Place {
  readonly random: Random
}

export class ProxyNetwork implements Network {
  readonly layout: Layout
  readonly links: ClusterLinks
  readonly nodeOptions = {}
  readonly #releasePorts: () => void
  readonly #targets: ReadonlyMap<string, Target>

  static async open({ random, ...place }: ProxyNetworkOptions): Promise<ProxyNetwork> {
    const { layout, release } = await layOut(place)
    return new ProxyNetwork(layout, release, random)
  }

  private constructor(layout: Layout, releasePorts: () => void, random: Random) {
    this.layout = layout
    this.#releasePorts = releasePorts
    const adapters = layout.links.flatMap(({ adapter }) => adapter ?? [])
    this.#targets = new Map([
      ...layout.nodes.map(({ id, port }) => [id, new Target(port)] as const),
      ...adapters.map((address) => [address, new Target(Number(address.split(':')[1]))] as const),
    ])
    this.links = new ClusterLinks(layout.links, this.#targets, random)
  }

  get isOpen(): boolean {
    return this.links.silentPorts.length === 0
  }

  commandFor(): readonly string[] {
    return []
  }

  nodeEnded(node: string): void {
    const adapters = this.layout.links.flatMap(({ to, adapter }) => (to === node && adapter) || [])
    for (const name of [node, ...adapters]) void this.#targets.get(name)?.check()
  }

  close(): void {
    this.links.close()
    for (const target of this.#targets.values()) target.close()
    this.#releasePorts()
  }
}
