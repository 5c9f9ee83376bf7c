/**
 * Streams: their retention, and the answers to queries about them. The error messages are part of the replicated state.
 */
import { exchangeDestination } from './destination.ts'
import { DEFAULT_EXCHANGE } from './exchange.ts'
import { streamNameProblem } from './names.ts'
import type { AmqpDeclaration } from './queue-settings.ts'

/** The machine version that introduced streams. */
export const STREAMS_VERSION = 5

/** The limits of each partition of a stream. The oldest messages are removed as soon as one of the limits allows it. */
export interface RetentionLimits {
  /** Messages are kept for this many milliseconds. Time in which the whole cluster is down does not count. */
  readonly ageMs?: number | undefined
  /** The newest messages with this many bytes are kept, and up to a segment, 64 KiB or one message more. */
  readonly bytes?: number | undefined
  /** Exactly this many of the newest messages are kept. */
  readonly count?: number | undefined
}

export const RETENTION_LIMITS: readonly (keyof RetentionLimits)[] = ['ageMs', 'bytes', 'count']

/** Returns why this value is not a map of retention limits. An empty map keeps messages forever. */
export function retentionProblem(value: unknown): string | undefined {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return 'the retention is not a map'
  for (const [name, limit] of Object.entries(value)) {
    if (!RETENTION_LIMITS.some((known) => known === name)) {
      return `the retention has an unknown limit; there are ${RETENTION_LIMITS.join(', ')}`
    }
    if (!Number.isSafeInteger(limit) || limit < 1) return `the retention's ${name} must be a whole number from 1 on`
  }
  return undefined
}

/**
 * Returns the error text for a missing stream. If the name is invalid, the text gives the reason and does not quote the
 * name.
 */
export function noSuchStreamText(name: string): string {
  return streamNameProblem(name) ?? `there is no stream '${name}'`
}

export function notAStoreText(name: string): string {
  return `the stream '${name}' is not a store`
}

export function replacedStreamText(name: string): string {
  return `the stream '${name}' was created again or restored, so its offsets have changed`
}

/** The messages that one partition of a stream holds. */
export interface PartitionStats {
  /** The offset of the oldest message. It equals `next` if the partition is empty. */
  readonly first: number
  /** The offset that the next message gets. */
  readonly next: number
  /**
   * The first offset of the oldest open Kafka transaction, at which readers and groups wait. Absent if none is open.
   */
  readonly stable?: number
  /**
   * The offset after the newest readable message. Present only if transaction markers, aborted messages or deleted
   * messages follow that message.
   */
  readonly readableEnd?: number
  /** The offset after the newest confirmed message. Present only if that message waits behind an open transaction. */
  readonly confirmedEnd?: number
  /** The size of the stored messages. It may include removed messages that share a segment or a batch with `first`. */
  readonly bytes: number
  /**
   * The number of messages that can be read, present only if it differs from the number of offsets: after single
   * messages were deleted, or with Kafka transactions. With the retention `'latest'` it is the number of keys that have
   * a message.
   */
  readonly count?: number
}

/** Returns all end offsets of a partition, including those that its statistics omit because they equal another one. */
export function endsOf(
  partition: PartitionStats,
): Required<Pick<PartitionStats, 'stable' | 'readableEnd' | 'confirmedEnd'>> {
  const { next, stable = next, readableEnd = stable, confirmedEnd = stable } = partition
  return { stable, readableEnd, confirmedEnd }
}

/** The number of messages that can be read. */
export function messageCount(partitions: readonly PartitionStats[]): number {
  return partitions.reduce((sum, { first, next, count }) => sum + (count ?? next - first), 0)
}

/** The answer to the query `stream`, and a row of `streams`. */
export interface StreamInfo {
  readonly stream: string
  /** Differs between streams that had the same name, and changes when a backup is restored. */
  readonly identity: string
  readonly retention: RetentionLimits
  readonly segmentBytes: number
  readonly bindings: readonly string[]
  readonly partitions: readonly PartitionStats[]
  /** The number of keys and the limit on it. Present only if the stream tracks keys. */
  readonly keys?: number
  readonly maxKeys?: number
  /** The limit on the size of all values. Present only for a store (retention 'latest'). */
  readonly maxBytes?: number
  /** Each partition keeps the last message of each key, as a compacted topic of Kafka does. */
  readonly isCompacted?: true
  /** Messages that were published with a delay, and have no offset yet. */
  readonly delayed: number
  /** When the oldest message was stored, or the first one of its segment. Absent: the stream is empty. */
  readonly oldestMs?: number
  /** Only if the query has `timeMs`: for each partition, the first offset that was stored at that time or later. */
  readonly offsetsAtTime?: readonly number[]
}

/** Where the cursor of a stream group is placed. */
export interface GroupStart {
  /** Default `'first'`. Partitions beyond a list of offsets begin at 0. */
  readonly start?: 'first' | 'new' | readonly number[]
  /** If `start` lists offsets: the identity of the stream that these offsets belong to. */
  readonly identity?: string
  /** If `start` lists offsets: an offset that retention has removed is replaced by the oldest remaining one. */
  readonly orLater?: boolean
}

/** The position of a group in its stream. */
export interface GroupStats {
  /** The name of the stream. */
  readonly stream: string
  /** The patterns of the topics that the group receives, sorted. Empty if it receives all topics. */
  readonly match: readonly string[]
  /** The messages that the group has still to deliver, without those in flight. With `match` it is an upper bound. */
  readonly lag: number
  /**
   * For each partition, the messages that the group has not read into its queue yet. Undefined if the node is of
   * release 0.3.0.
   */
  readonly unread?: readonly number[]
  /**
   * About when the oldest unread message was stored, in milliseconds since 1970. Undefined if only retries are left.
   */
  readonly oldestMs?: number
  /** The messages that were removed or lost before the group read them. With `match` it is an upper bound. */
  readonly missed: number
  /** For each partition, the next offset that the group will read into its queue. */
  readonly offsets: readonly number[]
  /** True while the group reads no more messages, because all messages in its queue wait for a key or a retry. */
  readonly isBlocked: boolean
}

/** The settings of a stream, and the sums over its partitions. */
export interface StreamCounts {
  readonly name: string
  readonly retention: RetentionLimits
  /** The arguments with which an AMQP client created the stream. */
  readonly amqp?: AmqpDeclaration
  /** The messages that can be read. */
  readonly messages: number
  /** The number of all offsets that were ever assigned, including those of removed messages. */
  readonly appended: number
  readonly delayed: number
}

/** What an adapter needs of a stream for each request. */
export interface StreamMetadata {
  readonly name: string
  readonly id: number
  readonly partitions: number
  readonly retention: RetentionLimits
  readonly isCompacted: boolean
  readonly isStore: boolean
  /**
   * The protocol that created the stream. Undefined if the stream has no defaults that another protocol may override.
   */
  readonly protocol: string | undefined
  /**
   * True if the stream is not bound to its own name, and that is only the default of the protocol that created it, not
   * a user's choice.
   */
  readonly isBindingMissing: boolean
  /** The opaque settings of an adapter, or the empty string. */
  readonly config: string
}

/** The offsets of a partition. Those from `stable` on may belong to open transactions. */
export interface PartitionOffsets {
  readonly first: number
  readonly stable: number
  readonly next: number
  /**
   * Why the partition's last offsets may have no message. True: their messages were deleted. False: they mark the end
   * of a Kafka transaction.
   */
  readonly endsWithDeletion: boolean
}

/** In a `StreamCursor`, the oldest offset that the partition has at the time of the read. */
export const OLDEST_OFFSET = -1

/** What a reader asks for. */
export interface StreamCursor {
  readonly identity: string
  /** The next offset of each partition. Without `ends`, further partitions are read from offset 0. */
  readonly offsets: readonly number[]
  /** For each partition, the offset before which the reader stops. */
  readonly ends?: readonly number[]
  /**
   * Reads only the messages with this key. With the retention 'latest', a reader can select keys by `prefix` instead.
   */
  readonly key?: string
  readonly prefix?: string
  /** With `key`: the offset of a message with that key, at which this read ends. Its value is `StreamPage.earlier`. */
  readonly keyEnd?: number
  /**
   * Only with the retention 'latest': the offset in each partition at which the reader's snapshot was taken. Below it,
   * only the messages that were current values at that point are read.
   */
  readonly snapshotAt?: readonly number[]
  /** How long the node may wait for a message before it answers with none. */
  readonly waitMs: number
}

/** A range of consecutive offsets. With a `count` of 0, it tells the reader to skip ahead to `offset`. */
export type OffsetRange = readonly [partition: number, offset: number, count: number]

/** The answer to the query `readStream`. */
export interface StreamPage {
  /** The cursor's offsets for all partitions that are read, with `OLDEST_OFFSET` resolved. */
  readonly offsets: readonly number[]
  /** The offsets of the messages, in their order. */
  readonly ranges: readonly OffsetRange[]
  /** A deliver frame with the messages. Absent: there are none. */
  readonly messages?: Uint8Array
  /** Set if the next messages of a partition no longer exist. Such an answer has no messages. */
  readonly gap?: OffsetRange
  /** Set, in an empty answer, if the key has too many messages. The reader must first read those up to this offset. */
  readonly earlier?: number
  /** Only with the retention 'latest': whether the stream had no further message. A tombstone has no bytes. */
  readonly isAtEnd?: boolean
}

/** The answer to the query `storeValue`, unless the key has no value. */
export interface StoredValue {
  readonly offset: number
  readonly wallMs: number
  /** When the value expires, by the wall clock. Absent without a TTL. */
  readonly expiresMs?: number
  readonly message: Uint8Array
}

/** The answer to the query `storeKeys`. If there are more keys, `next` is the `offset` for the next query. */
export interface StoreKeys {
  readonly keys: readonly string[]
  readonly next?: number
}

const KEY_WRITE_KINDS = ['set', 'delete', 'update'] as const

/** The condition that an append places on its key, and the operation that it performs on the key. */
export interface KeyWrite {
  /** The expected offset of the key's last message. Null: the key must have no message. Undefined: no condition. */
  readonly expected: number | null | undefined
  /** An update is like a set, but keeps the expiry time of the key's existing value. */
  readonly kind: (typeof KEY_WRITE_KINDS)[number]
}

/** The highest offset that an append may expect. */
export const EXPECTED_OFFSET_MAX = 2 ** 50

/** Encodes the message attribute `keyWrite`. Returns undefined for an unconditional set, which needs no attribute. */
export function keyWriteOf({ expected, kind }: KeyWrite): number | undefined {
  const condition = expected === undefined ? 0 : expected === null ? 1 : expected + 2
  return 4 * condition + KEY_WRITE_KINDS.indexOf(kind) || undefined
}

export function readKeyWrite(keyWrite: number): KeyWrite {
  const condition = Math.floor(keyWrite / 4)
  return {
    expected: condition === 0 ? undefined : condition === 1 ? null : condition - 2,
    kind: KEY_WRITE_KINDS[keyWrite % 4] ?? 'set',
  }
}

/** Returns the destination for writes to a store. It routes to that store only. */
export function storeDestination(name: string): string {
  return exchangeDestination({ exchange: DEFAULT_EXCHANGE, keys: [name] })
}
