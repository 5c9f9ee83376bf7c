/** An append that a Raft group has submitted to the write-ahead log, and that waits to be written in a batch. */
import type { Entry, HardState, LogIndex, NodeId, Term } from '../../../raft/index.ts'
import type { GroupState, PlainRecord } from './group-state.ts'
import { RecordType } from './record.ts'

/** Receives the location of each entry of a synced batch, in log order. */
export interface PlacementSink {
  /** Reports where the entry was written: the segment, and the offset of its record's header. */
  onPlaced(entry: Entry, segment: number, offset: number): void
}

export interface PendingAppend {
  /** The hard state and log end of the Raft group that submitted the append. Updated when the append is synced. */
  readonly state: GroupState
  readonly sink: PlacementSink | undefined
  /** The metadata record that is written before the entries, if any, such as a Raft hard state or a log reset. */
  readonly head: PlainRecord | undefined
  readonly entries: readonly Entry[]
  /** Whether the entries are stored only for the messages in them (retained), and are not part of the Raft log. */
  readonly isRetained: boolean
  /** The term of the log entry that precedes this append's entries; 0 if the append stores retained entries. */
  readonly previousTerm: Term
  /**
   * If this append truncates or resets the log: the lowest segment that may hold the discarded records. The segment to
   * which the append is written must outlive the segments from `voidsFrom` on. Otherwise recovery would mistake the
   * discarded records for valid ones.
   */
  readonly voidsFrom: number | undefined
  resolve(): void
  reject(error: Error): void
}

export function encodeHardState({ term, vote, commit }: HardState): PlainRecord {
  return { type: RecordType.hardState, term, index: commit, body: voteBytes(vote) }
}

export function encodeBase(base: { readonly index: LogIndex; readonly term: Term }): PlainRecord {
  return { type: RecordType.base, term: base.term, index: base.index, body: Buffer.alloc(0) }
}

function voteBytes(vote: NodeId): Buffer {
  return Buffer.from(vote)
}
