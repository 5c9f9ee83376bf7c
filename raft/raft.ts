/**
 * The pure core of one Raft member: messages and ticks go in, and a batch of work for the driver (a Ready) comes out
 * (Ongaro & Ousterhout 2014; Ongaro's dissertation for PreVote, CheckQuorum and ReadIndex).
 *
 * This is the only file that dispatches messages by role. The core uses no clock, disk, sockets or promises, and its
 * randomness is passed in, so the same state and the same input give the same output.
 */

import { isImpostor } from './base/membership.ts'
import type { Message } from './base/message.ts'
import type { RaftOptions } from './base/options.ts'
import type { RoleChange, SnapshotMark } from './base/ports.ts'
import type { LoadRequest, PersistToken, Ready } from './base/ready.ts'
import type { Entry, HardState, LogIndex, NodeId, Term } from './base/types.ts'
import { campaign, countOwnVote, handleTimeoutNow, handleVoteResponse } from './roles/candidate.ts'
import * as follower from './roles/follower.ts'
import * as install from './roles/install.ts'
import * as leader from './roles/leader.ts'
import {
  type ChangeRejection,
  changeMembership,
  type MembershipChange,
  notifyRemoved,
} from './roles/membership-change.ts'
import { beginTransfer } from './roles/transfer.ts'
import { Outbox } from './state/outbox.ts'
import { RaftState } from './state/state.ts'
import { type RaftStatus, statusOf } from './status.ts'

/**
 * The position of a proposal in the log. The proposal is committed if an entry of this index *and* this term is
 * applied (trap 47).
 */
export interface Proposed {
  readonly term: Term
  readonly index: LogIndex
}

export class Raft {
  readonly #state: RaftState
  /** The last hard state that was passed to storage. */
  #savedHardState: HardState
  /** The highest committed index that was already handed to the driver to be applied. */
  #reportedCommit: LogIndex
  #reportedRole: RoleChange

  constructor(options: RaftOptions) {
    const { id, memberIds } = options
    if (memberIds.length > 0 && !memberIds.includes(id))
      throw new TypeError(`member ${id} is not in its own list of members`)
    if (new Set(memberIds).size < memberIds.length) throw new TypeError('a member is listed twice')
    this.#state = new RaftState(options)
    this.#savedHardState = options.recovered.hardState
    this.#reportedCommit = this.#state.checkpointIndex
    this.#reportedRole = this.#currentRole()
  }

  /**
   * Handles a message. It is dropped if it is for another member or incarnation, or if its sender has the id of a
   * member but another incarnation.
   */
  step(message: Message): void {
    const state = this.#state
    if (state.isRecordingDoubt || !this.#isForUs(message) || this.#isFromImpostor(message)) return
    if (message.type === 'voteRequest' && state.role === 'leader') notifyRemoved(state, message)
    if (message.term > state.term && !this.#adoptTerm(message)) return
    // A read request is handled even if its term is stale, since a round of heartbeats can confirm it.
    if (message.term < state.term && message.type !== 'readRequest') follower.respondToStale(state, message)
    else this.#handle(message)
  }

  /**
   * Whether the message is for this incarnation. An empty incarnation is accepted only from candidates of a cluster's
   * first election, since they cannot know it yet.
   */
  #isForUs(message: Message): boolean {
    const { id, incarnation } = this.#state.self
    if (message.to !== id || message.from === id) return false
    if (message.toIncarnation === incarnation) return true
    return message.toIncarnation === '' && message.type === 'voteRequest' && message.bootstrap !== undefined
  }

  /**
   * Whether the sender has the id of a member but another incarnation. Messages from a leader skip this check: a
   * majority elected it, perhaps under a membership that is not held here yet.
   */
  #isFromImpostor(message: Message): boolean {
    if (message.type === 'appendRequest' || message.type === 'heartbeat' || message.type === 'installRequest')
      return false
    // A vote request is decided by log and term, regardless of its sender: this node may not know the newest members
    // (dissertation §4.2.2).
    if (message.type === 'voteRequest' && message.bootstrap === undefined) return false
    const { membership } = this.#state
    return membership !== undefined && isImpostor(membership, follower.senderOf(message))
  }

  /** Handles the higher term of a message (§5.1). Returns false if the message is to be ignored. */
  #adoptTerm(message: Message): boolean {
    const state = this.#state
    if (message.type === 'voteRequest') {
      // A leader that campaigns has restarted or stepped down. While its silence is excused, no timer would end its lease.
      if (message.from === state.leader && state.isSilenceExcused) state.forgetLeader()
      // Within the leader's lease a node grants no vote and does not adopt a candidate's term (trap 8). A leadership
      // transfer is the exception.
      if (state.inLease && message.transfer === undefined) return false
      if (message.pre) return true
    }
    // A granted pre-vote carries the term of an election that has not begun, so this node does not adopt that term.
    const isGrantedPreVote = message.type === 'voteResponse' && message.pre && message.granted
    if (!isGrantedPreVote) state.becomeFollower(message.term)
    return true
  }

  #handle(message: Message): void {
    const state = this.#state
    const isLeader = state.role === 'leader'
    switch (message.type) {
      case 'voteRequest':
        return follower.handleVoteRequest(state, message)
      case 'voteResponse':
        if (handleVoteResponse(state, message)) leader.beginLeadership(state)
        return
      case 'appendRequest':
        state.followLeader(follower.senderOf(message))
        return follower.handleAppend(state, message)
      case 'heartbeat':
        state.followLeader(follower.senderOf(message))
        return follower.handleHeartbeat(state, message)
      case 'appendResponse':
        if (isLeader) leader.handleAppendResponse(state, message)
        return
      case 'heartbeatResponse':
        if (isLeader) leader.handleHeartbeatResponse(state, message)
        return
      case 'readRequest':
        if (isLeader) return leader.handleReadRequest(state, message)
        return follower.rejectRead(state, message)
      case 'readResponse':
        return follower.handleReadResponse(state, message)
      case 'installRequest':
        state.followLeader(follower.senderOf(message))
        return install.handleInstall(state, message)
      case 'timeoutNow':
        return handleTimeoutNow(state, follower.senderOf(message))
    }
  }

  /** Advances the logical clock. Up to `dueTicks` ticks in one call have the same effect as one call for each. */
  tick(ticks = 1): void {
    const state = this.#state
    state.ticks += ticks
    if (state.isRecordingDoubt) return
    if (state.role === 'leader') leader.tickLeader(state, ticks)
    else if (state.timer.tick(ticks)) campaign(state)
  }

  /** The number of ticks until this member's next timeout: at least 1, and Infinity if there is none. */
  get dueTicks(): number {
    const state = this.#state
    if (state.isRecordingDoubt) return Number.POSITIVE_INFINITY
    if (state.role === 'leader') return Math.max(1, leader.leaderDueTicks(state))
    // While there is no leader, make the driver set a separate timer for every tick. On a slow machine each timer fires
    // late, which stretches the election timeout and leaves more time to vote.
    return state.leader === undefined ? 1 : Math.max(1, state.timer.dueTicks)
  }

  /**
   * Appends a command to the leader's log without copying `data`. Returns undefined, without any effect, if this node
   * does not lead, is transferring leadership, or has too much uncommitted or unsynced data.
   */
  propose(data: Uint8Array): Proposed | undefined {
    const state = this.#state
    if (state.role !== 'leader') return undefined
    const index = leader.proposeCommand(state, data)
    return index === undefined ? undefined : { term: state.term, index }
  }

  /** Whether `propose` would accept this many bytes now. Lets a caller check before it copies a large command. */
  canPropose(bytes: number): boolean {
    return this.#state.role === 'leader' && leader.canProposeCommand(this.#state, bytes)
  }

  /**
   * Begins a membership change, see raft/roles/membership-change.ts. The change is complete when the newest membership
   * is committed and not joint.
   */
  changeMembership(change: MembershipChange): Proposed | ChangeRejection {
    const index = changeMembership(this.#state, change)
    return typeof index === 'string' ? index : { term: this.#state.term, index }
  }

  /**
   * Begins a leadership transfer, see raft/roles/transfer.ts. Returns false if none was begun. The next change of
   * leadership shows whether the transfer succeeded.
   */
  transferLeadership(to?: NodeId): boolean {
    return beginTransfer(this.#state, to)
  }

  /**
   * Requests the index that must be applied before a linearizable read. The result is in `reads` of a later Ready, or
   * never comes if messages are lost. Ids must not repeat, not even across restarts: a late response would be mistaken
   * for the response to a newer request (trap 10).
   */
  readIndex(requestId: number): void {
    if (this.#state.role === 'leader') leader.requestRead(this.#state, requestId, undefined)
    else follower.forwardRead(this.#state, requestId)
  }

  /** Reports external proof that this node has lost synced state. Has no effect if the node is in doubt already. */
  reportDataLoss(reason: string): void {
    this.#state.reportDataLoss(reason)
  }

  /** Call this when the data loss that the core reported is recorded durably. `doubt` is the number of that record. */
  beginDoubt(doubt: number): void {
    this.#state.beginDoubt(doubt)
  }

  /**
   * A peer's process is gone: no connection to it is open, and its port refuses connections. This may be called
   * repeatedly. If the peer is this node's leader, the node treats the leader's lease as expired: it campaigns soon,
   * and may vote for other candidates.
   */
  peerDown(id: NodeId): void {
    const state = this.#state
    if (state.role === 'leader') leader.restartPeer(state, id)
    else if (state.leader === id) state.forgetLeader()
  }

  /**
   * A connection to the peer is open (again). Messages that were sent before may not have arrived. If there is no
   * leader, this peer's vote may be the missing one.
   */
  peerUp(id: NodeId): void {
    const state = this.#state
    if (state.role === 'leader') leader.restartPeer(state, id)
    else if (state.isLeaderless) state.timer.shorten()
  }

  /**
   * Makes the leader send its commit index to a peer at once, because the peer's clients wait for the commit. Normally
   * the index waits for the next append (RaftTuning.commitNoticeTicks). Has no effect unless this node leads.
   */
  expediteCommit(id: NodeId): void {
    const state = this.#state
    if (state.role === 'leader') leader.expediteCommit(state, id)
  }

  /**
   * Restarts a leader's check of its quorum, or a follower's election timer, because peers are expected to be silent
   * (stalls.ts). A follower that knows its leader to be down still campaigns.
   */
  excuseSilence(): void {
    const state = this.#state
    state.excusedTick = state.ticks
    if (state.role !== 'leader' && state.leader !== undefined) state.timer.reset()
  }

  get isLeader(): boolean {
    return this.#state.role === 'leader'
  }

  /** The peers that have responded to this leader within that many ticks. None if this member does not lead. */
  peersHeardWithin(ticks: number): NodeId[] {
    const state = this.#state
    if (state.role !== 'leader') return []
    return state.progress.filter(({ activeTick }) => state.ticks - activeTick <= ticks).map(({ member }) => member.id)
  }

  /** Makes a leader send heartbeats and its commit index at once. Has no effect on other members. */
  contactPeers(): void {
    if (this.#state.role === 'leader') leader.contactPeers(this.#state)
  }

  /** Tells the core that the write identified by `token`, and all writes before it, are synced to disk. */
  persisted(token: PersistToken): void {
    const state = this.#state
    // Ignore a write that began in an earlier term. The write of the newer term is in flight, and will cover more than
    // this one (trap 5).
    if (token.term !== state.term) return
    state.log.persistedTo(token.lastIndex, token.lastTerm)
    if (state.role === 'leader') leader.handleSynced(state)
    else if (state.role === 'candidate' && countOwnVote(state)) leader.beginLeadership(state)
  }

  applied(index: LogIndex): void {
    this.#state.log.appliedTo(index)
  }

  /** Passes in the entries that the driver has read from storage for a lagging peer, so that the leader sends them. */
  loaded(request: LoadRequest, entries: readonly Entry[]): void {
    leader.handleLoaded(this.#state, request, entries)
  }

  /** The entry `index` must be applied, and not compacted yet. */
  mark(index: LogIndex): SnapshotMark {
    return install.markOf(this.#state, index)
  }

  /**
   * A checkpoint of this state machine is durable, and the log is synced that far. From now on peers that need a
   * checkpoint are offered this one.
   */
  checkpointed(mark: SnapshotMark): void {
    install.takeCheckpoint(this.#state, mark)
  }

  /** Compacts the log up to `index`, which must not be above the index of the newest checkpoint. */
  compact(index: LogIndex): void {
    install.compact(this.#state, index)
  }

  /**
   * Call it when the checkpoint that a leader offered is durable on this node. Returns true if the log now continues
   * after the checkpoint; the caller must then replace the state machine at once. Returns false, and replaces nothing,
   * if the log already holds the checkpoint's last entry or is past it.
   */
  installed(mark: SnapshotMark): boolean {
    if (!install.install(this.#state, mark)) return false
    this.#reportedCommit = mark.index
    return true
  }

  hasReady(): boolean {
    const state = this.#state
    const { log } = state
    return (
      !state.outbox.isEmpty ||
      log.submittedIndex < log.lastIndex ||
      log.isResetPending ||
      log.commitIndex > this.#reportedCommit ||
      this.#isVoteUnsaved ||
      this.#isRoleUnreported ||
      (state.role === 'leader' && (state.replicationDue || leader.isReadRoundDue(state)))
    )
  }

  /**
   * Returns the pending work, which counts as in progress from now on. Readies must be processed in the order in which
   * they were returned.
   */
  ready(): Ready {
    const state = this.#state
    if (state.role === 'leader') {
      if (leader.isReadRoundDue(state)) leader.beginReadRound(state)
      if (state.replicationDue) leader.replicate(state)
    }
    const reset = state.log.takeReset()
    const entries = state.log.takeUnsubmitted()
    const hardState = this.#takeHardState(entries.length > 0)
    const { term, log } = state
    const hasWrite = reset !== undefined || hardState !== undefined || entries.length > 0
    const { messages, messagesAfterSync, reads, loads, install, trusted, dataLoss } = state.outbox
    state.outbox = new Outbox()
    return {
      reset,
      hardState,
      entries,
      token: hasWrite ? { term, lastIndex: log.lastIndex, lastTerm: log.lastTerm } : undefined,
      messages,
      messagesAfterSync,
      reads,
      loads,
      install,
      trusted,
      dataLoss,
      committed: this.#takeCommitted(),
      leadership: this.#takeRole(),
    }
  }

  get #isVoteUnsaved(): boolean {
    return this.#savedHardState.term !== this.#state.term || this.#savedHardState.vote !== this.#state.vote
  }

  /** A new commit index alone is not worth a sync, so it is written with the next entries. */
  #takeHardState(hasEntries: boolean): HardState | undefined {
    const { hardState } = this.#state
    const isCommitUnsaved = hardState.commit > this.#savedHardState.commit
    if (!this.#isVoteUnsaved && !(hasEntries && isCommitUnsaved)) return undefined
    this.#savedHardState = hardState
    return hardState
  }

  #takeCommitted(): Ready['committed'] {
    const last = this.#state.log.commitIndex
    if (last === this.#reportedCommit) return undefined
    const first = this.#reportedCommit + 1
    this.#reportedCommit = last
    return { first, last }
  }

  #currentRole(): RoleChange {
    const { role, term, leader, isEstablished: established } = this.#state
    return { role, term, leader, established }
  }

  get #isRoleUnreported(): boolean {
    const { role, term, leader, isEstablished } = this.#state
    const reported = this.#reportedRole
    return (
      reported.role !== role ||
      reported.term !== term ||
      reported.leader !== leader ||
      reported.established !== isEstablished
    )
  }

  #takeRole(): RoleChange | undefined {
    if (!this.#isRoleUnreported) return undefined
    this.#reportedRole = this.#currentRole()
    return this.#reportedRole
  }

  get commitIndex(): LogIndex {
    return this.#state.log.commitIndex
  }

  get appliedIndex(): LogIndex {
    return this.#state.log.appliedIndex
  }

  /** Lets the entry cache shrink if its readers no longer lag. Call it about once a second. */
  shrinkCache(): void {
    this.#state.log.shrinkCache()
  }

  /** Returns an entry from memory. Undefined if the entry is only in storage, or nowhere. */
  entry(index: LogIndex): Entry | undefined {
    return this.#state.log.entry(index)
  }

  /**
   * Returns consecutive entries from memory: at least one, and as many more as fit into `bytesMax`. Undefined if `from`
   * is not in memory.
   */
  entriesFrom(from: LogIndex, bytesMax: number): Entry[] | undefined {
    return this.#state.log.entriesFrom(from, bytesMax)
  }

  status(): RaftStatus {
    return statusOf(this.#state)
  }
}
