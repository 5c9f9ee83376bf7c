/** The context of a final check: a healed cluster. */
import type { Trace } from '../simulation/trace.ts'
import type { Random } from '../support/random.ts'
import type { Network } from './network.ts'
import type { SimulatedNode } from './node.ts'
import type { Stalls } from './stalls.ts'
import type { FinalCheckKind } from './swarm.ts'

export interface CheckContext {
  readonly kind: FinalCheckKind | 'longEntry'
  /** The number of configured members. */
  readonly members: number
  /** The nodes that are still voters. */
  readonly nodes: readonly SimulatedNode[]
  readonly network: Network
  readonly trace: Trace
  readonly random: Random
  readonly stalls: Stalls
  readonly proposeLong: (leader: SimulatedNode) => void
  /** Advances simulated time; ends early when `until` holds. */
  readonly run: (ms: number, until?: () => boolean) => Promise<void>
}
