/** Members that leave, join again, vanish and change their address. One node at a time does so, beside all other faults. */
import { MemberChanges } from '../member-changes.ts'
import type { SimulatedNode } from '../node.ts'
import type { FaultBudget } from './fault-budget.ts'
import type { FaultTarget } from './fault-target.ts'
import type { Processes } from './processes.ts'

export class Members {
  readonly #target: FaultTarget
  readonly #budget: FaultBudget
  readonly #changes: MemberChanges

  constructor(target: FaultTarget, budget: FaultBudget, processes: Processes) {
    this.#target = target
    this.#budget = budget
    this.#changes = new MemberChanges({
      ...target,
      stopAndRestart: (node) => processes.stopAndRestart(node),
      vanishes: (node) => target.random.chance(0.3) && target.isActive && budget.mayCrash(node),
      isHealthy: (node) => budget.isHealthy(node),
      onRefusedLeave: () => {
        if (target.isActive) target.counts.refusedLeaves++
      },
    })
  }

  /** True if no change is in progress, and the cluster has stored the right addresses. */
  get isDone(): boolean {
    return this.#target.changing.size === 0 && this.#changes.areKnown
  }

  /** Other nodes may be down or cut off, so the leader may have to refuse. */
  leave(node: SimulatedNode): undefined {
    if (this.#mayChange(node)) this.#follow(node, this.#changes.leaveAndJoin(node))
  }

  move(node: SimulatedNode): undefined {
    if (this.#mayChange(node) && this.#changes.areKnown) this.#follow(node, this.#changes.move(node))
  }

  /** A voter that has lost its data while the voters change would stop the cluster for good. */
  #mayChange(node: SimulatedNode): boolean {
    const { changing, nodes, swarm } = this.#target
    const voters = this.#target.leader()?.replica.membership?.voters ?? []
    const isSound = (each: SimulatedNode) =>
      this.#budget.isHealthy(each) || (!each.isUp && each.isIntact(voters) && !each.disk.isCorrupt)
    return (
      swarm.upgrade === undefined &&
      nodes.length >= 3 &&
      changing.size === 0 &&
      this.#target.operated.length === 0 &&
      this.#budget.isHealthy(node) &&
      nodes.every(isSound)
    )
  }

  #follow(node: SimulatedNode, change: Promise<void>): void {
    const { changing, onFailure } = this.#target
    changing.add(node)
    change.then(() => changing.delete(node), onFailure)
  }
}
