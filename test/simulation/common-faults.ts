/** The faults that both simulators share: partitions, a degraded network, paused processes and slow disks. */
import type { Random } from '../support/random.ts'
import type { FaultableNetwork, FaultableNode, Undo } from './fault-target.ts'
import type { Trace } from './trace.ts'

/** The part of a fault target that these faults use. */
interface FaultTarget<Conditions> {
  readonly network: FaultableNetwork<Conditions>
  readonly nodes: readonly FaultableNode[]
  readonly random: Random
  readonly swarm: { readonly conditions: Conditions }
  readonly trace: Trace
  anyNode(): FaultableNode
}

export class CommonFaults<Conditions> {
  readonly #target: FaultTarget<Conditions>
  readonly #counts: { partitions: number; pauses: number }

  constructor(target: FaultTarget<Conditions>, counts: { partitions: number; pauses: number }) {
    this.#target = target
    this.#counts = counts
  }

  /** Isolates a group from the other nodes: its inbound links, its outbound links, or both. */
  isolate(group: readonly FaultableNode[], way: 'in' | 'out' | 'both'): Undo {
    const { network, nodes, trace } = this.#target
    this.#counts.partitions++
    trace.note('cut', way, group.map((node) => node.id).join(' '))
    const undos: Undo[] = []
    for (const inside of group) {
      for (const outside of nodes) {
        if (group.includes(outside)) continue
        if (way !== 'in') undos.push(network.cut(inside.id, outside.id))
        if (way !== 'out') undos.push(network.cut(outside.id, inside.id))
      }
    }
    return this.undoAll(undos)
  }

  cutPair(bothWays = false): Undo | undefined {
    const { network, nodes, random, trace } = this.#target
    const [one, other] = random.shuffled(nodes)
    if (one === undefined || other === undefined) return undefined
    this.#counts.partitions++
    trace.note('cut', one.id, bothWays ? '↔' : '→', other.id)
    const undos = [network.cut(one.id, other.id)]
    if (bothWays) undos.push(network.cut(other.id, one.id))
    return this.undoAll(undos)
  }

  /** Returns one function that undoes all these cuts. */
  undoAll(undos: readonly Undo[]): Undo {
    return () => {
      this.#target.trace.note('heal', '')
      for (const undo of undos) undo()
    }
  }

  storm(conditions: Conditions): Undo {
    const { network, swarm, trace } = this.#target
    trace.note('storm', '')
    network.conditions = conditions
    return () => {
      network.conditions = swarm.conditions
    }
  }

  pause(node: FaultableNode): Undo | undefined {
    if (!node.isUp || node.isPaused) return undefined
    this.#counts.pauses++
    node.pause()
    return () => node.resume()
  }

  slowDisk(): Undo {
    const { random, trace } = this.#target
    const node = this.#target.anyNode()
    trace.note('slowDisk', node.id)
    node.disk.slownessMs = random.pick([5, 100, 1000])
    return () => {
      node.disk.slownessMs = 0
    }
  }
}
