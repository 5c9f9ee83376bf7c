/**
 * The keyspace: one namespace of values, lists and streams, for protocols whose commands name a key and have a result. A
 * value is in the store `VALUE_STORE`, and a list is a queue. It exists since machine version 5.
 *
 * A pipeline is a list of transactions, and a transaction is a list of operations that take effect together. Operations
 * with a `count` use the next messages of their frame (wire/frames/pipeline.ts). Ids are texts (entry-id.ts).
 */
import { queueDestination } from '../model/destination.ts'
import type { MessageHandle } from '../model/queued-message.ts'
import { storeDestination } from '../model/stream.ts'

export const VALUE_STORE = 'meshmq.keys'

/** For this long after a Redis client has used a stream, the cluster refuses changes that would lock the client out. */
export const REDIS_CLIENT_ACTIVE_MS = 300_000
/** The streams for which one session can register as a reader. */
export const READERS_PER_SESSION_MAX = 256

/** `other`: a queue or a stream that the keyspace cannot use, such as one with several partitions. */
export const keyKinds = ['none', 'value', 'list', 'stream', 'other'] as const
export type KeyKind = (typeof keyKinds)[number]

/** A list is a queue. Either of its ends may be the front. */
export const listEnds = ['left', 'right'] as const
export type ListEnd = (typeof listEnds)[number]

/** How the new TTL must compare with the old one, in which no TTL counts as the longest. */
export const ttlConditions = ['none', 'some', 'longer', 'shorter'] as const

export interface OfGroup {
  readonly group: string
}

export interface OfConsumer extends OfGroup {
  readonly consumer: string
}

/** The fields of each operation, beside its type and the name of its key. */
export interface OperationFields {
  describe: object
  /** Replaces a value. `ttlMs`: how long it lives, or `kept` for as long as the one before. */
  put: { readonly ttlMs?: number | 'kept' | undefined; readonly count: 1 }
  /** A TTL of 0 deletes the key. Without one, it does not expire any more. */
  expire: { readonly ttlMs?: number | undefined; readonly when: readonly (typeof ttlConditions)[number][] }
  /** A queue that no push has created, or that is in use, is only purged. */
  delete: object

  push: { readonly end: ListEnd; readonly count: number }
  /**
   * Takes from the first of `name` and `others` that has a message, and counts as use of all. With `to`, the messages go to
   * that list.
   */
  pop: {
    readonly others?: readonly string[] | undefined
    readonly end: ListEnd
    readonly max: number
    readonly to?: { readonly name: string; readonly end: ListEnd } | undefined
    /** If it finds nothing, its sender waits so long for a message. Until then the lists are in use. */
    readonly waitMs?: number | undefined
  }
  /** `start` and `stop` are inclusive. They count from the left, or from the right if they are negative. */
  peek: { readonly start: number; readonly stop: number }
  /** `pushed`: messages that earlier pushes of the transaction have added, by their numbers in the frame. */
  remove: { readonly messages: readonly MessageHandle[]; readonly pushed?: readonly number[] | undefined }

  /** `id` is that of the first message. With `isLowest`, a later one of the same millisecond will do. */
  append: {
    readonly count: number
    readonly creates: boolean
    readonly id?: string | undefined
    readonly isLowest?: boolean | undefined
  }
  /** Removes the oldest messages, `max` at most, until `length` are left or none is below `id`. */
  trim: { readonly length?: number | undefined; readonly id?: string | undefined; readonly max?: number | undefined }
  erase: { readonly ids: readonly string[] }
  /** The messages from one id to the other, inclusive. `rest` is from an earlier result, and replaces the ids. */
  range: {
    readonly from: string
    readonly to: string
    readonly max: number
    readonly isReversed?: boolean | undefined
    readonly rest?: RangeRest | undefined
    /** The sender wants more than `max` messages, and reads them after the transaction. */
    readonly isContinued?: boolean | undefined
  }
  /** Describes a stream, and with `depth` 1 its groups or one of them, and with 2 their consumers. Each lists `max` entries. */
  inspect: { readonly depth: number; readonly group?: string | undefined; readonly max?: number | undefined }

  /** The group goes on after the id `after`, or after the last message. */
  createGroup: OfGroup & { readonly after?: string | undefined; readonly creates: boolean }
  moveGroup: OfGroup & { readonly after?: string | undefined }
  deleteGroup: OfGroup
  addConsumer: OfConsumer
  /** Its pending entries go with it. */
  deleteConsumer: OfConsumer
  /** Reads the group's next messages. With `holds`, they are pending until they are acknowledged. */
  take: OfConsumer & { readonly max: number; readonly holds: boolean }
  /** Delivers the consumer's pending entries from this id on again. */
  retake: OfConsumer & { readonly from: string; readonly max: number }
  acknowledge: OfGroup & { readonly ids: readonly string[] }
  listPending: OfGroup & {
    readonly from: string
    readonly to: string
    readonly max: number
    readonly minIdleMs: number
    readonly consumer?: string | undefined
  }
  /** Gives pending entries to the consumer. Those whose messages are gone are dropped. */
  claim: OfConsumer & {
    readonly ids: readonly string[]
    readonly minIdleMs: number
    /** The claim counts as a delivery, and ends when its messages have too many bytes for one result. */
    readonly delivers: boolean
    /** The idle time and the number of deliveries that the entries get. */
    readonly idleMs?: number | undefined
    readonly deliveries?: number | undefined
    /** Messages that are not pending are claimed too. */
    readonly isForced?: boolean | undefined
    /** The group goes on after this id, unless it has passed it. */
    readonly after?: string | undefined
  }
  /** The same for the first `max` idle entries from an id on, among ten times as many. */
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
    /** The operation is skipped if the one before it has failed or was skipped. */
    readonly isChained?: boolean | undefined
  }
}[Type]

/** These change nothing, so a node answers a pipeline of them from its replica. */
const READS = ['describe', 'peek', 'range', 'inspect', 'listPending'] as const satisfies readonly OperationType[]
export type ReadType = (typeof READS)[number]

export function isRead(operation: Operation): operation is Operation<ReadType> {
  return (READS as readonly string[]).includes(operation.type)
}

/** Whether the operation changes its key as a list or as a stream, and not as a value or a key of any kind. */
export function changesListOrStream(operation: Operation): boolean {
  const { type } = operation
  return type !== 'put' && type !== 'expire' && type !== 'delete' && !isRead(operation)
}

export function deletesKey(operation: Operation): boolean {
  return operation.type === 'delete' || (operation.type === 'expire' && operation.ttlMs === 0)
}

/** What must hold for a key before a transaction. */
export interface Condition {
  readonly name: string
  readonly version?: string | undefined
  readonly kinds?: readonly KeyKind[] | undefined
  /** These messages are ready in the list. */
  readonly messages?: readonly MessageHandle[] | undefined
}

/** Consecutive messages with consecutive ids. The id is empty for the marker of a transaction. */
export type IdRange = readonly [offset: number, count: number, id: string]

/** The machine reads no segment, so the sender provides those ids of sealed messages that a transaction needs. */
export interface SealedIds {
  readonly streamId: number
  /** For each id, the offset of the first message that has it or a higher one. */
  readonly offsets: readonly (readonly [id: string, offset: number])[]
  /** In the order of their offsets. */
  readonly runs: readonly IdRange[]
  /** The runs have reached the sender's limit. A `take` ends where they do, unless it has no message by then. */
  readonly isFull?: boolean | undefined
}

export interface RedisTransaction {
  readonly operations: readonly Operation[]
  readonly conditions?: readonly Condition[] | undefined
  readonly sealed?: readonly SealedIds[] | undefined
  /** It is not applied if one of its writes would fail only because keys are queues and streams, or cut a range short. */
  readonly isStrict?: boolean | undefined
}

/** The names of all keys that the operation may use. */
export function namesOf(operation: Operation): readonly string[] {
  if (operation.type !== 'pop') return [operation.name]
  const { name, others = [], to } = operation
  return to === undefined ? [name, ...others] : [name, ...others, to.name]
}

const TO_STORE = storeDestination(VALUE_STORE)

/** The destination that the operation's messages have in their frame. */
export function messageDestination({ type, name }: Operation): string {
  return type === 'put' ? TO_STORE : type === 'push' ? queueDestination(name) : name
}
