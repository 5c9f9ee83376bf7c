/** Network faults: partitions, broken sockets and high latency. */
import type { CommonFaults } from '../../simulation/common-faults.ts'
import type { Undo } from '../../simulation/fault-target.ts'
import type { Conditions } from '../network.ts'
import type { SimulatedNode } from '../node.ts'
import type { FaultTarget } from './fault-target.ts'

const degradedConditions: Conditions = { delayMs: [5, 80], spikeChance: 0.1, spikeMs: 800 }

export class Links {
  readonly #target: FaultTarget
  readonly #common: CommonFaults<Conditions>

  constructor(target: FaultTarget, common: CommonFaults<Conditions>) {
    this.#target = target
    this.#common = common
  }

  /** Isolates nodes from the other nodes, sometimes in one direction only. Clients still reach all nodes. */
  isolate(group: readonly SimulatedNode[]): Undo {
    return this.#common.isolate(group, this.#target.random.pick(['both', 'both', 'in', 'out']))
  }

  breakPeers(): undefined {
    const { network, nodes, random } = this.#target
    const [one, other] = random.shuffled(nodes)
    if (one === undefined || other === undefined) return
    this.#target.counts.breaks++
    network.break(one.id, other.id)
  }

  breakClient(): undefined {
    const { network, workload } = this.#target
    const machine = workload.anyMachine()
    if (machine === undefined) return
    this.#target.counts.breaks++
    for (const node of network.partners(machine)) network.break(machine, node)
  }

  /** Partitions a client from the nodes that it is connected to, or from all nodes. */
  cutClient(): Undo | undefined {
    const { network, nodes, random, trace, workload } = this.#target
    const machine = workload.anyMachine()
    if (machine === undefined) return undefined
    const partners = network.partners(machine)
    const away = partners.length > 0 && random.chance(0.5) ? partners : nodes.map(({ id }) => id)
    this.#target.counts.partitions++
    trace.note('cut', machine, away.join(' '))
    return this.#common.undoAll(away.flatMap((id) => [network.cut(machine, id), network.cut(id, machine)]))
  }

  storm(): Undo {
    return this.#common.storm(degradedConditions)
  }
}
