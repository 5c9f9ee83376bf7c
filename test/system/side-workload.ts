/** Further clients that run beside the usual workload in some seeds, with a check of their own on the healed cluster. */
import type { CheckContext } from './final-checks/context.ts'
import type { Swarm } from './swarm.ts'
import type { SideClients } from './workload.ts'

export interface SideContext extends CheckContext {
  readonly swarm: Swarm
}

export interface SideWorkload extends SideClients {
  readonly counts: object
  check(context: SideContext): Promise<void>
}
