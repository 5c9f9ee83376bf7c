/**
 * The steps by which a member leaves and joins again, vanishes, or changes its address, all without an operator. From the
 * first change on, each node starts with `join` in place of `cluster`. The caller decides when a change is safe.
 */
import { allMembers, type Member, type Membership } from '../../raft/index.ts'
import type { Scheduler } from '../simulation/scheduler.ts'
import type { Trace } from '../simulation/trace.ts'
import type { Random } from '../support/random.ts'
import type { MembershipWatch } from './membership-watch.ts'
import type { SimulatedNode } from './node.ts'
import { isMeshError } from './program.ts'

const POLL_MS = 200

export interface MemberChangesOptions {
  readonly nodes: readonly SimulatedNode[]
  readonly scheduler: Scheduler
  readonly random: Random
  readonly trace: Trace
  readonly members: MembershipWatch
  readonly counts: Record<'ownJoins' | 'leaves' | 'moves' | 'vanishedMembers', number>
  readonly stopAndRestart: (node: SimulatedNode) => void
  /** Draws whether a node that has just joined vanishes. */
  readonly vanishes: (node: SimulatedNode) => boolean
  /** Whether the node runs as a voter, and is not in doubt. */
  readonly isHealthy: (node: SimulatedNode) => boolean
  readonly onRefusedLeave?: () => void
  readonly onFailure: (error: unknown) => void
}

export class MemberChanges {
  readonly #options: MemberChangesOptions

  constructor(options: MemberChangesOptions) {
    this.#options = options
  }

  /** Whether all nodes have applied the addresses of all. */
  get areKnown(): boolean {
    return this.#options.nodes.every((node) => this.#isKnown(node))
  }

  async move(node: SimulatedNode): Promise<void> {
    const { counts, trace } = this.#options
    counts.moves++
    await this.#restart(node, () => {
      node.address = `127.0.0.${2 + (counts.moves % 250)}`
      trace.note('move', node.id, node.address)
      this.#configure()
    })
    await this.#until(() => this.#isKnown(node))
  }

  async leaveAndJoin(node: SimulatedNode): Promise<void> {
    const { counts, isHealthy, members, onRefusedLeave, random, trace, vanishes } = this.#options
    const member = this.#memberOf(node)
    this.#configure()
    trace.note('leave', node.id)
    members.leaving.add(member.incarnation)
    while (!(await this.#hasLeft(node, member))) {
      onRefusedLeave?.()
      // A call whose caller has crashed may still take effect. So the node leaves in the end.
      await this.#sleep(1_000)
    }
    counts.leaves++
    await this.#until(() => this.#isRemoved(member))
    // A supervisor starts the node again, and its directory must stay out.
    await this.#restart(node)
    await this.#sleep(random.pick([0, 1_500]))
    await this.#join(node)
    if (vanishes(node)) {
      const learner = this.#memberOf(node)
      trace.note('vanish', node.id)
      node.isGone = true
      node.crash(true)
      await this.#until(() => this.#isRemoved(learner, 'anyhow'))
      counts.vanishedMembers++
      node.isGone = false
      node.start()
    }
    // Other faults may keep the learner away for so long that it is removed too. That is final before machine version 11.
    for (;;) {
      await this.#until(() => node.core !== undefined)
      const learner = this.#memberOf(node)
      await this.#until(() => this.#isRemoved(learner) || (isHealthy(node) && this.#isKnown(node)))
      if (!this.#isRemoved(learner)) return
      await this.#join(node)
    }
  }

  #configure(): void {
    const { nodes } = this.#options
    for (const node of nodes) node.membership = { join: nodes.map(({ url }) => url), voter: true }
  }

  async #hasLeft(node: SimulatedNode, member: Member): Promise<boolean> {
    await this.#until(() => node.core !== undefined && !node.isPaused)
    const { core } = node
    let isOver = false
    node.run(() => {
      core!.membershipService.own
        .leave()
        .catch((error: unknown) => isMeshError(error) || this.#options.onFailure(error))
        .then(() => (isOver = true))
    })
    await this.#until(() => isOver || node.core !== core)
    return this.#applied().some(({ removed = [] }) =>
      removed.some(({ incarnation, reason }) => incarnation === member.incarnation && reason === undefined),
    )
  }

  /** Starts the node with an empty directory. Resolves when it is a member. */
  async #join(node: SimulatedNode): Promise<void> {
    this.#options.counts.ownJoins++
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
    this.#options.stopAndRestart(node)
    await this.#until(() => node.core !== undefined && node.core !== core)
  }

  #memberOf({ id, core }: SimulatedNode): Member {
    return { id, incarnation: core!.mesh.self.incarnation }
  }

  #applied(nodes = this.#options.nodes): Membership[] {
    return nodes.flatMap(({ core }) => core?.replica.membership ?? [])
  }

  /** Whether all other nodes have applied the whole removal, so that none needs the member's vote any more. */
  #isRemoved({ id, incarnation }: Member, how: 'finally' | 'anyhow' = 'finally'): boolean {
    const others = this.#options.nodes.filter((node) => node.id !== id)
    const lacks = ({ removed = [], votersOutgoing }: Membership) =>
      votersOutgoing.length === 0 &&
      removed.some((each) => each.id === id && each.incarnation === incarnation && (how === 'anyhow' || !each.reason))
    return this.#applied(others).filter(lacks).length === others.length
  }

  /** Whether all nodes have applied the address of this one. */
  #isKnown({ id, url }: SimulatedNode): boolean {
    const has = (membership: Membership) => allMembers(membership).some((each) => each.id === id && each.url === url)
    return this.#applied().filter(has).length === this.#options.nodes.length
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => void this.#options.scheduler.after(ms, resolve))
  }

  async #until(holds: () => boolean): Promise<void> {
    while (!holds()) await this.#sleep(POLL_MS)
  }
}
