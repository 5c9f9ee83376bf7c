/**
 * Leadership transfer (dissertation §3.10). The leader stops accepting proposals, brings one voter up to the end of its
 * own log, and sends it TimeoutNow, so that it campaigns without waiting for an election timeout. The others vote in
 * this election in spite of the leader's lease, since the leader itself requested it.
 *
 * The target must still win an ordinary election. If it does not win within an election timeout, the leader aborts the
 * transfer and continues.
 */
import { isAmong } from '../base/membership.ts'
import type { NodeId } from '../base/types.ts'
import type { Progress } from '../state/progress.ts'
import type { RaftState } from '../state/state.ts'
import { isReplicating } from './membership-change.ts'

/**
 * Begins a leadership transfer to `to`, or to the voter whose log is the most complete. Returns false if there is no
 * suitable target, or if a transfer to another node is in progress. Learners are not suitable, nor are peers that may
 * have lost data, are inactive, or whose log is not known to match the leader's.
 */
export function beginTransfer(state: RaftState, to?: NodeId): boolean {
  if (state.role !== 'leader') return false
  if (state.transfer !== undefined) return to === undefined || state.transfer.to.id === to
  const candidates = state.progress.filter((progress) => isSuitable(state, progress))
  const named = to === undefined ? candidates : candidates.filter(({ member }) => member.id === to)
  const target = named.toSorted((a, b) => b.matchIndex - a.matchIndex)[0]
  if (target === undefined) return false
  const deadlineTick = state.ticks + state.tuning.electionTicks
  state.transfer = { to: target.member, deadlineTick, sentTick: Number.NEGATIVE_INFINITY }
  advanceTransfer(state)
  return true
}

/** Whether the peer can take over leadership: it is replicating, and is a voter (in a joint change, a new one). */
function isSuitable(state: RaftState, progress: Progress): boolean {
  const isVoter = state.membership !== undefined && isAmong(state.membership.voters, progress.member)
  return isVoter && isReplicating(state, progress)
}

/**
 * Tells the target of a leadership transfer to campaign (TimeoutNow) once it holds the whole log. Called for the
 * responses of peers, and repeats the message at most once per heartbeat interval.
 */
export function advanceTransfer(state: RaftState): void {
  const { transfer, log, ticks } = state
  if (transfer === undefined || ticks - transfer.sentTick < state.tuning.heartbeatTicks) return
  if (state.progressOf(transfer.to)?.matchIndex !== log.lastIndex) return
  state.transfer = { ...transfer, sentTick: ticks }
  state.send(transfer.to, { type: 'timeoutNow' })
}

/** Called at each tick: aborts a transfer that has taken an election timeout. Returns true if it does. */
export function expireTransfer(state: RaftState): boolean {
  if (state.transfer === undefined || state.ticks < state.transfer.deadlineTick) return false
  state.transfer = undefined
  return true
}
