/**
 * All mutable state of one member (figure 2 of the paper), and the transitions that the roles share. raft.ts dispatches
 * by role. Randomness is passed in as a function.
 */

import { invariant } from '../base/invariant.ts'
import { isAmong, isSameMember, isVoter, type Member, type Membership, MembershipHistory } from '../base/membership.ts'
import { RAFT_DEFAULTS, type RaftOptions, type RaftTuning } from '../base/options.ts'
import type { Role, SnapshotMark } from '../base/ports.ts'
import type { Electorate } from '../base/quorum.ts'
import { type Entry, EntryType, type HardState, type LogIndex, type NodeId, type Term } from '../base/types.ts'
import { ElectionTimer } from './election-timer.ts'
import { entryBytes, RaftLog } from './log.ts'
import { type MessageBody, Outbox } from './outbox.ts'
import type { Progress } from './progress.ts'
import { type PendingRead, ReadIndexQueue } from './read-index.ts'

/** A member's response in the current campaign. */
export interface Vote {
  readonly voter: Member
  readonly granted: boolean
  /** The number by which the voter reported a possible loss of synced state (raft/roles/doubt.ts); 0 if none. */
  readonly doubt: number
}

interface Transfer {
  readonly to: Member
  readonly deadlineTick: number
  /** The tick of the last TimeoutNow, which tells the target to campaign. It is resent, since messages can be lost. */
  readonly sentTick: number
}

/**
 * The state of one Raft member: its term, vote, role and log, and on a leader the progress of the peers.
 *
 * Invariants:
 * 1. The term never decreases.
 * 2. A vote, once given, is constant within its term.
 * 3. This node accepts at most one leader in a term (election safety, §5.2).
 * 4. Only a leader creates entries, and a leader never truncates its own log (§5.3).
 */
export class RaftState {
  readonly self: Member
  /** The ids of the configured members, sorted. Used only in the first election of a new cluster. */
  readonly memberIds: readonly NodeId[]
  readonly tuning: RaftTuning
  readonly generateClusterId: () => string
  readonly bootstrapMachineVersion: RaftOptions['bootstrapMachineVersion']
  readonly bootstrapUrl: RaftOptions['bootstrapUrl']
  /** False for a node that joins, and if the data directory has belonged to a cluster, even if the log is empty now. */
  readonly mayBootstrap: () => boolean
  readonly log: RaftLog
  readonly memberships = new MembershipHistory()
  readonly timer: ElectionTimer
  /** Each `Ready` takes the outbox's contents, and leaves a new outbox. */
  outbox = new Outbox()

  #term: Term
  /** The id of the node that got this node's vote in the current term; '' if none did. It is constant once set. */
  #vote: NodeId | ''
  /** The member, with its incarnation, that got this term's vote. It is not stored, so a restart forgets it. */
  #votedFor: Member | undefined
  #role: Role = 'follower'
  /** The current leader, as far as this node knows. */
  #leader: Member | undefined
  /**
   * The member that was accepted as leader in the current term, even if it has died since. It is kept to check that a
   * term never has two leaders.
   */
  #leaderOfTerm: NodeId | undefined
  /** The newest durable checkpoint of the state machine. Invariant: the log holds every entry after it. */
  checkpoint: SnapshotMark | undefined
  /** Not 0 if this node may have lost synced state (raft/roles/doubt.ts). */
  #doubt: number
  /**
   * True while this node has found that it lost synced state, but storage has not recorded the loss durably yet. The
   * node sends nothing during that time.
   */
  isRecordingDoubt = false
  /**
   * The highest commit index in the current leader's heartbeats. It covers only entries that this node itself had
   * acknowledged in this term, perhaps before a restart. So a conflicting entry at or below this index proves that this
   * node has lost data.
   */
  confirmedCommit: LogIndex = 0
  /** Ticks since this process began. */
  ticks = 0
  /** The last tick at which the silence of peers was expected. A leader counts their silence from then on. */
  excusedTick = Number.NEGATIVE_INFINITY
  /** Elections in which this node was a candidate; pre-votes do not count. For tests and metrics. */
  elections = 0
  /** The vote responses of this node's current election campaign. They are kept after the campaign is won. */
  votes: readonly Vote[] = []

  /** On a leader: the progress of each peer that gets the log. Empty on other nodes. */
  progress: readonly Progress[] = []
  /**
   * On a leader: the progress of each voter of the current membership, from which quorums are computed. An undefined
   * item stands for the leader itself.
   */
  electorate: Electorate<Progress | undefined> = { voters: [], votersOutgoing: [] }
  transfer: Transfer | undefined
  readonly reads = new ReadIndexQueue()
  /**
   * On a leader: the index of the first entry of its term. Until that entry is committed, the leader commits no older
   * entry and serves no read.
   */
  leadIndex: LogIndex = 0
  /** On a leader: the bytes of its own uncommitted entries. Above a limit it accepts no proposals (trap 44). */
  uncommittedBytes = 0
  heartbeatElapsedTicks = 0
  /** Set on a leader when it should check whether its peers need appends. */
  replicationDue = false

  constructor(options: RaftOptions) {
    const { checkpoint } = options
    const { hardState, memberships } = options.recovered
    this.self = { id: options.id, incarnation: options.incarnation }
    this.memberIds = [...options.memberIds].sort()
    this.tuning = { ...RAFT_DEFAULTS, ...options.tuning }
    this.generateClusterId = options.generateClusterId
    this.bootstrapMachineVersion = options.bootstrapMachineVersion
    this.bootstrapUrl = options.bootstrapUrl
    const { allowsBootstrap = () => true, bootstrapped, memberIds } = options
    this.mayBootstrap = bootstrapped === true || memberIds.length === 0 ? () => false : allowsBootstrap
    this.timer = new ElectionTimer(this.tuning.electionTicks, options.random)
    // Ignore the stored commit index if this node may have lost synced state (a *doubt*). The log may then hold old
    // entries whose replacements were lost, and the commit index may refer to the replacements.
    this.#doubt = options.doubt ?? 0
    const commit = this.#doubt === 0 ? hardState.commit : 0
    const recovered = { ...options.recovered, hardState: { ...hardState, commit } }
    this.log = new RaftLog(recovered, this.tuning.cacheBytesMax, checkpoint)
    this.checkpoint = checkpoint
    // The stored term may be too low, for two reasons. An installed checkpoint is stored outside the log, and may have
    // been synced before the hard state with its term. Or the node may have lost the hard state that had the term of
    // its last entries.
    const termSeen = this.#doubt === 0 ? (checkpoint?.term ?? 0) : this.log.lastTerm
    this.#term = Math.max(hardState.term, termSeen)
    this.#vote = termSeen > hardState.term ? '' : hardState.vote
    if (checkpoint !== undefined) this.memberships.adopt(checkpoint.membership)
    const known = checkpoint?.membership.index ?? 0
    for (const entry of memberships) if (entry.index > known) this.memberships.adopt(entry)
    const { lastIndex, lastTerm } = this.log
    invariant(
      lastTerm <= this.#term,
      () => `the log ends in term ${lastTerm}, the hard state in ${this.#term} (trap 2)`,
    )
    invariant(lastIndex === 0 || this.membership !== undefined, 'the recovered log has entries, but no membership')
    if (this.#isAlone) this.timer.expire()
  }

  get term(): Term {
    return this.#term
  }

  get votedFor(): Member | undefined {
    return this.#votedFor
  }

  get vote(): NodeId | '' {
    return this.#vote
  }

  get role(): Role {
    return this.#role
  }

  get leader(): NodeId | undefined {
    return this.#leader?.id
  }

  /** The leader's id and incarnation, taken from its messages. This node's log may not list that member yet. */
  get leaderMember(): Member | undefined {
    return this.#leader
  }

  get doubt(): number {
    return this.#doubt
  }

  /**
   * Call it on proof that this node has lost synced state, for example because its directory is an older copy of
   * itself. Asks the driver to record the loss. The node sends nothing until `beginDoubt` confirms the record.
   */
  reportDataLoss(reason: string): void {
    if (this.isRecordingDoubt || this.#doubt !== 0) return
    this.becomeFollower(this.#term)
    this.isRecordingDoubt = true
    this.outbox.dataLoss = reason
  }

  /**
   * Call it when storage has durably recorded a data loss under the number `doubt`. The node sends messages again, and
   * reports that number in each response, so that others do not rely on the state that it has lost.
   */
  beginDoubt(doubt: number): void {
    invariant(doubt > this.#doubt, () => `doubt ${doubt} after ${this.#doubt}`)
    this.#doubt = doubt
    this.isRecordingDoubt = false
    this.confirmedCommit = 0
    this.timer.reset()
  }

  /** Clears this node's mark of possible data loss (its doubt), once nothing depends on the lost data any more. */
  endDoubt(): void {
    this.outbox.trusted = this.#doubt
    this.#doubt = 0
  }

  get hardState(): HardState {
    return { term: this.#term, vote: this.#vote, commit: this.log.commitIndex }
  }

  /**
   * The newest membership in the log. Undefined until the log holds entry 1, which the cluster's first leader creates.
   */
  get membership(): Membership | undefined {
    return this.memberships.current
  }

  get checkpointIndex(): LogIndex {
    return this.checkpoint?.index ?? 0
  }

  /**
   * Whether this node may campaign. A voter may. If no membership is known, every configured member may, unless its
   * directory has belonged to a cluster: then the log was lost.
   *
   * A removed voter may campaign too, as long as it does not know that its removal is committed. Its own vote does not
   * count, but its log may be the only one that can win, while nodes that still use the previous membership need its
   * vote (dissertation §4.2.2).
   */
  get mayCampaign(): boolean {
    const { membership, memberships } = this
    if (membership === undefined) return this.mayBootstrap()
    if (isVoter(membership, this.self)) return true
    if (isAmong(membership.learners, this.self)) return false
    const isPending = memberships.currentIndex > this.log.commitIndex && this.#doubt === 0
    return isPending && memberships.previous !== undefined && isVoter(memberships.previous, this.self)
  }

  /**
   * Whether this node is a leader that has applied an entry of its own term. Its state machine then reflects everything
   * that was committed before.
   */
  get isEstablished(): boolean {
    return this.#role === 'leader' && this.log.appliedIndex >= this.leadIndex
  }

  /**
   * Whether this node leads, or has had a message from the leader within the election timeout. It grants no votes then
   * (dissertation §4.2.3).
   */
  get inLease(): boolean {
    if (this.#role === 'leader') return true
    return this.#leader !== undefined && this.timer.elapsedTicks < this.tuning.electionTicks
  }

  /** Whether the silence of peers was expected within the last election timeout (stalls.ts). */
  get isSilenceExcused(): boolean {
    return this.ticks - this.excusedTick < this.tuning.electionTicks
  }

  /** Whether this node knows of no leader, and of no election in progress. */
  get isLeaderless(): boolean {
    if (this.#role === 'preCandidate') return true
    return this.#role === 'follower' && this.#leader === undefined && this.#votedFor === undefined
  }

  /** Whether there is only one voter. An election then disrupts no other member, so it needs no timeout. */
  get #isAlone(): boolean {
    const { membership } = this
    if (membership === undefined) return this.memberIds.length === 1
    return membership.voters.length === 1 && membership.votersOutgoing.length === 0
  }

  isSelf(member: Member): boolean {
    return isSameMember(member, this.self)
  }

  /**
   * The leader's progress record for the member with this id and incarnation. A node with the same id and another data
   * directory has none, so its responses do not count (trap 19).
   */
  progressOf(member: Member): Progress | undefined {
    return this.progress.find((progress) => isSameMember(progress.member, member))
  }

  /** Makes this node a follower of `term`, without a known leader yet. */
  becomeFollower(term: Term): void {
    invariant(term >= this.#term, () => `invariant 1: term ${term} after ${this.#term}`)
    if (term > this.#term) {
      this.#term = term
      this.#vote = ''
      this.#votedFor = undefined
      this.#leaderOfTerm = undefined
      this.confirmedCommit = 0
    }
    if (this.#role === 'leader') this.#leaveLeadership()
    this.#role = 'follower'
    this.#leader = undefined
  }

  #leaveLeadership(): void {
    for (const request of this.reads.drain()) this.respondToRead(request, -1)
    this.progress = []
    this.electorate = { voters: [], votersOutgoing: [] }
    this.transfer = undefined
    this.outbox.loads = []
    this.replicationDue = false
    this.timer.reset()
  }

  /** Follows the leader of the current term, from which a message has arrived. */
  followLeader(leader: Member): void {
    const known = this.#leaderOfTerm ?? leader.id
    invariant(known === leader.id, () => `invariant 3: ${known} and ${leader.id} lead in term ${this.#term}`)
    this.becomeFollower(this.#term)
    this.#leaderOfTerm = leader.id
    this.#leader = leader
    this.timer.reset()
  }

  /**
   * Call it when the leader's process is known to be gone. This node then does not wait for the election timeout: it
   * campaigns soon, and may grant votes.
   */
  forgetLeader(): void {
    invariant(this.#role !== 'leader', 'a leader does not see its own process die')
    this.#leader = undefined
    this.timer.shorten()
  }

  /** Starts a pre-vote, which tests whether this node could win without changing any term (dissertation §9.6). */
  becomePreCandidate(): void {
    invariant(this.#role !== 'leader', 'a leader does not campaign')
    this.#role = 'preCandidate'
    this.#leader = undefined
    this.votes = []
    this.timer.campaign()
  }

  /** Starts a new term and votes for itself. The vote counts once it is synced. */
  becomeCandidate(): void {
    invariant(this.#role === 'preCandidate', 'only a pre-candidate becomes a candidate')
    this.#role = 'candidate'
    this.#term++
    this.#vote = this.self.id
    this.#votedFor = this.self
    this.#leaderOfTerm = undefined
    this.votes = []
    this.timer.beginVote()
    this.elections++
  }

  /** Makes this candidate the leader. raft/roles/leader.ts sets up the peers' progress and the term's first entry. */
  becomeLeader(): void {
    const known = this.#leaderOfTerm
    invariant(this.#role === 'candidate', 'only a candidate becomes the leader')
    invariant(known === undefined, () => `invariant 3: elected in term ${this.#term}, where ${known} leads`)
    this.#role = 'leader'
    this.#leader = this.self
    this.#leaderOfTerm = this.self.id
  }

  /** Grants this term's vote. The vote counts once it is synced, so the response waits for the sync (trap 1). */
  grantVote(candidate: Member): void {
    const given = this.#vote === '' ? candidate.id : this.#vote
    invariant(given === candidate.id, () => `invariant 2: voted for ${given} and ${candidate.id} in term ${this.#term}`)
    this.#vote = candidate.id
    this.#votedFor = candidate
    this.timer.reset()
  }

  append(entries: readonly Entry[]): void {
    this.log.append(entries)
    for (const entry of entries) if (entry.type === EntryType.membership) this.memberships.adopt(entry)
  }

  truncateFrom(index: LogIndex): void {
    invariant(this.#role !== 'leader', 'invariant 4: a leader never truncates its log')
    this.log.truncateFrom(index)
    this.memberships.truncateFrom(index)
  }

  appendOwn(type: EntryType, data: Uint8Array): LogIndex {
    invariant(this.#role === 'leader', 'invariant 4: only a leader creates entries')
    const entry: Entry = { index: this.log.lastIndex + 1, term: this.#term, type, data }
    this.append([entry])
    this.uncommittedBytes += entryBytes(entry)
    this.replicationDue = true
    return entry.index
  }

  send(to: Member, body: MessageBody, term = this.#term): void {
    const from = this.self
    // The spread of `body` comes last, because an object that begins with a spread would get a new hidden class in V8
    // for each message.
    this.outbox.post({
      from: from.id,
      to: to.id,
      fromIncarnation: from.incarnation,
      toIncarnation: to.incarnation,
      term,
      ...body,
    })
  }

  respondToRead(request: PendingRead, index: LogIndex): void {
    const { requestId, from } = request
    if (from === undefined) this.outbox.reads.push({ requestId, index })
    else this.send(from, { type: 'readResponse', requestId, index })
  }
}
