/** The contract between the pure core and its driver: the work that the driver must do, and its order. */
import type { Member } from './membership.ts'
import type { Message } from './message.ts'
import type { InstallOffer, RoleChange } from './ports.ts'
import type { Entry, HardState, LogIndex, Term } from './types.ts'

/**
 * Identifies one write by the node's term and the log's end at that time. If the write completes after its entries were
 * replaced, the token keeps the new entries from being counted as persisted (trap 5).
 */
export interface PersistToken {
  readonly term: Term
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
}

/** The answer to a request for a linearizable read (`Raft.readIndex`): how far the log must be applied first. */
export interface ReadResult {
  readonly requestId: number
  /** The index that must be applied before reading. -1 if no leader was available: retry with a new id. */
  readonly index: LogIndex
}

/**
 * Asks the driver to read entries from storage that a lagging peer needs and that are no longer in memory. The driver
 * passes this request and the entries to `Raft.loaded`.
 */
export interface LoadRequest {
  readonly peer: Member
  readonly term: Term
  readonly from: LogIndex
  readonly bytesMax: number
}

/**
 * One batch of work that the Raft core hands to its driver: what to write, send and apply. A Ready is "synced" when
 * storage has confirmed its write and those of all earlier Readies.
 */
export interface Ready {
  /**
   * If set, the driver must empty the stored log before any other write. The log then continues after this entry, up to
   * which a durable checkpoint reflects everything (§7).
   */
  readonly reset: { readonly index: LogIndex; readonly term: Term } | undefined
  /**
   * The hard state to write before `entries`, in the same batch (trap 2). Undefined if it has not changed, or if the
   * change is not worth a write of its own.
   */
  readonly hardState: HardState | undefined
  /**
   * The entries to append. If the first one's index is at or below the end of the stored log, the log must be truncated
   * there first.
   */
  readonly entries: readonly Entry[]
  /** Identifies this Ready's write; undefined if there is nothing to write. Pass it to persisted() after the sync. */
  readonly token: PersistToken | undefined
  /**
   * Messages that may be sent at once, even before the write begins: the leader sends appends in parallel with its own
   * sync (trap 4).
   */
  readonly messages: readonly Message[]
  /**
   * Messages that must not be sent before this Ready is synced. If this Ready has nothing to write, they wait until all
   * earlier Readies are synced (trap 1).
   */
  readonly messagesAfterSync: readonly Message[]
  /**
   * Newly committed indexes. Apply them in order, and call applied(). They need not be synced locally, since a majority
   * holds them. Entries that are not in memory are in storage.
   */
  readonly committed: { readonly first: LogIndex; readonly last: LogIndex } | undefined
  /**
   * The answers to requests for linearizable reads. They need no sync, but each read waits until its index is applied.
   */
  readonly reads: readonly ReadResult[]
  /** Entries to read from storage, at any time. Storage also returns entries that are appended but not synced yet. */
  readonly loads: readonly LoadRequest[]
  /** Set if any field of the leadership status has changed since the last Ready. */
  readonly leadership: RoleChange | undefined
  /** The leader's newest offer of a checkpoint, if it made one. */
  readonly install: InstallOffer | undefined
  /**
   * If the cluster trusts this node again after a possible data loss, the number that identified the loss. Otherwise 0.
   */
  readonly trusted: number
  /**
   * Set if this node has just found proof that it lost state that it had synced to disk; the text describes the proof.
   * Raft then sends nothing until the caller has recorded the loss durably and confirmed that with `beginDoubt`.
   */
  readonly dataLoss: string | undefined
}
