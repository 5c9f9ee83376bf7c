/** The final checks, one of which ends each run. */
import type { TrialKind } from '../features.ts'
import type { FinaleKind } from '../swarm.ts'
import { breaksSockets, killsTakers, leapsOver, leavesNobody } from './clients.ts'
import { cutsFollowerOff, killsLeader, staysCalm } from './elections.ts'
import type { Finale, Stage } from './context.ts'
import { trials } from './trials.ts'

const finales: Readonly<Record<FinaleKind, Finale>> = {
  calm: staysCalm,
  rejoin: cutsFollowerOff,
  deadLeader: killsLeader,
  abandon: leavesNobody,
  reconnect: breaksSockets,
  bereave: killsTakers,
  leapfrog: leapsOver,
}

const settlingMs = 500

export async function playTrial(kind: TrialKind, stage: Stage): Promise<void> {
  stage.trace.note('trial', '', kind)
  await trials[kind](stage)
}

export async function playFinale(kind: FinaleKind, stage: Stage): Promise<void> {
  stage.trace.note('finalCheck', '', kind)
  await stage.run(settlingMs)
  await finales[kind](stage)
}
