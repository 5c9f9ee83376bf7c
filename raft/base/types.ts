/**
 * The types of the log: node ids, terms, indexes, entries and the hard state.
 *
 * Paper: Ongaro & Ousterhout 2014, figure 2.
 */

/** A node's configured name, unique in its cluster. */
export type NodeId = string

/**
 * Identifies the contents of one data directory. An incarnation is generated at random when the directory is
 * initialized, and never reused. A wiped directory gets a new incarnation, so no quorum relies on the votes and entries
 * that it has lost (trap 19).
 */
export type Incarnation = string

/** Raft's logical clock; 0 before the first election. */
export type Term = number

/** Position in the log; the first entry is 1, 0 means "before the log". */
export type LogIndex = number

/** What an entry carries. The numbers are on disk and on the wire: never renumber. */
export const EntryType = {
  /**
   * The first entry of a new leader, with empty data. Once it is committed, so are the entries of earlier terms (§8).
   */
  noop: 0,
  /** A command for the replicated state machine, opaque to Raft. */
  command: 1,
  membership: 2,
} as const
export type EntryType = (typeof EntryType)[keyof typeof EntryType]

export function isEntryType(type: number): type is EntryType {
  return type === EntryType.noop || type === EntryType.command || type === EntryType.membership
}

export interface Entry {
  readonly index: LogIndex
  readonly term: Term
  readonly type: EntryType
  readonly data: Uint8Array
}

/** The state that must survive a crash, in addition to the log. */
export interface HardState {
  /** Latest term this node has seen. Invariant: never decreases. */
  readonly term: Term
  /** The node that got this node's vote in `term`; '' if none did. Invariant: once set, constant within a term. */
  readonly vote: NodeId | ''
  /**
   * A lower bound of the commit index, so that entries can be applied early after a restart. Losing it does no harm.
   */
  readonly commit: LogIndex
}

/** Identifies one Raft group, which replicates one state machine. Every record and every peer frame carries it. */
export interface GroupId {
  readonly id: number
  /** Increases when a group is recreated under the same id, so that records of the two groups never mix (trap 27). */
  readonly incarnation: number
}
