/**
 * All links of a cluster: a proxy for each ordered pair of nodes, through which the first dials the second, and one for
 * the clients of each node. Bytes from A to B flow on two sockets: the one that A opened to B, and the one that B
 * opened to A. Both sockets belong to the same `Direction`, so a fault in one direction affects both.
 */
import type { Impairment, ImpairmentEffect, Links } from '../../nemesis.ts'
import type { Random } from '../../random.ts'
import { Direction } from './direction.ts'
import { LinkProxy } from './proxy.ts'
import type { Target } from './target.ts'

export const CLIENTS = 'clients'

export interface LinkPlan {
  readonly from: string
  readonly to: string
  /** The port at which `from` reaches `to`. */
  readonly port: number
  /** The address of the adapter that the link leads to. Default: the link leads to the node's own port. */
  readonly adapter?: string
}

export class ClusterLinks implements Links {
  readonly clients = CLIENTS
  readonly #directions = new Map<string, Direction>()
  readonly #proxies: LinkProxy[]

  /** `targets` has the ports of nodes by their ids, and those of adapters by their addresses. */
  constructor(plans: readonly LinkPlan[], targets: ReadonlyMap<string, Target>, random: Random) {
    this.#proxies = plans.map(({ from, to, port, adapter }) => {
      const target = targets.get(adapter ?? to)
      if (target === undefined) throw new Error(`no node ${to}`)
      return new LinkProxy(port, target, this.#open(from, to, random), this.#open(to, from, random))
    })
  }

  impair(from: string, to: string, impairment: Impairment): () => ImpairmentEffect {
    const direction = this.#directions.get(nameOf(from, to))
    if (direction === undefined) throw new Error(`there is no link from ${from} to ${to}`)
    return direction.impair(impairment)
  }

  get bytesDropped(): number {
    return this.#sum(({ bytesDropped }) => bytesDropped)
  }

  get bytesDelayed(): number {
    return this.#sum(({ bytesDelayed }) => bytesDelayed)
  }

  get socketsReset(): number {
    return this.#sum(({ socketsReset }) => socketsReset)
  }

  /** Ports whose listeners are not open. */
  get silentPorts(): number[] {
    return this.#proxies.filter(({ listening }) => !listening).map(({ port }) => port)
  }

  /** Ends all impairments. */
  heal(): void {
    for (const direction of this.#directions.values()) direction.clear()
  }

  close(): void {
    for (const proxy of this.#proxies) proxy.close()
  }

  #open(from: string, to: string, random: Random): Direction {
    const name = nameOf(from, to)
    return this.#directions.getOrInsertComputed(name, () => new Direction(from, to, random.fork(name).next))
  }

  #sum(counter: (direction: Direction) => number): number {
    return [...this.#directions.values()].reduce((sum, direction) => sum + counter(direction), 0)
  }
}

function nameOf(from: string, to: string): string {
  return `${from} → ${to}`
}
