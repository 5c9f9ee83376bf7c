/**
 * The results of Redis operations (operations.ts). A result never leaves its node. It has the positions of messages,
 * but not their bodies.
 *
 * The tests of earlier releases compare hashes of the machine's effects, and these cover the field names of results.
 */
import type { ErrorCode } from '../errors.ts'
import type { MessageHandle } from '../model/queued-message.ts'
import type { KeyKind, OperationType, RangeRest } from './operations.ts'

/** Consecutive messages of one log entry. */
export interface LogRange {
  readonly index: number
  readonly position: number
  readonly count: number
}

/** Where consecutive Redis stream entries are stored. Without `logRange` and `segment`, they have been deleted. */
export interface EntryRange {
  readonly offset: number
  readonly count: number
  /** The id of the range's first entry. It may be undefined if the range is in a segment, which then has the ids. */
  readonly id: bigint | undefined
  readonly logRange?: LogRange
  /** The segment that holds the entries. It is the node's `StreamSegment`, a type that wire/ cannot import. */
  readonly segment?: object
}

/** An entry of a stream, as the node has read it. `message` is undefined if the entry has been deleted. */
export interface Entry {
  readonly id: bigint
  readonly message: Uint8Array | undefined
}

/** The stream entries that a node reads from segments before it sends a pipeline, and keeps until it has replied. */
export interface LoadedEntries {
  bytes: number
  /** The entries, by the id of their stream and then by their offset. */
  readonly streams: Map<number, Map<number, Entry>>
}

export interface KeyDescription {
  readonly kind: KeyKind
  /** A string that changes with each change of the key, for WATCH. Empty for a missing key or an empty list. */
  readonly version: string
  /** The number of messages of a list or a stream. */
  readonly length: number
  /** The remaining TTL. Infinity if the key does not expire. */
  readonly ttlMs?: number
  readonly logRange?: LogRange
  /** The value of a resident key. It is the node's `Value`, a type that wire/ cannot import. */
  readonly value?: unknown
  /**
   * If the key is described as a value that does not exist, and a list or stream has the same name: the description of
   * that list or stream. LLEN, XLEN and XREAD use it.
   */
  readonly shadowed?: KeyDescription | undefined
  /**
   * For a list: the time without use after which its queue is deleted. Undefined if it is not deleted, or while a
   * blocked pop keeps it.
   */
  readonly expiresMs?: number | undefined
  /** For a list in machine version 5: its queue was declared, so the key is still a list after DEL. */
  readonly isDeclared?: boolean | undefined
}

export interface PendingRow {
  readonly id: bigint
  readonly consumer: string
  readonly idleMs: number
  readonly deliveries: number
}

export interface ConsumerRow {
  readonly name: string
  readonly pending: number
  /** The times since the consumer's last attempt to get an entry, and since its last success. */
  readonly idleMs: number
  readonly inactiveMs: number | undefined
  readonly entries: readonly PendingRow[]
}

export interface GroupRow {
  readonly name: string
  readonly lastId: bigint
  /**
   * How many entries the group has read (`read`), and how many it has yet to read (`lag`). Both are undefined if the
   * group was set to an id that its stream had not reached.
   */
  readonly read: number | undefined
  readonly lag: number | undefined
  readonly pending: number
  readonly firstPending: bigint | undefined
  readonly lastPending: bigint | undefined
  readonly consumerCount: number
  readonly consumers: readonly ConsumerRow[]
  readonly entries: readonly PendingRow[]
}

interface Counted {
  readonly count: number
}

interface Entries {
  readonly ranges: readonly EntryRange[]
}

export interface Results extends Record<OperationType, object> {
  describe: KeyDescription
  put: object
  expire: Counted
  delete: Counted
  push: { readonly length: number }
  /** `name` is the list that was popped. It is undefined if no list had a message. */
  pop: { readonly name: string | undefined; readonly logRanges: readonly LogRange[] }
  /** The list elements that LRANGE or LINDEX has found, from left to right. */
  peek: { readonly messages: readonly MessageHandle[] }
  remove: Counted
  append: { readonly id: bigint }
  trim: Counted
  erase: Counted
  /**
   * The entries that XRANGE or XREAD has found. If the result is incomplete, `rest` has the offsets that remain to be
   * read. `lastId` and `version` describe the stream.
   */
  range: Entries & {
    readonly rest: RangeRest | undefined
    readonly lastId: bigint
    readonly version: string
    readonly hasOpenTransaction?: boolean
  }
  inspect: {
    readonly length: number
    readonly added: number
    readonly lastId: bigint
    readonly maxDeletedId: bigint
    readonly groupCount: number
    readonly groups: readonly GroupRow[]
  }
  createGroup: object
  moveGroup: object
  deleteGroup: Counted
  addConsumer: Counted
  /** The number of pending entries that the deleted consumer had. */
  deleteConsumer: Counted
  take: Entries
  retake: Entries
  acknowledge: Counted
  listPending: { readonly entries: readonly PendingRow[] }
  claim: Entries
  /**
   * `next` is the cursor: the first id that XAUTOCLAIM has not inspected, or 0 at the end. `dropped` are the ids of
   * deleted entries.
   */
  claimIdle: Entries & { readonly dropped: readonly bigint[]; readonly next: bigint }
}

/** Why a Redis operation failed. It has changed nothing; the other operations of its transaction still take effect. */
export type Failure =
  | {
      readonly failure:
        | 'skipped'
        | 'wrongKind'
        | 'wrongEnd'
        | 'noKey'
        | 'noGroup'
        | 'groupExists'
        | 'idTooLow'
        | 'noIdsLeft'
    }
  | { readonly failure: 'rejected'; readonly code: ErrorCode; readonly message: string }

export type Result<Type extends OperationType = OperationType> = Results[Type] | Failure

/**
 * What the state machine needs to know about entries in stream segments before it can apply a transaction: the offsets
 * of `ids`, or the ids of `count` entries from `offset` on. The adapter looks them up and tries again. With
 * `gapIndex`, it waits until the leader has indexed the gaps of a stream that was compacted.
 */
export type Need = { readonly name: string; readonly streamId: number } & (
  | { readonly ids: readonly bigint[] }
  | { readonly offset: number; readonly count: number }
  | { readonly gapIndex: true }
)

/**
 * Why a Redis transaction was not applied: the condition with the index `unmet` does not hold, the adapter must first
 * provide ids from stream segments (`needs`) or read other pending entries (`unloaded`), a key must be used as a
 * `resident` one, a key is `frozen` during its conversion, or there is an error.
 */
export type Stop =
  | { readonly unmet: number }
  | { readonly needs: readonly Need[] }
  | { readonly unloaded: true }
  | { readonly resident: string }
  | { readonly frozen: string }
  | { readonly code: ErrorCode; readonly message: string; readonly values?: CommandResults['values'] }

/** A Pub/Sub message of a script, in Latin-1. The sender's node publishes it after the commit. */
export interface Publication {
  readonly topic: string
  readonly message: string
  readonly isSharded: boolean
}

/** The results of a transaction's raw commands. */
export interface CommandResults {
  /** The reply to each Redis command. The items have the node's type `Reply`, which wire/ cannot import. */
  readonly replies: readonly unknown[]
  /** The number of strings and hashes that the commands have written, or would have. */
  values: number
  /** Whether a list, a sorted set or a stream has changed, for which a blocked command may wait. */
  wakes?: boolean
  readonly published?: readonly Publication[] | undefined
  /**
   * Why the whole transaction was rolled back. `subject` is the name for which a permission is missing. The pipeline
   * continues after a rejection, since it may have the commands of other clients.
   */
  readonly rejection?: { readonly code: ErrorCode; readonly message: string; readonly subject?: string | undefined }
}

/** The progress of converting a queue or stream to a Redis key that is kept in memory. */
export interface ConversionProgress {
  readonly version: string
  readonly type: 'list' | 'stream'
  readonly size: number
  readonly lastId: bigint
}

/**
 * `results` belongs to the first transactions of the pipeline, which were applied. `stop` says why the next one was
 * not. It is undefined if all were applied, or if the log entry had no work budget left.
 */
export interface PipelineResult {
  readonly results: readonly (readonly Result[])[]
  /** The results of each transaction's raw Redis commands, by transaction index. Undefined for one without any. */
  readonly commands?: readonly (CommandResults | undefined)[]
  readonly stop?: Stop | undefined
  /**
   * `checkedKeys` are the keys whose conditions held. `conflict` is the key that stopped the pipeline, because another
   * writer had changed it. Each node uses both to queue the competing writers of a key. Since machine version 6.
   */
  readonly checkedKeys?: readonly string[] | undefined
  readonly conflict?: string | undefined
  /**
   * True if the replica cannot answer, and the adapter must send the pipeline through the log: an operation such as a
   * pop would change the state, or the TTL of a key has ended by the node's clock, but not yet in machine time.
   */
  readonly needsLog?: boolean | undefined
}
