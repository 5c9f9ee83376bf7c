/** Faults of processes and machines: crashes, graceful stops and restarts. */
import type { Undo } from '../../simulation/fault-target.ts'
import type { SimulatedNode } from '../node.ts'
import type { FaultBudget } from './fault-budget.ts'
import type { FaultTarget } from './fault-target.ts'

export class Processes {
  readonly #target: FaultTarget
  readonly #budget: FaultBudget

  constructor(target: FaultTarget, budget: FaultBudget) {
    this.#target = target
    this.#budget = budget
  }

  crashAndRestart(node: SimulatedNode, silent: boolean): undefined {
    if (!node.isUp || !this.#budget.mayCrash(node)) return
    node.crash(silent)
    this.#target.counts.crashes++
    // A machine without power does not respond at all, and has lost its sockets when it is back.
    if (silent) this.restartLater(node, this.#cutAllLinks(node))
    else this.restartLater(node)
  }

  #cutAllLinks(node: SimulatedNode): Undo {
    const { network, nodes } = this.#target
    const others = [...nodes.map(({ id }) => id), ...network.partners(node.id)].filter((id) => id !== node.id)
    const undos = others.flatMap((id) => [network.cut(node.id, id), network.cut(id, node.id)])
    return () => {
      for (const undo of undos) undo()
    }
  }

  restartLater(node: SimulatedNode, undo: Undo = () => {}): void {
    const { random, swarm } = this.#target
    const start = () => {
      undo()
      node.start()
    }
    // The fault phase is over and all other nodes were started then, so this one starts at once.
    if (!this.#target.isActive) return start()
    this.#target.endAfter(random.between(swarm.downMs[0], swarm.downMs[1]), start)
  }

  stopAndRestart(node: SimulatedNode): undefined {
    if (!node.isUp) return
    this.#target.counts.stops++
    node.stop().then(() => {
      if (!node.isUp) this.restartLater(node)
    }, this.#target.onFailure)
  }

  /** Restarts the nodes one at a time. Each is back before the next one stops. */
  rollingRestart(): undefined {
    const { nodes, scheduler, swarm } = this.#target
    const next = (i: number): void => {
      const node = nodes[i]
      if (node === undefined || !this.#target.isActive) return
      this.stopAndRestart(node)
      scheduler.after(swarm.downMs[1] + 1_500, () => next(i + 1))
    }
    next(0)
  }
}
