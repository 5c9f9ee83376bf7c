/** The final checks, one of which ends each run. */
import type { TrialKind } from '../features.ts'
import { pausesWorkers } from '../paused-workers/check.ts'
import type { FinalCheckKind } from '../swarm.ts'
import { breaksSockets, forcesInstall, killsAllClients, killsConsumers } from './clients.ts'
import type { CheckContext, FinalCheck } from './context.ts'
import { cutsFollowerOff, killsLeader, staysIdle } from './elections.ts'
import { trials } from './trials.ts'

const finalChecks: Readonly<Record<FinalCheckKind, FinalCheck>> = {
  calm: staysIdle,
  rejoin: cutsFollowerOff,
  deadLeader: killsLeader,
  // The workers then have the cluster to themselves, which keeps their run cheap.
  deadClients: (context) => killsAllClients(context).then(() => pausesWorkers(context)),
  reconnect: breaksSockets,
  deadConsumers: killsConsumers,
  install: forcesInstall,
}

const settlingMs = 500

export async function runTrial(kind: TrialKind, context: CheckContext): Promise<void> {
  context.trace.note('trial', '', kind)
  await trials[kind](context)
}

export async function runFinalCheck(kind: FinalCheckKind, context: CheckContext): Promise<void> {
  context.trace.note('finalCheck', '', kind)
  await context.run(settlingMs)
  await finalChecks[kind](context)
}
