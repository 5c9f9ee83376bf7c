/**
 * Impairs the links between nodes, and between clients and nodes, with packet filters. On a link to a node, the filter
 * in that node's namespace handles incoming packets. On a link to the clients, the filter of the sending node handles
 * outgoing packets.
 */
import { type Impairment, type ImpairmentEffect, resetting } from '../../nemesis.ts'
import type { NetworkLinks } from '../network.ts'
import { CLIENTS } from '../proxy/links.ts'
import { type FilteredDirection, Firewall } from './firewall.ts'
import type { Topology } from './topology.ts'

export class NamespaceLinks implements NetworkLinks {
  readonly clients = CLIENTS
  /** Totals of the impairments that have ended. */
  bytesDropped = 0
  bytesDelayed = 0
  socketsReset = 0
  readonly #topology: Topology
  readonly #firewalls: ReadonlyMap<string, Firewall>
  /** The active impairments, by the functions that end them. */
  readonly #active = new Map<() => Promise<ImpairmentEffect>, Impairment>()
  #count = 0

  constructor(topology: Topology) {
    this.#topology = topology
    this.#firewalls = new Map([...topology.namespaces.values()].map(({ id, name }) => [id, new Firewall(name)]))
  }

  /** Resolves when the impairment is active. */
  async impair(from: string, to: string, impairment: Impairment): Promise<() => Promise<ImpairmentEffect>> {
    const [node, hook] = to === CLIENTS ? ([from, 'output'] as const) : ([to, 'input'] as const)
    const firewall = this.#firewalls.get(node)
    if (firewall === undefined || from === to) throw new Error(`there is no link from ${from} to ${to}`)
    const direction: FilteredDirection = { hook, source: this.#addressOf(from), destination: this.#addressOf(to) }
    const name = `impairment${++this.#count}`
    let ended: Promise<ImpairmentEffect> | undefined
    const end = () => {
      ended ??= firewall.remove(name, impairment).then((effect) => this.#over(end, effect))
      return ended
    }
    this.#active.set(end, impairment)
    try {
      await firewall.add(name, direction, impairment)
    } catch (error) {
      this.#active.delete(end)
      throw error
    }
    return end
  }

  /**
   * Ends all impairments, those that reset sockets first. Otherwise packets that a stall had held back could be
   * answered with a reset.
   */
  async heal(): Promise<void> {
    const ends = [...this.#active].map(([end, { type }]) => ({ end, resets: resetting.has(type) }))
    await Promise.all(ends.toSorted((a, b) => Number(b.resets) - Number(a.resets)).map(({ end }) => end()))
  }

  #over(end: () => Promise<ImpairmentEffect>, effect: ImpairmentEffect): ImpairmentEffect {
    this.#active.delete(end)
    this.bytesDropped += effect.bytesDropped
    this.bytesDelayed += effect.bytesDelayed
    this.socketsReset += effect.socketsReset
    return effect
  }

  #addressOf(name: string): string {
    if (name === CLIENTS) return this.#topology.clientAddress
    const namespace = this.#topology.namespaces.get(name)
    if (namespace === undefined) throw new Error(`no node ${name}`)
    return namespace.address
  }
}
