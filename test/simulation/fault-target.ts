/**
 * The nodes and the network into which a nemesis injects faults, and the schedule of these faults: each begins at a
 * random time, and ends after a random duration or at the end of the fault phase.
 */
import type { Random } from '../support/random.ts'
import type { DiskLatency, NodeDisk } from './disk.ts'
import type { Fault } from './fault.ts'
import type { Scheduler } from './scheduler.ts'
import type { Trace } from './trace.ts'

/** Undoes a fault. */
export type Undo = () => void

/** Begins a fault. Returns the function that ends it, or undefined if there is nothing to undo. */
export type Begin = () => Undo | undefined

/** What faults need from a simulated node. */
export interface FaultableNode {
  readonly id: string
  readonly isUp: boolean
  readonly isPaused: boolean
  /** Whether the node believes that it leads. It may have been deposed already. */
  readonly claimsToLead: boolean
  readonly disk: NodeDisk
  pause(): void
  resume(): void
}

/** What faults need from a simulated network. */
export interface FaultableNetwork<Conditions> {
  conditions: Conditions
  /** Cuts one direction between two nodes. */
  cut(from: string, to: string): Undo
}

/** What faults need from the parameters of a run. */
export interface Plan<Kind extends string, Conditions> {
  readonly conditions: Conditions
  readonly disk: DiskLatency
  readonly faults: readonly Fault<Kind>[]
}

export interface FaultTargetParts<
  Node extends FaultableNode,
  Conditions,
  Network extends FaultableNetwork<Conditions>,
  Swarm,
> {
  readonly swarm: Swarm
  readonly scheduler: Scheduler
  readonly network: Network
  readonly trace: Trace
  readonly random: Random
  readonly nodes: readonly Node[]
  /** Fails the run with an unexpected error. */
  readonly onFailure: (error: unknown) => void
}

export class FaultTarget<
  Kind extends string,
  Node extends FaultableNode,
  Conditions,
  Network extends FaultableNetwork<Conditions>,
  Swarm extends Plan<Kind, Conditions>,
> {
  readonly swarm: Swarm
  readonly scheduler: Scheduler
  readonly network: Network
  readonly trace: Trace
  readonly random: Random
  readonly nodes: readonly Node[]
  readonly onFailure: (error: unknown) => void
  /** The undo functions of the active faults. */
  readonly #undos = new Set<Undo>()
  #isActive = false

  constructor(parts: FaultTargetParts<Node, Conditions, Network, Swarm>) {
    this.swarm = parts.swarm
    this.scheduler = parts.scheduler
    this.network = parts.network
    this.trace = parts.trace
    this.random = parts.random
    this.nodes = parts.nodes
    this.onFailure = parts.onFailure
  }

  /** True during the fault phase. */
  get isActive(): boolean {
    return this.#isActive
  }

  /** True while at least one fault is active. */
  get hasActiveFault(): boolean {
    return this.#undos.size > 0
  }

  /** Starts the fault phase, with the network conditions, disk latency and faults that were drawn. */
  start(begin: Readonly<Record<Kind, Begin>>): void {
    this.#isActive = true
    this.network.conditions = this.swarm.conditions
    for (const node of this.nodes) node.disk.latency = this.swarm.disk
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

  /** Ends all faults. The caller restarts crashed nodes. */
  endAll(): void {
    this.#isActive = false
    for (const undo of [...this.#undos]) undo()
  }

  anyNode(): Node {
    return this.random.pick(this.nodes)
  }

  /** A node that claims to lead; any node if there is none. */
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
