/**
 * The interfaces through which the driver reaches the outside: a log, a transport, a clock and a state machine. In
 * production they are the write-ahead log, the peer connections, Node's timers and the queue machine. Tests and
 * simulators bring their own.
 */
import type { Member } from './membership.ts'
import type { Message } from './message.ts'
import type { Entry, HardState, LogIndex, NodeId, Term } from './types.ts'

/** Identifies a checkpoint: the machine's state after the entry (index, term), and the members at that point. */
export interface SnapshotMark {
  readonly index: LogIndex
  readonly term: Term
  /** The newest membership entry at or below `index`. */
  readonly membership: Entry
}

/** The content of a group's log when it was opened. */
export interface RecoveredLog {
  readonly hardState: HardState
  /** Index of the first entry that the log holds. Earlier entries are compacted, and a checkpoint reflects them. */
  readonly firstIndex: LogIndex
  /** Term of the entry before `firstIndex`; 0 if `firstIndex` is 1. */
  readonly baseTerm: Term
  /** Index of the last entry; firstIndex - 1 if there are no entries. */
  readonly lastIndex: LogIndex
  /**
   * The first index of each range of entries with the same term, in ascending order. The ranges cover the whole log.
   */
  readonly termRanges: readonly { readonly firstIndex: LogIndex; readonly term: Term }[]
  /**
   * All membership entries of the log, in order. The core uses the last one: a membership takes effect as soon as it
   * is in the log (§6).
   */
  readonly memberships: readonly Entry[]
}

/**
 * The durable log of one group. A promise rejects only if the disk has failed, and then the node must stop (trap 21).
 */
export interface LogStorage {
  recovered(): RecoveredLog
  /**
   * Writes the hard state and then the entries, so that no entry is durable before the hard state (trap 2). If
   * `entries[0].index` is at or below the last index, the log is truncated there first. Resolves when this batch and
   * all earlier ones are synced. Calls may overlap: they take effect, and their promises resolve, in the order of the
   * calls.
   */
  append(batch: { readonly hardState?: HardState; readonly entries: readonly Entry[] }): Promise<void>
  /**
   * Reads consecutive entries from `from` on: at least one, and more as long as they fit into `bytesMax` of data. A
   * read of many small entries may end sooner. Entries that are appended but not synced yet are included. Resolves to []
   * if the log does not hold `from`, or no longer does.
   */
  read(from: LogIndex, bytesMax: number): Promise<Entry[]>
  /**
   * Empties the log. The next entry follows `base`, and the hard state stays. Calls of reset() and append() take
   * effect, and resolve, in the order of the calls.
   */
  reset(base: { readonly index: LogIndex; readonly term: Term }): Promise<void>
}

/** Sends messages to peers. It may drop, delay, reorder and duplicate them. It never throws and never blocks. */
export interface Transport {
  send(message: Message): void
}

export interface Clock {
  /** Monotonic milliseconds. */
  now(): number
  /** Calls `callback` once after `ms`. The returned function cancels the timer. */
  setTimer(ms: number, callback: () => void): () => void
  /** Calls `callback` once, after the pending I/O. The driver uses it to batch the work of one event-loop turn. */
  defer(callback: () => void): void
}

/** The role of a node in Raft. A pre-candidate asks whether it could win before it starts an election. */
export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader'

/** The state of the group's leadership. The driver reports it each time it changes. */
export interface RoleChange {
  readonly role: Role
  readonly term: Term
  /** The leader of `term`, as far as this node knows. */
  readonly leader: NodeId | undefined
  /**
   * True once this leader has applied the first entry of its term. Its state machine then reflects every entry that was
   * committed before, and ReadIndex can answer (dissertation §6.4). Always false on other nodes.
   */
  readonly established: boolean
}

/** A leader's offer of its checkpoint, made because this node needs entries that the leader has compacted (§7). */
export interface InstallOffer {
  /** The leader. The checkpoint can be fetched from it. */
  readonly from: Member
  readonly term: Term
  readonly mark: SnapshotMark
}

/**
 * How long an entry may take to apply (raft/stalls.ts). All members apply an *expensive* entry at the same time. A *long*
 * entry may block a member for up to `stallMsMax`, so members also expect each other's silence.
 */
export type EntryClass = 'ordinary' | 'expensive' | { readonly stallMsMax: number }

/** The replicated state machine and its host. The driver passes each committed entry once per process, in log order. */
export interface StateMachine {
  apply(entry: Entry): void
  /**
   * Called when the entry is appended, and when it is the next one to apply. With `only`, the other class need not be
   * checked, which saves time on every entry. Default: all entries are ordinary.
   */
  classify?(entry: Entry, only?: 'expensive' | 'long'): EntryClass
  /** Called one event-loop turn before a long entry is applied. */
  beforeStall?(): void
  /** Called after a long entry was applied, with the time that this took. */
  afterStall?(ms: number): void
  /** Tells a leader when a peer, which may be slower or earlier, begins and ceases to be blocked by a long entry. */
  onPeerStall?(isStalled: boolean): void
  /** While this is true, the driver applies no committed entries. Call RaftDriver.resume() when it has become false. */
  readonly isPaused?: boolean
  onRoleChange(change: RoleChange): void
  /**
   * The host should fetch this checkpoint. When the checkpoint and all message bodies that it refers to are synced
   * locally, the host calls RaftDriver.installed(). Until then the offer is repeated about as often as heartbeats, and
   * each time the mark may be a newer one.
   */
  onInstall(offer: InstallOffer): void
  /**
   * Called when the cluster trusts this node again after a possible loss of data. The node may then delete its durable
   * record of that loss, which has the number `doubt`.
   */
  onTrusted(doubt: number): void
  /**
   * Called when there is proof that this node has lost synced state. The node must record the loss durably under a new
   * number, and then pass that number to RaftDriver.beginDoubt().
   */
  onDataLoss(why: string): void
}
