/** The fault in which founders lose their disks while a member of their cluster survives. */
import { type Mutation, mutate } from '../simulation/mutation.ts'
import type { Random } from '../support/random.ts'
import type { MembershipWatch } from './membership-watch.ts'
import type { SimulatedNode } from './node.ts'

export const ignoreDialingMembers: Mutation = mutate(
  'let empty founders ignore the members that dial them',
  'a node that a member has dialed never bootstraps',
  ['node/members/bootstrap-guard.ts', 'this.#knowsCluster = clusterId !== undefined', 'this.#knowsCluster = false'],
)

interface Cluster {
  readonly nodes: readonly SimulatedNode[]
  readonly members: MembershipWatch
  readonly random: Random
}

/** Leaves the founders down and empty, with options that founders may have. From now on, any bootstrap is a violation. */
export function wipeFounders(
  { members, nodes, random }: Cluster,
  founders: readonly SimulatedNode[],
  survivor: SimulatedNode,
): void {
  const cluster = Object.fromEntries((random.chance(0.8) ? founders : nodes).map(({ id, url }) => [id, url]))
  const join = [survivor.url]
  members.isFounderReachable = true
  for (const node of founders) {
    node.crash(random.chance(0.5))
    node.wipe()
    node.membership = random.pick<SimulatedNode['membership']>(
      random.chance(0.8) ? [{ cluster }, { cluster, voter: true }] : [{ cluster, join }, { join }],
    )
  }
}
