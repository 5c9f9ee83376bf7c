/** Further clients that run beside the usual workload in some seeds, with a check of their own on the healed cluster. */
import type { Random } from '../support/random.ts'
import type { Actor, ActorContext } from './actors.ts'
import type { SimulatedClient } from './client.ts'
import type { CheckContext } from './final-checks/context.ts'
import type { Swarm } from './swarm.ts'

export type CreateActor = (process: SimulatedClient, random: Random) => Actor

export interface SideContext extends CheckContext {
  readonly swarm: Swarm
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
