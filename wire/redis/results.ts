/**
 * The results of Redis operations (operations.ts). A result never leaves its node. It has the positions of messages,
 * but not their bodies.
 *
 * Do not rename the fields of results. Their names are part of the hashes of the machine's effects, which the tests
 * compare with those of earlier releases.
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

/** The location of consecutive Redis stream entries. If neither `logRange` nor `segment` is set, they are deleted. */
export interface EntryRange {
  readonly offset: number
  readonly count: number
  /** The Redis id of the first entry. It may be undefined for entries in a segment, which stores their ids. */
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

/** Stream entries that a node reads from segments before it sends a pipeline. They are kept until the reply is sent. */
export interface LoadedEntries {
  bytes: number
  /** Is called before an entry is added, and may throw to end the read. */
  readonly onBytes?: (bytes: number) => void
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
   * A Redis value can share its name with a list or stream. While that value does not exist, the key is reported as
   * missing, and this field describes the list or stream. LLEN, XLEN and XREAD use it.
   */
  readonly shadowed?: KeyDescription | undefined
  /**
   * For a list: how long its queue may be unused before it is deleted. Undefined if the queue never expires, or while a
   * blocking pop waits on the list.
   */
  readonly expiresMs?: number | undefined
  /** Only in machine version 5: true if the list's queue was declared. The key then stays a list after DEL. */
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
  /** `idleMs` is the time since the consumer last tried to get an entry, and `inactiveMs` since it last got one. */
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
 * A lookup in stream segments that the adapter must do before the state machine can apply a transaction. The adapter
 * then sends the transaction again.
 *
 * - `ids`: find the offsets of these entry ids.
 * - `offset` and `count`: find the ids of these entries.
 * - `gapIndex`: wait until the leader has indexed the gaps that compaction has left in the stream.
 */
export type Need = { readonly name: string; readonly streamId: number } & (
  | { readonly ids: readonly bigint[] }
  | { readonly offset: number; readonly count: number }
  | { readonly gapIndex: true }
)

/**
 * Why a Redis transaction was not applied:
 *
 * - `unmet`: the condition with this index does not hold.
 * - `needs`: the adapter must first look up entry ids in stream segments.
 * - `unloaded`: the adapter must first read other pending entries.
 * - `resident`: this key must be used as an in-memory key. The transaction probably needs the keys in `others` next.
 * - `frozen`: this key is being converted to an in-memory key.
 * - `long`: the transaction has exceeded the budget of a short attempt, and needs a long one.
 * - `code`: an error occurred.
 */
export type Stop =
  | { readonly unmet: number }
  | { readonly needs: readonly Need[] }
  | { readonly unloaded: true }
  | { readonly resident: string; readonly others?: readonly string[] }
  | { readonly frozen: string }
  | { readonly long: true }
  | { readonly code: ErrorCode; readonly message: string; readonly values?: CommandResults['values'] }

/** A Pub/Sub message that a Lua script has published, in Latin-1. The caller's node sends it out after the commit. */
export interface Publication {
  readonly topic: string
  readonly message: string
  readonly isSharded: boolean
}

/** A change of a consumer group in memory. The caller's node logs it, since only that node knows the client. */
export interface AuditedChange {
  readonly action: string
  readonly subject: string
  readonly detail: string
  readonly limit?: 'routine'
}

export interface CommandResults {
  /** The reply to each Redis command. The items have the node's type `Reply`, which wire/ cannot import. */
  readonly replies: readonly unknown[]
  /** The number of strings and hashes that the commands have written or tried to write. */
  values: number
  /** True if the commands changed a list, sorted set or stream, so a blocked command such as BLPOP may now proceed. */
  wakes?: boolean
  /** How much the commands have made the keys grow, in bytes. Set only for a user with the quota `bytesPerSecond`. */
  grownBytes?: number
  readonly published?: readonly Publication[] | undefined
  readonly audited?: readonly AuditedChange[]
  /**
   * Why the whole transaction was rolled back. If a permission is missing, `subject` is the name that needs it. The
   * pipeline's later transactions still run, since they may belong to other clients.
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
 * A pipeline may be applied only in part. `results` has one item for each applied transaction, in order. `stop` says
 * why the next transaction was not applied. `stop` is undefined if all were applied, or if the log entry's work budget
 * ran out.
 */
export interface PipelineResult {
  readonly results: readonly (readonly Result[])[]
  /** The results of the raw Redis commands, one item per transaction. An item is undefined if there were none. */
  readonly commands?: readonly (CommandResults | undefined)[]
  readonly stop?: Stop | undefined
  /**
   * `checkedKeys` are the keys whose conditions held. `conflict` is the key that stopped the pipeline, because another
   * writer had changed it. A node uses both fields to make connections that compete for a key take turns. Since machine
   * version 6.
   */
  readonly checkedKeys?: readonly string[] | undefined
  readonly conflict?: string | undefined
  /**
   * True if the local replica cannot answer, so the adapter must send the pipeline through the log. This happens if an
   * operation, such as a pop, would change the state. It also happens if a key has expired by the node's clock, but not
   * yet in machine time.
   */
  readonly needsLog?: boolean | undefined
}

/** Why a key no longer exists. These are the names of Redis's keyspace notifications. */
export type KeyEvent = 'expired' | 'del'

/** Is called while the state machine applies an entry or loads a checkpoint, so it must only note what has happened. */
export interface KeyWatcher {
  removed(name: string, event: KeyEvent): void
  /** The replica has skipped entries by installing a checkpoint. */
  missed(): void
}
