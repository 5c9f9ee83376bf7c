/**
 * The messages between the peers of one group, as plain values. node/peers/ encodes them.
 *
 * Every message names the sender's incarnation, and the incarnation that the sender expects the receiver to have. The
 * second one is '' while the sender does not know it, which happens only before entry 1 exists. A receiver with another
 * incarnation drops the message. A sender whose incarnation is not in the membership does not count (trap 19).
 */
import type { Entry, Incarnation, LogIndex, NodeId, Term } from './types.ts'

interface Envelope {
  readonly from: NodeId
  readonly to: NodeId
  readonly fromIncarnation: Incarnation
  readonly toIncarnation: Incarnation
  /**
   * The sender's term. A pre-vote request, and an answer that grants it, carry the term of the election that would
   * follow (dissertation §9.6).
   */
  readonly term: Term
}

/**
 * Asks for a vote (§5.2). With `pre` it only asks whether the receiver would vote, which binds nobody
 * (dissertation §9.6).
 */
export interface VoteRequest extends Envelope {
  readonly type: 'voteRequest'
  readonly pre: boolean
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
  /**
   * Set only in the first election of a new cluster: the ids of all configured members, sorted. The receiver grants its
   * vote only if it lists the same members, its log is empty too, and its directory has never belonged to a cluster.
   */
  readonly bootstrap?: readonly NodeId[]
  /** Set if the leader asked for this election. Its lease is then no reason to refuse the vote (dissertation §4.2.3). */
  readonly transfer?: true
  /** The candidate's doubt, as in an Answer; 0 if there is none. The answer repeats this number. */
  readonly doubt: number
}

/** An answer that also says whether its sender's memory can be trusted. */
interface Answer extends Envelope {
  /**
   * Not 0 if the sender may have forgotten synced promises. The number identifies the loss. See raft/roles/doubt.ts for the
   * consequences.
   */
  readonly doubt: number
}

export interface VoteResponse extends Answer {
  readonly type: 'voteResponse'
  readonly pre: boolean
  readonly granted: boolean
  /**
   * The `doubt` of the request. If the candidate has lost data since it asked, its number is another one now, and the
   * answer does not count.
   */
  readonly asked: number
}

/**
 * Replicates entries (§5.3) and tells the commit index. Without entries it is a probe, or tells a new commit index
 * alone.
 */
export interface AppendRequest extends Envelope {
  readonly type: 'appendRequest'
  readonly prevIndex: LogIndex
  readonly prevTerm: Term
  readonly entries: readonly Entry[]
  readonly commit: LogIndex
}

export interface AppendResponse extends Answer {
  readonly type: 'appendResponse'
  readonly success: boolean
  /** On success: up to here this log equals the leader's and is synced. On failure: the refused prevIndex. */
  readonly index: LogIndex
  /** On failure: the index that the leader should probe next, and the term of the entry there (trap 12). On success: 0. */
  readonly hintIndex: LogIndex
  readonly hintTerm: Term
}

/** Keeps followers from campaigning and carries ReadIndex rounds (dissertation §6.4). */
export interface Heartbeat extends Envelope {
  readonly type: 'heartbeat'
  /**
   * The leader's commit index, but at most the last index that this follower has confirmed: a follower must not commit
   * entries that it may not hold (trap 6).
   */
  readonly commit: LogIndex
  /** The number of the leader's newest ReadIndex round. Numbers rise, and the response repeats this one. */
  readonly round: number
  /** The number of the receiver's doubt, if that doubt is over; else 0. */
  readonly trusted: number
}

export interface HeartbeatResponse extends Answer {
  readonly type: 'heartbeatResponse'
  readonly round: number
}

/** A follower asks the leader for a ReadIndex. */
export interface ReadRequest extends Envelope {
  readonly type: 'readRequest'
  readonly requestId: number
}

export interface ReadResponse extends Envelope {
  readonly type: 'readResponse'
  readonly requestId: number
  /** The index that must be applied on the asking node before it reads. -1: no answer is possible now, ask again. */
  readonly index: LogIndex
}

/**
 * Offers a checkpoint to a peer that needs entries which the leader's log no longer holds (§7). The hosts transfer the
 * content of the checkpoint, outside Raft. The leader repeats the offer until a successful append response says that
 * the peer holds everything up to `index`.
 */
export interface InstallRequest extends Envelope {
  readonly type: 'installRequest'
  /** The last entry that the checkpoint reflects, and its term. */
  readonly index: LogIndex
  readonly lastTerm: Term
  /** The newest membership entry at or below `index`. */
  readonly membership: Entry
}

/**
 * The leader hands over its leadership: the receiver must campaign at once, whatever its timer says
 * (dissertation §3.10).
 */
export interface TimeoutNow extends Envelope {
  readonly type: 'timeoutNow'
}

export type Message =
  | VoteRequest
  | VoteResponse
  | AppendRequest
  | AppendResponse
  | Heartbeat
  | HeartbeatResponse
  | ReadRequest
  | ReadResponse
  | InstallRequest
  | TimeoutNow
