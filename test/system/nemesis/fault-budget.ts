/** The fault budget: the cluster tolerates only so many faults at a time, and the nemesis stays within that. */
import type { Member, RaftStatus } from '../../../raft/index.ts'
import type { SimulatedNode } from '../node.ts'
import type { FaultTarget } from './fault-target.ts'

export class FaultBudget {
  readonly #target: FaultTarget

  constructor(target: FaultTarget) {
    this.#target = target
  }

  /** How many members may be missing. */
  get #missingMax(): number {
    return Math.floor((this.#voters().length - 1) / 2)
  }

  get #isBootstrapped(): boolean {
    return this.#target.nodes.some(({ core }) => core?.replica.driver.status().membership !== undefined)
  }

  /**
   * Whether this node may lose synced data. Only a minority may, including down nodes, whose logs may be torn.
   * None may while a member leaves, joins or moves.
   */
  mayLose(node: SimulatedNode): boolean {
    const others = this.#target.nodes.filter((other) => other !== node && !this.isHealthy(other))
    return (
      this.#target.changing.size === 0 &&
      this.#isBootstrapped &&
      this.isHealthy(node) &&
      others.length < this.#missingMax
    )
  }

  /**
   * A crash may tear the log's end, and the vote of a node in doubt counts only if all voters respond. A wiped voter
   * never will. So while there is one, other nodes may crash only as long as a majority remains that is not in doubt.
   */
  mayCrash(node: SimulatedNode): boolean {
    const { nodes } = this.#target
    if (nodes.every((other) => !other.isReplaced(this.#voters()))) return true
    const others = nodes.filter((other) => other !== node && !this.isHealthy(other))
    return others.length < this.#missingMax
  }

  /** Whether the node is up, has a sound disk, is not in doubt, and is a voter under its current incarnation. */
  isHealthy(node: SimulatedNode): boolean {
    const status = node.core?.replica.driver.status()
    const { isFailing, isCorrupt } = node.disk
    return status?.doubt === 0 && !isFailing && !isCorrupt && node.isAmong(this.#voters())
  }

  /**
   * The voters according to the node that has applied most. None during a joint change, since the new, smaller set of
   * voters may tolerate no fault at all.
   */
  #voters(): readonly Member[] {
    const statuses = this.#target.nodes.flatMap(({ core }) => core?.replica.driver.status() ?? [])
    if (statuses.some(({ membership }) => (membership?.votersOutgoing.length ?? 0) > 0)) return []
    let best: RaftStatus | undefined
    for (const status of statuses) if (status.appliedIndex >= (best?.appliedIndex ?? 0)) best = status
    return best?.membership?.voters ?? []
  }
}
