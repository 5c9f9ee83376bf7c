/**
 * What a nemesis has power over, and when it uses that power: the drawn faults begin at random times, and each ends after a
 * while, or when all faults end.
 */
import type { Random } from '../support/random.ts'
import type { DiskPace, NodeDisk } from './disk.ts'
import type { Fault } from './fault.ts'
import type { Scheduler } from './scheduler.ts'
import type { Trace } from './trace.ts'

/** Undoes a fault. */
export type Undo = () => void

/** Begins a fault. What it returns is called when the fault's time is over; undefined: nothing is left to undo. */
export type Begin = () => Undo | undefined

/** A simulated node, as far as faults need it. */
export interface Victim {
  readonly id: string
  readonly isUp: boolean
  readonly isPaused: boolean
  /** A leader in its own eyes, which may be out of date. */
  readonly claimsToLead: boolean
  readonly disk: NodeDisk
  pause(): void
  resume(): void
}

/** A simulated network, as far as faults need it. */
export interface Ways<Weather> {
  weather: Weather
  /** Cuts one direction between two nodes. */
  cut(from: string, to: string): Undo
}

/** What was drawn for a run, as far as faults need it. */
export interface Plan<Kind extends string, Weather> {
  readonly weather: Weather
  readonly disk: DiskPace
  readonly faults: readonly Fault<Kind>[]
}

export interface RealmParts<Node extends Victim, Weather, Network extends Ways<Weather>, Swarm> {
  readonly swarm: Swarm
  readonly scheduler: Scheduler
  readonly network: Network
  readonly trace: Trace
  readonly random: Random
  readonly nodes: readonly Node[]
  /** Something broke that must not. */
  readonly onFailure: (error: unknown) => void
}

export class Realm<
  Kind extends string,
  Node extends Victim,
  Weather,
  Network extends Ways<Weather>,
  Swarm extends Plan<Kind, Weather>,
> {
  readonly swarm: Swarm
  readonly scheduler: Scheduler
  readonly network: Network
  readonly trace: Trace
  readonly random: Random
  readonly nodes: readonly Node[]
  readonly onFailure: (error: unknown) => void
  /** Faults under way. */
  readonly #undos = new Set<Undo>()
  #isActive = false

  constructor(parts: RealmParts<Node, Weather, Network, Swarm>) {
    this.swarm = parts.swarm
    this.scheduler = parts.scheduler
    this.network = parts.network
    this.trace = parts.trace
    this.random = parts.random
    this.nodes = parts.nodes
    this.onFailure = parts.onFailure
  }

  /** Faults may begin. */
  get isActive(): boolean {
    return this.#isActive
  }

  /** A fault is under way. */
  get isTroubled(): boolean {
    return this.#undos.size > 0
  }

  /** From now on the weather, the disks and the faults are those that were drawn. */
  start(begin: Readonly<Record<Kind, Begin>>): void {
    this.#isActive = true
    this.network.weather = this.swarm.weather
    for (const node of this.nodes) node.disk.pace = this.swarm.disk
    for (const fault of this.swarm.faults) this.#schedule(fault, begin[fault.kind])
  }

  /** Calls `undo` after `ms`, or earlier when all faults end. */
  endAfter(ms: number, undo: Undo): void {
    const once = () => {
      if (this.#undos.delete(once)) undo()
    }
    this.#undos.add(once)
    this.scheduler.after(ms, once)
  }

  /** Ends all faults. Crashed nodes are started by whoever called. */
  endAll(): void {
    this.#isActive = false
    for (const undo of [...this.#undos]) undo()
  }

  anyNode(): Node {
    return this.random.pick(this.nodes)
  }

  /** One that claims to lead, if there is any. */
  anyLeader(): Node {
    const leaders = this.nodes.filter((node) => node.claimsToLead)
    return leaders.length === 0 ? this.anyNode() : this.random.pick(leaders)
  }

  someNodes(): readonly Node[] {
    const { random, nodes } = this
    return random.shuffled(nodes).slice(0, 1 + random.below(Math.max(1, nodes.length - 1)))
  }

  #schedule(fault: Fault<Kind>, begin: Begin): void {
    this.scheduler.after(this.random.exponential(fault.everyMs), () => {
      if (!this.#isActive) return
      const undo = begin()
      if (undo !== undefined) this.endAfter(this.random.exponential(fault.lastsMs), undo)
      this.#schedule(fault, begin)
    })
  }
}
