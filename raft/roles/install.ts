/**
 * Checkpoints (the paper's snapshots) and log compaction (§7; dissertation §5). The host reports each durable
 * checkpoint here. The log can then compact the entries that the checkpoint reflects, and no others. A peer that needs
 * compacted entries gets the leader's checkpoint instead.
 *
 * Raft itself sends only the offer of a checkpoint. The hosts transfer the content, which may take long. Until all of
 * it has arrived, the receiver is an ordinary member with its old log; then its log changes in one step. A checkpoint
 * never replaces entries that are committed here already.
 */

import { invariant } from '../base/invariant.ts'
import type { InstallRequest } from '../base/message.ts'
import type { SnapshotMark } from '../base/ports.ts'
import type { LogIndex } from '../base/types.ts'
import type { Progress } from '../state/progress.ts'
import type { RaftState } from '../state/state.ts'
import { acknowledge, senderOf } from './follower.ts'

/** The entry `index` must be applied, and not compacted yet. */
export function markOf(state: RaftState, index: LogIndex): SnapshotMark {
  const { log } = state
  const term = log.termAt(index)
  const membership = state.memberships.entryAt(index)
  invariant(index <= log.appliedIndex, () => `a mark at ${index}, applied is ${log.appliedIndex}`)
  invariant(
    term !== undefined && membership !== undefined,
    () => `a mark at ${index}, the log begins after ${log.baseIndex}`,
  )
  return { index, term, membership }
}

/** Records a durable checkpoint. From now on it is offered to peers, unless there is a newer one. */
export function takeCheckpoint(state: RaftState, mark: SnapshotMark): void {
  const { log } = state
  if (mark.index <= state.checkpointIndex) return
  invariant(
    mark.index <= log.appliedIndex && mark.index <= log.persistedIndex,
    () => `a checkpoint at ${mark.index}, applied is ${log.appliedIndex}, persisted ${log.persistedIndex}`,
  )
  invariant(
    log.termAt(mark.index) === mark.term,
    () => `a checkpoint of term ${mark.term} at ${mark.index}, where the log has ${log.termAt(mark.index)}`,
  )
  state.checkpoint = mark
}

export function compact(state: RaftState, index: LogIndex): void {
  invariant(
    index <= state.checkpointIndex,
    () => `the log would be compacted up to ${index}, checkpointed is ${state.checkpointIndex}`,
  )
  state.log.compact(index)
  state.memberships.compact(index)
}

/**
 * Offers the newest checkpoint to a peer that needs compacted entries. This may be called often: the offer is made at
 * once, and then repeated only as often as heartbeats.
 */
export function offerCheckpoint(state: RaftState, progress: Progress): void {
  const mark = state.checkpoint
  invariant(
    mark !== undefined && mark.index >= state.log.baseIndex,
    () => `the log begins after ${state.log.baseIndex}, the checkpoint is at ${state.checkpointIndex}`,
  )
  progress.install()
  if (!progress.takeOffer(state.ticks, state.tuning.heartbeatTicks)) return
  const { index, term: lastTerm, membership } = mark
  state.send(progress.member, { type: 'installRequest', index, lastTerm, membership })
}

/**
 * Handles the leader's offer of a checkpoint. If this log holds the checkpoint's entry, the node acknowledges it and
 * gets the rest as entries. Every other offer goes to the host, repeated ones too: a host that has given up on an
 * earlier offer begins again, and a host that is still fetching ignores the repetition.
 */
export function handleInstall(state: RaftState, message: InstallRequest): void {
  const { index, lastTerm: term, membership } = message
  if (state.log.holdsCommitted(index, term)) {
    state.log.commitTo(index)
    acknowledge(state, senderOf(message), index)
    return
  }
  state.outbox.install = { from: senderOf(message), term: message.term, mark: { index, term, membership } }
}

/**
 * Continues the log after a checkpoint that is complete and durable on this node. Returns false, and leaves the log as
 * it was, if the log already holds the checkpoint's entry or is past it. Then a leader has sent the entries themselves
 * in the meantime.
 *
 * Uncommitted entries of the old log are lost. The leader's entries would have replaced them too: they are older than
 * the checkpoint's entry, since all later leaders hold that entry.
 */
export function install(state: RaftState, mark: SnapshotMark): boolean {
  const { log } = state
  if (log.holdsCommitted(mark.index, mark.term)) {
    log.commitTo(mark.index)
    // Although the log stays unchanged, offer the received checkpoint to peers from now on. Storage keeps only the
    // newest checkpoint, so the previous one is gone.
    if (mark.index > state.checkpointIndex) state.checkpoint = mark
    return false
  }
  invariant(state.role !== 'leader', () => `a leader lacks the committed entry ${mark.index} of term ${mark.term}`)
  invariant(mark.term <= state.term, () => `a checkpoint of term ${mark.term} before term ${state.term}`)
  // End any election campaign, since it was based on the log and members that the checkpoint replaces.
  if (state.role !== 'follower') state.becomeFollower(state.term)
  log.reset(mark)
  state.memberships.reset(mark.membership)
  state.checkpoint = mark
  state.outbox.install = undefined
  if (state.leaderMember !== undefined) acknowledge(state, state.leaderMember, mark.index)
  return true
}
