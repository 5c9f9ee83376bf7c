/**
 * The few calls that checkpointing makes to the machine, the driver, the log and the store of checkpoints. They are
 * declared here so that each part can be read, and tested, by itself. The real objects fit these shapes as they are.
 */
import type { Clock, Entry, GroupId, LogIndex, SnapshotMark } from '../../raft/index.ts'
import type { Logger } from '../logging/logger.ts'

export type { Clock, Entry, GroupId, InstallOffer, LogIndex, SnapshotMark } from '../../raft/index.ts'

/** Indexes of the entries that messages refer to, in rising order. */
export interface LiveEntries {
  has(index: LogIndex): boolean
  readonly size: number
  [Symbol.iterator](): Iterator<LogIndex>
}

/** Cuts messages that nobody needs any more out of entries that are kept beside the log. */
export interface EntryCutter {
  /** How many messages of the entry are needed. Undefined: the whole entry. */
  needed(index: LogIndex): number | undefined
  /** Returns the entry with the needed messages, or the same entry if nothing can be cut. */
  cut(entry: Entry): Entry
}

/** A captured state. `references` is complete only after the last chunk was taken. */
export interface MachineCheckpoint {
  /** Encodes the state in short steps. A step that completes a chunk returns this chunk. */
  steps(): IterableIterator<Uint8Array | undefined>
  references(): LiveEntries
}

export interface CheckpointInfo {
  readonly mark: SnapshotMark
  readonly chunks: number
  readonly bytes: number
  readonly origin: 'local' | 'installed'
}

export interface CheckpointWriter {
  put(chunk: Uint8Array): Promise<void>
  commit(): Promise<CheckpointInfo>
  abandon(): Promise<void>
}

/** The store of checkpoints. At most one checkpoint is current, and one may be under way. */
export interface CheckpointStore {
  readonly current: CheckpointInfo | undefined
  begin(mark: SnapshotMark, origin: 'local' | 'installed'): CheckpointWriter
  /** Undefined when there is no such checkpoint (any more). Throws DamagedCheckpointError. */
  readChunk(mark: LogIndex, n: number): Promise<Uint8Array | undefined>
  /** Keeps the current checkpoint's chunks when another one becomes current, until the returned function is called. */
  pin(mark: LogIndex): () => void
}

/** Which entries this node holds, in its log or kept beside it. */
export interface HeldEntries {
  /** Held entries from `from` on, in the order of their indexes. Entries that are missing or damaged are left out. */
  readHeld(from: LogIndex, bytesMax: number): Promise<Entry[]>
  /**
   * Returns those of the given entries that are not held. Entries of the log above `committed` count as missing,
   * because another leader's may take their place; by default `committed` is what the log durably knows, because a
   * reset drops the rest. This takes a while, so the caller pins the entries first.
   */
  missing(references: Iterable<LogIndex>, committed?: LogIndex): Promise<LogIndex[]>
  /** Resolves when the entries are synced beside the log. */
  keep(entries: readonly Entry[]): Promise<void>
}

export interface CompactionPlan {
  readonly group: GroupId
  readonly firstIndex: LogIndex
  readonly checkpointIndex: LogIndex
  readonly live: LiveEntries
  readonly pinned?: () => readonly LiveEntries[]
  /** Returns undefined if nothing may be cut out of the entries. `live`: all that are needed, pinned ones included. */
  readonly cutter?: (live: readonly LiveEntries[]) => EntryCutter | undefined
  /** Returns true when a newer plan waits: this one should skip the parts that take long. */
  readonly isSuperseded?: () => boolean
  /** The disk is nearly full, so every unneeded file is deleted. */
  readonly isShortOfRoom?: boolean
}

/** Options that all parts get. */
export interface CheckpointingBasics {
  readonly clock: Clock
  readonly logger: Logger
  /** Called when the disk has failed or an invariant is broken. The node stops then. */
  readonly onFatal: (error: unknown) => void
}
