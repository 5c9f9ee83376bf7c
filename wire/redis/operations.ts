/**
 * The operations in which the Redis adapter expresses commands for the state machine. They exist since machine version
 * 5. Redis keys are one namespace of values (strings and hashes), lists and streams. A value is kept in the store
 * `VALUE_STORE`, and a list is a queue.
 *
 * A pipeline is a list of transactions, and a transaction is a list of operations that take effect together. An
 * operation with a `count` uses that many of the next messages of its frame (wire/frames/pipeline.ts). Entry ids are
 * strings (entry-id.ts).
 *
 * The types and field names of operations are stored in log entries, so they must not change. `OperationFields` gives
 * the Redis commands for each type. The functions in node/machine/redis/commands/ are named after those commands.
 */
import { queueDestination } from '../model/destination.ts'
import { VALUE_STORE } from '../model/names.ts'
import type { MessageHandle } from '../model/queued-message.ts'
import { storeDestination } from '../model/stream.ts'

export { VALUE_STORE }

/**
 * For this long after a Redis client has used a stream, the cluster refuses changes that would make the stream unusable
 * for Redis, such as adding partitions.
 */
export const REDIS_CLIENT_ACTIVE_MS = 300_000
/** The maximum number of streams for which one session can register as a reader (`addStreamReader`). */
export const READERS_PER_SESSION_MAX = 256

/** What a Redis key can be. `other` is a queue or stream that Redis cannot use, such as one with several partitions. */
export const keyKinds = ['none', 'value', 'list', 'stream', 'other'] as const
export type KeyKind = (typeof keyKinds)[number]

/** The two ends of a Redis list. A list is stored as a queue, whose front may be the left or the right end. */
export const listEnds = ['left', 'right'] as const
export type ListEnd = (typeof listEnds)[number]

/** The options NX, XX, GT and LT of EXPIRE. A key without a TTL counts as having the longest one. */
export const ttlConditions = ['none', 'some', 'longer', 'shorter'] as const

export interface OfGroup {
  readonly group: string
}

export interface OfConsumer extends OfGroup {
  readonly consumer: string
}

/** The fields of each type of operation, besides `type` and the `name` of its key. */
export interface OperationFields {
  /** GET, EXISTS, TYPE, TTL, LLEN, XLEN and the other commands that read one key. */
  describe: {
    /** If true, the reply reveals only whether the key exists and its type, so the user needs no permission to read. */
    readonly isExistenceOnly?: boolean | undefined
  }
  /** SET. It also stores the new value that commands such as INCR and HSET compute. A `ttlMs` of 'kept' is KEEPTTL. */
  put: { readonly ttlMs?: number | 'kept' | undefined; readonly count: 1 }
  /** EXPIRE and its variants. A `ttlMs` of 0 deletes the key, and a missing `ttlMs` means PERSIST. */
  expire: { readonly ttlMs?: number | undefined; readonly when: readonly (typeof ttlConditions)[number][] }
  /** DEL. A list's queue is only emptied, not deleted, if it is in use or was declared rather than made by a push. */
  delete: object

  /** LPUSH and RPUSH. Since machine version 7, `jobId` identifies a single job of Sidekiq or huey (ADR 64). */
  push: { readonly end: ListEnd; readonly count: number; readonly jobId?: string | undefined }
  /**
   * LPOP, RPOP and their blocking variants. Pops from the first non-empty list among `name` and `others`. All these
   * lists count as used. With `to`, the operation is LMOVE, and pushes the popped messages to the list `to`.
   */
  pop: {
    readonly others?: readonly string[] | undefined
    readonly end: ListEnd
    readonly max: number
    readonly to?: { readonly name: string; readonly end: ListEnd } | undefined
    /** If the pop finds nothing, its client blocks for this long. The lists count as in use during that time. */
    readonly waitMs?: number | undefined
  }
  /**
   * LRANGE and LINDEX. `start` and `stop` are inclusive. They count from the left, or from the right if they are
   * negative.
   */
  peek: { readonly start: number; readonly stop: number }
  /**
   * LREM. The adapter has already chosen the elements to remove. `messages` are elements that are in the list. `pushed`
   * are elements that this transaction has pushed earlier, given by their message numbers in the frame.
   *
   * If the transaction pops, moves or deletes elements first, the adapter cannot know which matching elements the list
   * will have. The adapter then names all candidates, even those in other lists, and sets `search`. The state machine
   * scans the list from the end `search.from`, and removes the first `search.max` candidates that it finds.
   */
  remove: {
    readonly messages: readonly MessageHandle[]
    readonly pushed?: readonly number[] | undefined
    readonly search?: { readonly from: ListEnd; readonly max: number } | undefined
  }

  /**
   * XADD. `id` is the id of the first entry, and is generated if it is missing. `isLowest` stands for an id such as
   * `5-*`: a higher id of the same millisecond may be used. `creates` is false for NOMKSTREAM.
   */
  append: {
    readonly count: number
    readonly creates: boolean
    readonly id?: string | undefined
    readonly isLowest?: boolean | undefined
  }
  /** XTRIM, and the trim of XADD. `length` is MAXLEN, `id` is MINID, and `max` is LIMIT. */
  trim: { readonly length?: number | undefined; readonly id?: string | undefined; readonly max?: number | undefined }
  /** XDEL. */
  erase: { readonly ids: readonly string[] }
  /**
   * XRANGE, XREVRANGE and XREAD. The ids `from` and `to` are inclusive. To continue an incomplete read, pass the `rest`
   * of its result, which is then used instead of `from` and `to`.
   */
  range: {
    readonly from: string
    readonly to: string
    readonly max: number
    readonly isReversed?: boolean | undefined
    readonly rest?: RangeRest | undefined
    /** The client wants more than `max` entries, and the adapter will read the remainder after the transaction. */
    readonly isContinued?: boolean | undefined
  }
  /**
   * XINFO, and the summary of XPENDING. A `depth` of 0 describes the stream, 1 adds all its groups or only `group`, and
   * 2 adds their consumers. Each group and consumer lists up to `max` pending entries.
   */
  inspect: { readonly depth: number; readonly group?: string | undefined; readonly max?: number | undefined }

  /** XGROUP CREATE. The group starts after the id `after`, or at the end of the stream. `creates` is MKSTREAM. */
  createGroup: OfGroup & { readonly after?: string | undefined; readonly creates: boolean }
  /** XGROUP SETID. */
  moveGroup: OfGroup & { readonly after?: string | undefined }
  /** XGROUP DESTROY. */
  deleteGroup: OfGroup
  /** XGROUP CREATECONSUMER. */
  addConsumer: OfConsumer
  /** XGROUP DELCONSUMER, which also drops the consumer's pending entries. */
  deleteConsumer: OfConsumer
  /**
   * XREADGROUP with `>`: reads the group's next entries. If `holds` is true, the entries become pending. NOACK sets it
   * to false.
   */
  take: OfConsumer & { readonly max: number; readonly holds: boolean }
  /** XREADGROUP with an id such as 0: delivers the consumer's pending entries again, beginning at the id `from`. */
  retake: OfConsumer & { readonly from: string; readonly max: number }
  /** XACK. */
  acknowledge: OfGroup & { readonly ids: readonly string[] }
  /** XPENDING with a range of ids. */
  listPending: OfGroup & {
    readonly from: string
    readonly to: string
    readonly max: number
    readonly minIdleMs: number
    readonly consumer?: string | undefined
  }
  /** XCLAIM: assigns pending entries to the consumer. A pending entry is dropped if its stream no longer has it. */
  claim: OfConsumer & {
    readonly ids: readonly string[]
    readonly minIdleMs: number
    /**
     * Whether the claim returns the entries' content. False for JUSTID. If true, each claimed entry counts as
     * delivered, and claiming stops when the result reaches its size limit.
     */
    readonly delivers: boolean
    /** The options IDLE or TIME, and RETRYCOUNT: the idle time and the delivery count that the entries get. */
    readonly idleMs?: number | undefined
    readonly deliveries?: number | undefined
    /** FORCE: entries that are not pending are claimed too. */
    readonly isForced?: boolean | undefined
    /** LASTID: moves the group to this id, unless the group has passed it. */
    readonly after?: string | undefined
  }
  /** XAUTOCLAIM: claims up to `max` idle entries, beginning at the id `from`. It inspects at most ten times as many. */
  claimIdle: OfConsumer & {
    readonly from: string
    readonly max: number
    readonly minIdleMs: number
    readonly delivers: boolean
  }
}

export type RangeRest = readonly [streamId: number, first: number, end: number]

export type OperationType = keyof OperationFields

export type Operation<Type extends OperationType = OperationType> = {
  readonly [T in Type]: OperationFields[T] & {
    readonly type: T
    readonly name: string
    /** If true, the operation is skipped when the previous operation has failed or was skipped. */
    readonly isChained?: boolean | undefined
  }
}[Type]

/** The read-only operations. A node answers a pipeline of only such operations from its local replica. */
const READS = ['describe', 'peek', 'range', 'inspect', 'listPending'] as const satisfies readonly OperationType[]
export type ReadType = (typeof READS)[number]

export function isRead(operation: Operation): operation is Operation<ReadType> {
  return (READS as readonly string[]).includes(operation.type)
}

export function changesListOrStream(operation: Operation): boolean {
  const { type } = operation
  return type !== 'put' && type !== 'expire' && type !== 'delete' && !isRead(operation)
}

export function deletesKey(operation: Operation): boolean {
  return operation.type === 'delete' || (operation.type === 'expire' && operation.ttlMs === 0)
}

/**
 * A precondition on a Redis key. If it does not hold, the transaction is not applied. Conditions implement WATCH. They
 * also protect commands such as INCR, for which the adapter reads the old value and computes the new value.
 */
export interface Condition {
  readonly name: string
  readonly version?: string | undefined
  /** The log index at which WATCH found the key missing. No later entry may have created it. Since machine version 9. */
  readonly missingAt?: number | undefined
  readonly kinds?: readonly KeyKind[] | undefined
  /** The condition holds only if these elements are still in the list, and are not in flight to a consumer. */
  readonly messages?: readonly MessageHandle[] | undefined
  /** Requires that a pop at this end of the list would return `messages[0]`. Since machine version 6. */
  readonly nextAt?: ListEnd | undefined
}

/**
 * Consecutive stream entries with consecutive Redis ids. `id` is the id of the first entry. `id` is empty if the range
 * is a Kafka transaction marker, or consists of lost entries whose loss an operator has accepted.
 */
export type IdRange = readonly [offset: number, count: number, id: string]

/**
 * The Redis ids of entries that are stored in stream segments. The state machine does not read segments, so the adapter
 * looks up the ids that a transaction needs, and sends them with the transaction.
 */
export interface SealedIds {
  readonly streamId: number
  /** Pairs of an entry id and the offset of the first entry whose id is equal or higher. */
  readonly offsets: readonly (readonly [id: string, offset: number])[]
  /** Ranges of entries with their ids, in the order of their offsets. */
  readonly runs: readonly IdRange[]
  /**
   * True if the transaction has no room for more entry ids. XREADGROUP then returns fewer entries instead of asking the
   * adapter for more ids, provided that it has found at least one.
   */
  readonly isFull?: boolean | undefined
}

/**
 * The pending entries of offloaded streams that the adapter has read in advance for a transaction. XCLAIM and
 * XAUTOCLAIM deliver an entry from a segment only if it is listed here, because a read from the bucket could fail after
 * the claim. Since machine version 7.
 */
export interface LoadedOffsets {
  readonly entries: readonly (readonly [streamId: number, offset: number])[]
  /** The stream entries that are lost, and whose loss an operator has accepted. They are treated as deleted. */
  readonly lost: LoadedOffsets['entries']
  /**
   * True if the adapter has no room to load more entries. XCLAIM and XAUTOCLAIM then return fewer entries instead of
   * asking the adapter to load more.
   */
  readonly isFull?: boolean | undefined
}

/**
 * How a Redis key is stored (ADR 64).
 *
 * | Form | The key is |
 * |---|---|
 * | `list`, `stream` | a list or a stream in memory |
 * | `resident` | any other value in memory |
 * | `logged` | a string or hash in the log |
 * | `oversized` | a string or hash in the log that is too large for the remaining memory |
 * | `object` | a queue or a stream of the cluster |
 * | `emptied` | missing. A new list of this name would be kept in memory |
 * | `prefixed` | missing. A new list or stream of this name would be kept in memory |
 */
export type KeyForm =
  'none' | 'resident' | 'list' | 'stream' | 'logged' | 'oversized' | 'object' | 'emptied' | 'prefixed'

/**
 * Whether list or stream commands (`family`) use an in-memory value for a key that is stored in this `form`. Otherwise
 * they use a queue or stream of the cluster.
 */
export function isResidentForm(form: KeyForm, family: 'list' | 'stream'): boolean {
  return form === family || form === 'prefixed' || (form === 'emptied' && family === 'list')
}

/** A Redis command as the client sent it, which the state machine runs on in-memory keys. Arguments are Latin-1. */
export interface RawCommand {
  readonly database: number
  readonly isResp3: boolean
  /** For WAIT in a script, since the machine does not know the cluster's members. Since machine version 9. */
  readonly otherVoters?: number | undefined
  readonly args: readonly string[]
  /** At the sender's node: the arguments as bytes, so that the log needs no strings. */
  readonly bytes?: readonly Uint8Array[]
}

export const contentTypes = ['string', 'hash', 'list', 'stream'] as const

/**
 * The content of a Redis key that is stored in the log and not in memory. `version` is the key's version at the time of
 * the read. The content may be partial, and begins at the element `from`.
 */
export interface KeyContent {
  readonly database: number
  readonly key: string
  readonly version: string
  readonly type: (typeof contentTypes)[number]
  readonly from: number
  /**
   * The key's content as Latin-1 strings. A hash lists its field names and values. A stream lists, for each entry, the
   * entry's id, the number of its strings, and then those strings.
   */
  readonly items: readonly string[]
}

export interface RedisTransaction {
  /**
   * Redis commands on in-memory keys. They run before `operations`, and share no keys with them. Since machine version
   * 7.
   */
  readonly commands?: readonly RawCommand[] | undefined
  /**
   * The content of keys that are stored in the log and not in memory, supplied so that `commands` can read them. If the
   * transaction has no commands, this list has one key, and the transaction converts it to an in-memory key.
   */
  readonly contents?: readonly KeyContent[] | undefined
  readonly operations: readonly Operation[]
  readonly conditions?: readonly Condition[] | undefined
  readonly sealed?: readonly SealedIds[] | undefined
  readonly loaded?: LoadedOffsets | undefined
  /**
   * Set for EXEC. The whole transaction is then rejected in two cases:
   *
   * - A write would succeed in Redis, but fail here because the key is stored as a queue or stream.
   * - A write would remove entries that an earlier `range` operation has not finished reading.
   */
  readonly isStrict?: boolean | undefined
}

/** The names of all keys that the operation may use. */
export function namesOf(operation: Operation): readonly string[] {
  if (operation.type !== 'pop') return [operation.name]
  const { name, others = [], to } = operation
  return to === undefined ? [name, ...others] : [name, ...others, to.name]
}

const TO_STORE = storeDestination(VALUE_STORE)

export function messageDestination({ type, name }: Operation): string {
  return type === 'put' ? TO_STORE : type === 'push' ? queueDestination(name) : name
}
