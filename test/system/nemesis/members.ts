/**
 * Members that leave, join again, vanish and change their address, all without an operator. One node at a time does so,
 * beside all other faults. From the first such change on, each node starts with `join` in place of `cluster`.
 */
import { allMembers, type Member, type Membership } from '../../../raft/index.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { SimulatedNode } from '../node.ts'
import { isMeshError } from '../program.ts'
import type { FaultBudget } from './fault-budget.ts'
import type { FaultTarget } from './fault-target.ts'
import type { Processes } from './processes.ts'

const POLL_MS = 200

export class Members {
  readonly #target: FaultTarget
  readonly #budget: FaultBudget
  readonly #processes: Processes

  constructor(target: FaultTarget, budget: FaultBudget, processes: Processes) {
    this.#target = target
    this.#budget = budget
    this.#processes = processes
  }

  /** True if no change is in progress, and a cluster that stores addresses has the right ones. */
  get isDone(): boolean {
    const { changing, nodes } = this.#target
    if (changing.size > 0) return false
    return (
      nodes.some(({ machineVersion }) => machineVersion < MACHINE_VERSION) || nodes.every((node) => this.#isKnown(node))
    )
  }

  /** Other nodes may be down or cut off, so the leader may have to refuse. */
  leave(node: SimulatedNode): undefined {
    if (this.#mayChange(node) && this.#target.nodes.length >= 3) this.#change(node, () => this.#leaveAndJoin(node))
  }

  move(node: SimulatedNode): undefined {
    const { counts, nodes, trace } = this.#target
    if (!this.#mayChange(node) || nodes.length < 3 || !nodes.every((each) => this.#isKnown(each))) return
    this.#change(node, async () => {
      // An entry of `cluster` would override the new address.
      for (const each of nodes) if (each.hasOptionCluster) await this.#restart(each)
      counts.moves++
      await this.#restart(node, () => {
        node.address = `127.0.0.${2 + (counts.moves % 250)}`
        trace.note('move', node.id, node.address)
        this.#configure()
      })
      await this.#until(() => this.#isKnown(node))
    })
  }

  /** A voter that has lost its data while the voters change would stop the cluster for good. */
  #mayChange(node: SimulatedNode): boolean {
    const { changing, nodes, swarm } = this.#target
    const voters = this.#target.leader()?.replica.membership?.voters ?? []
    const isSound = (each: SimulatedNode) =>
      this.#budget.isHealthy(each) || (!each.isUp && each.isIntact(voters) && !each.disk.isCorrupt)
    return (
      swarm.upgrade === undefined &&
      changing.size === 0 &&
      this.#target.operated.length === 0 &&
      this.#budget.isHealthy(node) &&
      nodes.every(isSound)
    )
  }

  #change(node: SimulatedNode, change: () => Promise<void>): void {
    const { changing, onFailure } = this.#target
    changing.add(node)
    this.#configure()
    change().then(() => changing.delete(node), onFailure)
  }

  #configure(): void {
    const { nodes } = this.#target
    for (const node of nodes) node.membership = { join: nodes.map(({ url }) => url), voter: true }
  }

  async #leaveAndJoin(node: SimulatedNode): Promise<void> {
    const { counts, members, random, swarm, trace } = this.#target
    const member = this.#memberOf(node)
    trace.note('leave', node.id)
    members.leaving.add(member.incarnation)
    while (!(await this.#hasLeft(node, member))) {
      if (this.#target.isActive) counts.refusedLeaves++
      // A call whose caller has crashed may still take effect. So the node leaves in the end.
      await this.#sleep(1_000)
    }
    counts.leaves++
    await this.#until(() => this.#isRemoved(member))
    // A supervisor starts the node again, and its directory must stay out.
    await this.#restart(node)
    await this.#sleep(random.pick([0, 1_500]))
    await this.#join(node)
    if (random.chance(0.3) && this.#target.isActive && this.#budget.mayCrash(node)) {
      const learner = this.#memberOf(node)
      trace.note('vanish', node.id)
      node.isGone = true
      node.crash(true)
      await this.#until(() => this.#isRemoved(learner))
      counts.vanishedMembers++
      node.isGone = false
      node.start()
      await this.#sleep(swarm.downMs[0])
    }
    // Other faults may keep the learner away for so long that it is removed too.
    for (;;) {
      await this.#until(() => node.core !== undefined)
      const learner = this.#memberOf(node)
      await this.#until(() => this.#isRemoved(learner) || (this.#budget.isHealthy(node) && this.#isKnown(node)))
      if (!this.#isRemoved(learner)) return
      await this.#join(node)
    }
  }

  async #hasLeft(node: SimulatedNode, member: Member): Promise<boolean> {
    await this.#until(() => node.core !== undefined && !node.isPaused)
    const { core } = node
    let isOver = false
    node.run(() => {
      core!.membershipService.own
        .leave()
        .catch((error: unknown) => isMeshError(error) || this.#target.onFailure(error))
        .then(() => (isOver = true))
    })
    await this.#until(() => isOver || node.core !== core)
    return this.#applied().some(({ removed = [] }) =>
      removed.some(({ incarnation }) => incarnation === member.incarnation),
    )
  }

  /** Starts the node with an empty directory. Resolves when it is a member. */
  async #join(node: SimulatedNode): Promise<void> {
    this.#target.counts.ownJoins++
    node.crash()
    node.wipe()
    node.start()
    await this.#until(() => node.core !== undefined)
    const member = this.#memberOf(node)
    await this.#until(() => (node.core !== undefined && node.core.replica.member !== 'none') || this.#isRemoved(member))
  }

  async #restart(node: SimulatedNode, whileDown = () => {}): Promise<void> {
    await this.#until(() => node.core !== undefined && !node.isPaused)
    const { core } = node
    whileDown()
    this.#processes.stopAndRestart(node)
    await this.#until(() => node.core !== undefined && node.core !== core)
  }

  #memberOf({ id, core }: SimulatedNode): Member {
    return { id, incarnation: core!.mesh.self.incarnation }
  }

  #applied(nodes = this.#target.nodes): Membership[] {
    return nodes.flatMap(({ core }) => core?.replica.membership ?? [])
  }

  /** Whether all other nodes have applied the whole removal, so that none needs the member's vote any more. */
  #isRemoved({ id, incarnation }: Member): boolean {
    const others = this.#target.nodes.filter((node) => node.id !== id)
    const lacks = ({ removed = [], votersOutgoing }: Membership) =>
      votersOutgoing.length === 0 && removed.some((each) => each.id === id && each.incarnation === incarnation)
    return this.#applied(others).filter(lacks).length === others.length
  }

  /** Whether all nodes have applied the address of this one. */
  #isKnown({ id, url }: SimulatedNode): boolean {
    const has = (membership: Membership) => allMembers(membership).some((each) => each.id === id && each.url === url)
    return this.#applied().filter(has).length === this.#target.nodes.length
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => void this.#target.scheduler.after(ms, resolve))
  }

  async #until(holds: () => boolean): Promise<void> {
    while (!holds()) await this.#sleep(POLL_MS)
  }
}
