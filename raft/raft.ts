/**
 * The pure core of one Raft member: messages and ticks go in, a Ready comes out (Ongaro & Ousterhout 2014; Ongaro's
 * dissertation for PreVote, CheckQuorum and ReadIndex).
 *
 * This is the only file that decides by role which module handles a message. The core uses no clock, dice, disk,
 * sockets or promises, so the same state and the same input give the same output.
 */

import { isImpostor } from './base/membership.ts'
import type { Message } from './base/message.ts'
import type { RaftOptions } from './base/options.ts'
import type { RoleChange, SnapshotMark } from './base/ports.ts'
import type { LoadRequest, PersistToken, Ready } from './base/ready.ts'
import type { Entry, HardState, LogIndex, NodeId, Term } from './base/types.ts'
import { campaign, countOwnVote, handleVoteResponse, takeOver } from './roles/candidate.ts'
import * as follower from './roles/follower.ts'
import * as install from './roles/install.ts'
import * as leader from './roles/leader.ts'
import { type ChangeRefusal, changeMembership, type MembershipChange, remind } from './roles/membership-change.ts'
import { beginTransfer } from './roles/transfer.ts'
import { RaftState } from './state/state.ts'
import { type RaftStatus, statusOf } from './status.ts'

/**
 * The place of a proposal in the log. The proposal is committed if an entry of this index *and* this term is applied
 * (trap 47).
 */
export interface Proposed {
  readonly term: Term
  readonly index: LogIndex
}

export class Raft {
  readonly #state: RaftState
  /** The hard state that storage was given last. */
  #savedHardState: HardState
  /** The last index that was handed out in `committed`. */
  #handedCommit: LogIndex
  #toldRole: RoleChange

  constructor(options: RaftOptions) {
    const { id, memberIds } = options
    if (!memberIds.includes(id)) throw new TypeError(`member ${id} is not in its own list of members`)
    if (new Set(memberIds).size < memberIds.length) throw new TypeError('a member is listed twice')
    this.#state = new RaftState(options)
    this.#savedHardState = options.recovered.hardState
    this.#handedCommit = this.#state.checkpointIndex
    this.#toldRole = this.#roleNow()
  }

  // ---- input

  /**
   * Handles a message. It is dropped if it is for another member or incarnation, or if its sender has the id of a
   * member but another incarnation.
   */
  step(message: Message): void {
    const state = this.#state
    if (state.isForgetful || !this.#isForUs(message) || this.#isFromImpostor(message)) return
    if (message.type === 'voteRequest' && state.role === 'leader') remind(state, message)
    if (message.term > state.term && !this.#takeTerm(message)) return
    // A read request is answered whatever its term, since it asks about the present.
    if (message.term < state.term && message.type !== 'readRequest') follower.answerStale(state, message)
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
    // A vote request is judged by log and term, whoever sends it: this node may not know the newest members
    // (dissertation §4.2.2).
    if (message.type === 'voteRequest' && message.bootstrap === undefined) return false
    const { membership } = this.#state
    return membership !== undefined && isImpostor(membership, follower.senderOf(message))
  }

  /** A message of a later term has arrived (§5.1). Returns false if the message is to be ignored. */
  #takeTerm(message: Message): boolean {
    const state = this.#state
    if (message.type === 'voteRequest') {
      // A node that hears a leader does not vote against it, and does not take over a candidate's term (trap 8). An
      // election that the leader asked for is the exception.
      if (state.inLease && message.transfer === undefined) return false
      if (message.pre) return true
    }
    // A granted pre-vote carries the term of an election that has not begun, so this node does not take that term over.
    const isPromise = message.type === 'voteResponse' && message.pre && message.granted
    if (!isPromise) state.becomeFollower(message.term)
    return true
  }

  #handle(message: Message): void {
    const state = this.#state
    const isLeader = state.role === 'leader'
    switch (message.type) {
      case 'voteRequest':
        return follower.handleVoteRequest(state, message)
      case 'voteResponse':
        if (handleVoteResponse(state, message)) leader.lead(state)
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
        return follower.refuseRead(state, message)
      case 'readResponse':
        return follower.handleReadResponse(state, message)
      case 'installRequest':
        state.followLeader(follower.senderOf(message))
        return install.handleInstall(state, message)
      case 'timeoutNow':
        return takeOver(state, follower.senderOf(message))
    }
  }

  /** Counts ticks of time. To count up to `dueTicks` ticks at once has the same effect as to count them one by one. */
  tick(ticks = 1): void {
    const state = this.#state
    state.ticks += ticks
    if (state.isForgetful) return
    if (state.role === 'leader') leader.tickLeader(state, ticks)
    else if (state.timer.tick(ticks)) campaign(state)
  }

  /**
   * The number of ticks until this member has something to do without being asked: at least 1, and Infinity if there is
   * nothing to wait for.
   */
  get dueTicks(): number {
    const state = this.#state
    if (state.isForgetful) return Number.POSITIVE_INFINITY
    if (state.role === 'leader') return Math.max(1, leader.leaderDueTicks(state))
    // In an election each tick is waited for. On a slow machine ticks come late, which leaves more time for the votes.
    return state.leader === undefined ? 1 : Math.max(1, state.timer.dueTicks)
  }

  /**
   * Appends a command to the leader's log, and keeps `data`. Returns undefined, without any effect, if this node does
   * not lead or too much is uncommitted.
   */
  propose(data: Uint8Array): Proposed | undefined {
    const state = this.#state
    if (state.role !== 'leader') return undefined
    const index = leader.proposeCommand(state, data)
    return index === undefined ? undefined : { term: state.term, index }
  }

  /** Whether `propose` would append so many bytes now. A caller asks before it copies a large command. */
  takes(bytes: number): boolean {
    return this.#state.role === 'leader' && leader.takesCommand(this.#state, bytes)
  }

  /**
   * Begins a change of the members, see raft/roles/membership-change.ts. The change is done when the newest membership is
   * committed and not joint.
   */
  changeMembership(change: MembershipChange): Proposed | ChangeRefusal {
    const index = changeMembership(this.#state, change)
    return typeof index === 'string' ? index : { term: this.#state.term, index }
  }

  /**
   * Begins to hand leadership over, see raft/roles/transfer.ts. Returns false if nothing was begun. The next change of leadership
   * shows whether the hand-over worked.
   */
  transferLeadership(to?: NodeId): boolean {
    return beginTransfer(this.#state, to)
  }

  /**
   * Asks which index must be applied before a linearizable read. The answer is in `reads` of a later Ready, or never
   * comes if messages are lost. Ids must not repeat, not even across restarts: a late answer would be taken for the
   * answer to a newer question (trap 10).
   */
  readIndex(requestId: number): void {
    if (this.#state.role === 'leader') leader.askRead(this.#state, requestId, undefined)
    else follower.askLeader(this.#state, requestId)
  }

  /**
   * There is proof from outside that this node had promised more than it remembers. Has no effect if the node is in
   * doubt already.
   */
  forget(why: string): void {
    this.#state.forget(why)
  }

  /** The mark of the doubt that a Ready's `forgotten` asked for is durable. */
  beginDoubt(doubt: number): void {
    this.#state.beginDoubt(doubt)
  }

  /**
   * A peer's process is gone: no link to it is open, and its port refuses connections. This may be called repeatedly.
   * If the peer is this node's leader, the node no longer waits for the leader's lease to end, and no longer refuses
   * its vote to others.
   */
  peerDown(id: NodeId): void {
    const state = this.#state
    if (state.role === 'leader') leader.restartPeer(state, id)
    else if (state.leader === id) state.forgetLeader()
  }

  /**
   * A link to the peer is open (again). Messages that were sent before may not have arrived. If there is no leader, this
   * peer's vote may be the missing one.
   */
  peerUp(id: NodeId): void {
    const state = this.#state
    if (state.role === 'leader') leader.restartPeer(state, id)
    else if (state.isLeaderless) state.timer.hasten()
  }

  /**
   * The clients of this peer wait for what was committed last. The leader tells the peer at once, and does not wait for the
   * next append (RaftTuning.commitNoticeTicks). Has no effect on other members.
   */
  awaited(id: NodeId): void {
    const state = this.#state
    if (state.role === 'leader') leader.noticeAwaited(state, id)
  }

  /** The write of the Ready with this token is synced, and so are all writes before it. */
  persisted(token: PersistToken): void {
    const state = this.#state
    // The term has changed since. The write of the newer term is on its way to the disk, and will confirm more than
    // this one (trap 5).
    if (token.term !== state.term) return
    state.log.persistedTo(token.lastIndex, token.lastTerm)
    if (state.role === 'leader') leader.noticeSynced(state)
    else if (state.role === 'candidate' && countOwnVote(state)) leader.lead(state)
  }

  /** The state machine has applied everything up to `index`. */
  applied(index: LogIndex): void {
    this.#state.log.appliedTo(index)
  }

  /** Storage has read the entries that a Ready's `loads` asked for. */
  loaded(request: LoadRequest, entries: readonly Entry[]): void {
    leader.handleLoaded(this.#state, request, entries)
  }

  // ---- checkpoints

  /** Identifies the state machine's state after the applied entry `index`. The log must not have forgotten that entry. */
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

  /** Forgets the log up to `index`, which must not be above the index of the newest checkpoint. */
  compact(index: LogIndex): void {
    install.compact(this.#state, index)
  }

  /**
   * The checkpoint that a leader offered is durable here. Returns true if the log now continues after it: the caller
   * must replace the state machine at once. Returns false if the log already holds the checkpoint's entry or is past
   * it: then nothing is replaced.
   */
  installed(mark: SnapshotMark): boolean {
    if (!install.install(this.#state, mark)) return false
    this.#handedCommit = mark.index
    return true
  }

  // ---- output

  hasReady(): boolean {
    const state = this.#state
    const { log } = state
    return (
      !state.outbox.isEmpty ||
      log.handedIndex < log.lastIndex ||
      log.isResetUnhanded ||
      log.commitIndex > this.#handedCommit ||
      this.#isVoteUnsaved ||
      this.#isRoleUntold ||
      (state.role === 'leader' && (state.replicationDue || leader.isReadRoundDue(state)))
    )
  }

  /**
   * Returns the work to do, which counts as begun from now on. Readies must be carried out in the order in which they
   * were taken.
   */
  ready(): Ready {
    const state = this.#state
    if (state.role === 'leader') {
      if (leader.isReadRoundDue(state)) leader.beginReadRound(state)
      if (state.replicationDue) leader.replicate(state)
    }
    const reset = state.log.takeReset()
    const entries = state.log.takeUnhanded()
    const hardState = this.#takeHardState(entries.length > 0)
    const { term, log } = state
    const hasWrite = reset !== undefined || hardState !== undefined || entries.length > 0
    const { messages, messagesAfterSync, reads, loads, install, trusted, forgotten } = state.outbox.take()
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
      forgotten,
      committed: this.#takeCommitted(),
      leadership: this.#takeRole(),
    }
  }

  get #isVoteUnsaved(): boolean {
    return this.#savedHardState.term !== this.#state.term || this.#savedHardState.vote !== this.#state.vote
  }

  /**
   * Returns the hard state if it must be written. A new commit index alone is not worth a sync, so it is written with
   * the next entries.
   */
  #takeHardState(hasEntries: boolean): HardState | undefined {
    const { hardState } = this.#state
    const isCommitUnsaved = hardState.commit > this.#savedHardState.commit
    if (!this.#isVoteUnsaved && !(hasEntries && isCommitUnsaved)) return undefined
    this.#savedHardState = hardState
    return hardState
  }

  #takeCommitted(): Ready['committed'] {
    const last = this.#state.log.commitIndex
    if (last === this.#handedCommit) return undefined
    const first = this.#handedCommit + 1
    this.#handedCommit = last
    return { first, last }
  }

  #roleNow(): RoleChange {
    const { role, term, leader, isEstablished: established } = this.#state
    return { role, term, leader, established }
  }

  get #isRoleUntold(): boolean {
    const { role, term, leader, isEstablished } = this.#state
    const told = this.#toldRole
    return told.role !== role || told.term !== term || told.leader !== leader || told.established !== isEstablished
  }

  #takeRole(): RoleChange | undefined {
    if (!this.#isRoleUntold) return undefined
    this.#toldRole = this.#roleNow()
    return this.#toldRole
  }

  // ---- questions

  get commitIndex(): LogIndex {
    return this.#state.log.commitIndex
  }

  get appliedIndex(): LogIndex {
    return this.#state.log.appliedIndex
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
