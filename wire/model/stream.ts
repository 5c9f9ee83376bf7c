/** The retention of streams, and the answers to stream queries. Error messages are part of the replicated state. */

import { exchangeDestination } from './destination.ts'
import { DEFAULT_EXCHANGE } from './exchange.ts'
import type { TermSpan } from './links/term-history.ts'
import { streamNameProblem } from './names.ts'
import type { PolicyStats } from './policies/policy.ts'
import type { AmqpDeclaration } from './queue-settings.ts'

export const STREAMS_VERSION = 5

/** The limits of each partition of a stream. The oldest messages are removed as soon as one of the limits allows it. */
export interface RetentionLimits {
  /** Messages are kept for this many milliseconds. Time in which the whole cluster is down does not count. */
  readonly ageMs?: number | undefined
  /**
   * At least this many bytes of the newest messages are kept. Messages are removed in blocks, so up to a segment, 64
   * KiB or one message more may stay.
   */
  readonly bytes?: number | undefined
  /** Exactly this many of the newest messages are kept. */
  readonly count?: number | undefined
}

export const RETENTION_LIMITS = ['ageMs', 'bytes', 'count'] as const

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

/**
 * The default of Kafka's `segment.ms` in a compacted topic. If the topic sets no compaction timing, a replaced record
 * is also kept for at least this long, so that consumers with little lag see every update.
 */
export const CLEANING_DELAY_MS = 300_000

/** The messages that one partition of a stream holds. */
export interface PartitionStats {
  /** The offset of the oldest message. It equals `next` if the partition is empty. */
  readonly first: number
  /** The offset that the next message gets. */
  readonly next: number
  /** The first offset of the oldest open Kafka transaction, if there is one. Readers and groups stop there. */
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
   * messages were deleted, or with Kafka transactions. With the retention `'latest'`, and in a compacted topic, it is
   * the number of keys that have a value.
   */
  readonly count?: number
}

/** Returns the offsets at which reads of a partition end, with defaults for those that its statistics omit. */
export function endsOf(
  partition: PartitionStats,
): Required<Pick<PartitionStats, 'stable' | 'readableEnd' | 'confirmedEnd'>> {
  const { next, stable = next, readableEnd = stable, confirmedEnd = stable } = partition
  return { stable, readableEnd, confirmedEnd }
}

/** Whether the stream keeps only the last message of each key: it is a store or a compacted stream. */
export function keepsLatestOnly({ maxBytes, isCompacted }: StreamInfo): boolean {
  return maxBytes !== undefined || isCompacted === true
}

/** The number of messages that can be read. */
export function messageCount(partitions: readonly PartitionStats[]): number {
  return partitions.reduce((sum, { first, next, count }) => sum + (count ?? next - first), 0)
}

/** A stream's settings and statistics, as the queries `stream` and `streams` return them. */
export interface StreamInfo {
  readonly stream: string
  /**
   * A string that tells whether saved offsets still apply. It differs between streams that had the same name, and
   * changes when a backup is restored.
   */
  readonly identity: string
  /** The retention in effect, which includes the stream's policies. */
  readonly retention: RetentionLimits
  readonly policies?: PolicyStats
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
  /** Only for a stream with `offload`: the size of its segments that are in the bucket, before compression. */
  readonly offloadedBytes?: number
  /** Set if the keys of a compacted stream are not counted yet, or cannot be. The counts are then upper bounds. */
  readonly uncounted?: 'pending' | 'unavailable'
  /** For each partition, the offset after the newest tombstone that the cleaner has removed. Absent if there is none. */
  readonly completeFrom?: readonly number[]
  /** The offset after the newest entry that Redis's XDEL has deleted. Absent if there is none. */
  readonly deletedEnd?: number
  /** For each offset in the query's `deletedFrom`, the number of entries from there on that XDEL has deleted. */
  readonly deletedCounts?: readonly number[]
  /** Messages that were published with a delay, and have no offset yet. */
  readonly delayed: number
  /** When the oldest message was stored, or the first one of its segment. Absent if the stream is empty. */
  readonly oldestMs?: number
  /** Only if the query has `timeMs`: for each partition, the first offset that was stored at that time or later. */
  readonly offsetsAtTime?: readonly number[]
  /** Only if the query has `terms`: the last terms of the cluster, oldest first. */
  readonly terms?: readonly TermSpan[]
  /** Only if the query has `terms`: the machine version in force. Nodes of release 0.4.0 do not report it. */
  readonly machineVersion?: number
}

/** The offsets at which a stream group begins to read, when it is created or moved. */
export interface GroupStart {
  /**
   * The oldest message (`'first'`, the default), the next one to be published (`'new'`), or an offset for each
   * partition. Partitions beyond the end of that list begin at 0.
   */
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
  /** The group's creator, who needs the permission `read` for the stream to use the group. Since machine version 7. */
  readonly reader?: string
  /** The patterns of the topics that the group receives, sorted. Empty if it receives all topics. */
  readonly match: readonly string[]
  /**
   * The number of messages that the group has still to deliver, without those in flight. If the group filters topics
   * with `match`, it is an upper bound.
   */
  readonly lag: number
  /**
   * For each partition, the messages that the group has not read into its queue yet. Undefined if the node is of
   * release 0.3.0.
   */
  readonly unread?: readonly number[]
  /**
   * Approximately when the oldest unread message was stored, in milliseconds since 1970. Undefined if only retries are
   * left.
   */
  readonly oldestMs?: number
  /**
   * The number of messages that were removed or lost before the group read them. If the group filters topics with
   * `match`, it is an upper bound.
   */
  readonly missed: number
  /** For each partition, the next offset that the group will read into its queue. */
  readonly offsets: readonly number[]
  /** True while the group reads no more messages, because all messages in its queue wait for a key or a retry. */
  readonly isBlocked: boolean
}

/** The settings of a stream, and the sums over its partitions. */
export interface StreamCounts {
  readonly policies?: PolicyStats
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

/** The settings of a stream that adapters look up for each request, without any statistics. */
export interface StreamMetadata {
  readonly name: string
  readonly id: number
  /** The id of the cluster that created the stream, if it was restored from a backup. Otherwise empty. */
  readonly origin: string
  readonly partitions: number
  readonly retention: RetentionLimits
  /** The retention in effect, which includes the stream's policies. Absent unless the stream has a policy. */
  readonly effectiveRetention?: RetentionLimits
  readonly isCompacted: boolean
  /** Set if the stream offloads its segments to the bucket. */
  readonly offload?: true
  readonly isStore: boolean
  /** The protocol that created the stream. Undefined if it has no defaults that another protocol may override. */
  readonly protocol: string | undefined
  /**
   * True if the stream is not bound to its own name, and that is only the default of the protocol that created it, not
   * a user's choice.
   */
  readonly isBindingMissing: boolean
  /** The opaque settings of an adapter, or the empty string. */
  readonly config: string
}

/**
 * A partition's oldest offset (`first`), the next one to be assigned (`next`), and the first one of an open Kafka
 * transaction (`stable`), which equals `next` if none is open.
 */
export interface PartitionOffsets {
  readonly first: number
  readonly stable: number
  readonly next: number
  /**
   * Why the partition's last offsets may have no message. If true, their messages were deleted. If false, they mark the
   * end of a Kafka transaction.
   */
  readonly endsWithDeletion: boolean
}

/** A placeholder offset in a `StreamCursor`. It stands for the oldest offset that the partition has when it is read. */
export const OLDEST_OFFSET = -1

/** A reader's request for the next messages of a stream: where to continue, where to stop, and which keys to read. */
export interface StreamCursor {
  readonly identity: string
  /** The next offset of each partition. Without `ends`, further partitions are read from offset 0. */
  readonly offsets: readonly number[]
  /** For each partition, the offset before which the reader stops. */
  readonly ends?: readonly number[]
  /** Reads only the messages with this key. With the retention 'latest', `prefix` can select keys instead. */
  readonly key?: string
  readonly prefix?: string
  /**
   * With `key`: the offset of the last message of that key to read. The reader takes it from `StreamPage.earlier`, when
   * the key has too many messages for one read.
   */
  readonly keyEnd?: number
  /**
   * Only with the retention 'latest': the offset in each partition at which the reader's snapshot was taken. Below it,
   * only the messages that were current values at that point are read.
   */
  readonly snapshotAt?: readonly number[]
  /** Only in a compacted stream: the offset in each partition below which the reader needs no tombstones. */
  readonly deletionsFrom?: readonly number[]
  /**
   * Only in a compacted stream, for a reader that copies it: a tombstone arrives with its original message, where other
   * readers get an empty one. The read also fails if a trim has removed any message after `offsets`.
   */
  readonly keepsTombstones?: boolean
  /** How long the node may wait for a message before it answers with none. */
  readonly waitMs: number
}

/** A range of consecutive offsets. With a `count` of 0, it tells the reader to skip ahead to `offset`. */
export type OffsetRange = readonly [partition: number, offset: number, count: number]

/** The answer to the query `readStream`. */
export interface StreamPage {
  /** The offset in each partition at which the read began. `OLDEST_OFFSET` is replaced by the real offset. */
  readonly offsets: readonly number[]
  /** The offsets of the messages, in their order. */
  readonly ranges: readonly OffsetRange[]
  /** A deliver frame with the messages. Absent if there are none. */
  readonly messages?: Uint8Array
  /** The next offsets to read in a partition, if their messages no longer exist. Such an answer has no messages. */
  readonly gap?: OffsetRange
  /**
   * Set if a read by key finds too many messages for one answer, which is then empty. The reader must first read the
   * older ones, by passing this offset as `keyEnd`.
   */
  readonly earlier?: number
  /**
   * Only with the retention 'latest': whether the read has reached the end of the stream. In such an answer, a message
   * without bytes means that its key was deleted.
   */
  readonly isAtEnd?: boolean
}

export interface SharedMessages {
  /**
   * For one or more messages from the cursor on: the partition, the offset, and whether the compared stream also
   * received the message.
   */
  readonly verdicts: readonly (readonly [partition: number, offset: number, isShared: boolean])[]
  /** Whether the other stream exists, and has the id that the query names. */
  readonly isSameStream: boolean
}

/** The current value of a key in a store, as the query `storeValue` returns it for a key that has one. */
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
  /**
   * The expected offset of the key's last message. Null means that the key must have no message. Undefined means no
   * condition.
   */
  readonly expected: number | null | undefined
  /** An update is like a set, but keeps the expiry time of the key's existing value. */
  readonly kind: (typeof KEY_WRITE_KINDS)[number]
}

/** The highest offset that a conditional append may expect for its key, so that `keyWriteOf` yields a safe integer. */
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
