/** Further clients that run beside the usual workload in some seeds, with a check of their own on the healed cluster. */
import type { Trace } from '../simulation/trace.ts'
import type { Random } from '../support/random.ts'
import type { Actor, ActorContext } from './actors.ts'
import type { SimulatedClient } from './client.ts'
import type { SimulatedNode } from './node.ts'

export type CreateActor = (process: SimulatedClient, random: Random) => Actor

/** The part of a final check's context that is needed here. */
export interface SideContext {
  readonly nodes: readonly SimulatedNode[]
  readonly shared: ActorContext
  readonly trace: Trace
  readonly run: (ms: number, until?: () => boolean) => Promise<void>
}

export interface SideWorkload {
  /** Whether all clients of the run log in. */
  readonly hasLogins: boolean
  readonly counts: object
  /** Called for each new client process of the run. */
  prepare(process: SimulatedClient): void
  roles(shared: ActorContext): [name: string, count: number, create: CreateActor][]
  check(context: SideContext): Promise<void>
}
