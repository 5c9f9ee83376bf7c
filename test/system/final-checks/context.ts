/** The context of a final check: a healed, idle cluster. */
import type { NodeCore } from '../../../node/core/core.ts'
import type { Trace } from '../../simulation/trace.ts'
import type { Random } from '../../support/random.ts'
import type { ActorContext } from '../actors.ts'
import type { Network } from '../network.ts'
import type { SimulatedNode } from '../node.ts'
import type { Workload } from '../workload.ts'

export interface CheckContext {
  readonly network: Network
  readonly trace: Trace
  readonly nodes: readonly SimulatedNode[]
  readonly random: Random
  readonly shared: ActorContext
  readonly workload: Workload
  readonly leader: () => NodeCore | undefined
  /** Advances simulated time; ends early when `until` holds. */
  readonly run: (ms: number, until?: () => boolean) => Promise<void>
  /** Waits until all pending work is done, and checks the ledger. */
  readonly conclude: () => Promise<void>
}

export type FinalCheck = (context: CheckContext) => Promise<void>

/** Cuts the links between `one` and all other nodes. The returned function heals them. */
export function cutOff({ network, nodes }: CheckContext, one: SimulatedNode, ways: 'both' | 'in'): () => void {
  const undos = nodes.flatMap(({ id }) => {
    if (id === one.id) return []
    return ways === 'both' ? [network.cut(id, one.id), network.cut(one.id, id)] : [network.cut(id, one.id)]
  })
  return () => {
    for (const heal of undos) heal()
  }
}

/** A random node that does not lead. */
export function anyFollower({ nodes, random }: CheckContext): SimulatedNode {
  return random.pick(nodes.filter((node) => !node.claimsToLead))
}
