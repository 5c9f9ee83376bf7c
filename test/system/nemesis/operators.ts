/** Simulated operators, who remove and add members and transfer leadership. */
import type { NodeCore } from '../../../node/core/core.ts'
import type { MembershipOperation } from '../../../node/members/operation.ts'
import type { Undo } from '../../simulation/fault-target.ts'
import type { SimulatedNode } from '../node.ts'
import { isMeshError } from '../program.ts'
import type { FaultBudget } from './fault-budget.ts'
import type { FaultTarget } from './fault-target.ts'

/** The interval between two calls of an operator. */
const operatorPauseMs = 500

export class Operators {
  readonly #target: FaultTarget
  readonly #budget: FaultBudget

  constructor(target: FaultTarget, budget: FaultBudget) {
    this.#target = target
    this.#budget = budget
  }

  /** Removes a member from the cluster. The returned function adds it again. */
  remove(node: SimulatedNode): Undo | undefined {
    const { nodes, trace } = this.#target
    const leader = this.#target.leader()
    if (nodes.length < 3 || leader === undefined || !nodes.every((each) => this.#budget.isHealthy(each)))
      return undefined
    if (this.#target.changing.size > 0) return undefined
    this.#target.counts.removals++
    this.#target.operated.push(node.id)
    this.#target.members.removedByOperator.add(node.id)
    trace.note('remove', node.id)
    let isTried = false
    let isWanted = false
    const next = () => {
      if (isTried && isWanted) this.add(node)
    }
    this.operate(leader, { what: 'remove', id: node.id, timeoutMs: 2_000 }, () => {
      isTried = true
      next()
    })
    return () => {
      isWanted = true
      next()
    }
  }

  /** Adds the node through the current leader, and retries until it is a voter. */
  add(node: SimulatedNode): void {
    const { nodes, scheduler } = this.#target
    const leader = this.#target.leader()
    const status = leader?.replica.driver.status()
    const { voters, votersOutgoing } = status?.membership ?? { voters: [], votersOutgoing: [] }
    // A removal with an unknown outcome may still be uncommitted. And a leader that was replaced during a pause does
    // not know that yet, so all nodes must be in its term.
    const isCertain =
      status?.commitIndex === status?.lastIndex &&
      votersOutgoing.length === 0 &&
      nodes.every(({ core }) => core?.replica.driver.status().term === status?.term)
    if (isCertain && node.isAmong(voters)) {
      const { operated } = this.#target
      if (operated.includes(node.id)) operated.splice(operated.indexOf(node.id), 1)
      return
    }
    const again = () => void scheduler.after(operatorPauseMs, () => this.add(node))
    if (leader === undefined) again()
    else this.operate(leader, { what: 'add', id: node.id, promote: true, timeoutMs: 2_000 }, again)
  }

  transfer(): undefined {
    const leader = this.#target.leader()
    if (leader === undefined) return
    this.#target.counts.transfers++
    this.#target.trace.note('transfer', '')
    this.operate(leader, { what: 'transfer', to: undefined, timeoutMs: 2_000 }, () => {})
  }

  /**
   * Runs an operation and ignores its result. `done` is called after a timeout too, since the node may die meanwhile.
   */
  operate(leader: NodeCore, operation: MembershipOperation, done: () => void): void {
    let isOver = false
    const once = () => {
      if (!isOver) done()
      isOver = true
    }
    this.#target.scheduler.after(2 * operation.timeoutMs, once)
    leader.operations.run(operation).then(once, (error: unknown) => {
      if (!isMeshError(error)) this.#target.onFailure(error)
      once()
    })
  }
}
