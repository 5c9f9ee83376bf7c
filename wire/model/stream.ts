/** The retention of streams, and the answers to stream queries. Error messages are part of the replicated state. */

import { exchangeDestination } from './destination.ts'
import { DEFAULT_EXCHANGE } from './exchange.ts'
import type { TermSpan } from './links/term-history.ts'
import { streamNameProblem } from './names.ts'
import type { PolicyStats } from './policies/policy.ts'
import type { AmqpDeclaration } from './queue-settings.ts'

/** The limits of each partition of a stream. The oldest messages are removed as soon as one of the limits allows it. */
export interface RetentionLimits {
  /** Messages are kept for this many milliseconds. Time in which the whole cluster is down does not count. */
  readonly ageMs?: number | undefined
  /**
   * At least this many bytes of the newest messages are kept. Messages are removed in blocks, so a partition may exceed
   * this size by up to one segment, 64 KiB or one message.
   */
  readonly bytes?: number | undefined
  /** Exactly this many of the newest messages are kept. */
  readonly count?: number | undefined
}

export const RETENTION_LIMITS = ['ageMs', 'bytes', 'count'] as const

/** An empty map of retention limits keeps messages forever. */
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
  /** The first offset of the oldest open Kafka transaction, if there is one. Readers and groups stop there. */
  readonly stable?: number
  /**
   * The offset after the newest readable message. Present only if transaction markers, aborted messages or deleted
   * messages follow that message.
   */
  readonly readableEnd?: number
  /**
   * The offset after the newest confirmed message. Present only if an earlier Kafka transaction is still open, and
   * keeps readers from reaching that message.
   */
  readonly confirmedEnd?: number
  /**
   * The size of the stored messages. Removed messages may still count if they share a segment or a batch with the
   * oldest remaining message.
   */
  readonly bytes: number
  /**
   * The number of readable messages. Present only if some offsets have no readable message, because of single deletions
   * or Kafka transactions. With the retention `'latest'`, and in a compacted topic, this is the number of keys that
   * have a value.
   */
  readonly count?: number
}

/** Returns a partition's three end offsets. Its statistics omit the offsets that have their default value. */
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
   * Identifies the stream, so that a reader can tell whether its saved offsets still apply. The identity changes when
   * the stream is deleted and created again, or is restored from a backup.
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
  /** Set if the keys of a compacted stream have not been counted. The reported counts are then only upper bounds. */
  readonly uncounted?: 'pending' | 'unavailable'
  /** For each partition, the offset after the newest tombstone that the cleaner has removed. Absent if there is none. */
  readonly completeFrom?: readonly number[]
  /** The offset after the newest entry that Redis's XDEL has deleted. Absent if there is none. */
  readonly deletedEnd?: number
  /** For each offset in the query's `deletedFrom`, the number of entries from there on that XDEL has deleted. */
  readonly deletedCounts?: readonly number[]
  /** Messages that were published with a delay, and have no offset yet. */
  readonly delayed: number
  /**
   * When the oldest message was stored. If that message is in a segment, this may be the time of the segment's first
   * message. Absent if the stream is empty.
   */
  readonly oldestMs?: number
  /** Only if the query has `timeMs`: for each partition, the first offset that was stored at that time or later. */
  readonly offsetsAtTime?: readonly number[]
  /** The cluster's most recent Raft terms, oldest first. Present only if the query asks for them with `terms`. */
  readonly terms?: readonly TermSpan[]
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
  /** The group's creator, who needs the permission `read` for the stream to use the group. */
  readonly reader?: string
  /** The patterns of the topics that the group receives, sorted. Empty if it receives all topics. */
  readonly match: readonly string[]
  /**
   * The number of messages that the group has still to deliver, without those in flight. If the group filters topics
   * with `match`, it is an upper bound.
   */
  readonly lag: number
  /** For each partition, the messages that the group has not read into its queue yet. */
  readonly unread: readonly number[]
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
  /** The number of messages that can be read. */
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
  readonly offload?: true
  readonly isStore: boolean
  /** The protocol that created the stream. Undefined if none of the stream's settings is a default of that protocol. */
  readonly protocol: string | undefined
  /**
   * True if the stream has no binding to the topic of its own name, only because the protocol that created the stream
   * adds none by default. False if a user chose to have no such binding.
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
   * Matters only if the partition's last offsets have no message. True means that these messages were deleted. False
   * means that the offsets are end markers of Kafka transactions.
   */
  readonly endsWithDeletion: boolean
}

/** A placeholder offset in a `StreamCursor`. It stands for the oldest offset that the partition has when it is read. */
export const OLDEST_OFFSET = -1

/** A reader's request for the next messages of a stream: where to continue, where to stop, and which keys to read. */
export interface StreamCursor {
  readonly identity: string
  /** The next offset to read in each partition. Partitions missing here are read from 0, unless `ends` is set. */
  readonly offsets: readonly number[]
  /** For each partition, the offset before which the reader stops. */
  readonly ends?: readonly number[]
  /** Reads only the messages with this key. With the retention 'latest', `prefix` can select keys instead. */
  readonly key?: string
  readonly prefix?: string
  /**
   * Only with `key`: the offset of the last message to read. If the key has too many messages for one answer, the
   * reader sets this field to the value of `StreamPage.earlier`.
   */
  readonly keyEnd?: number
  /**
   * Only with the retention 'latest': the offset in each partition at which the reader's initial snapshot ends. Below
   * that offset, the reader gets only the message that was each key's current value at the time of the snapshot.
   */
  readonly snapshotAt?: readonly number[]
  /**
   * Only for a compacted stream: one offset per partition. The reader needs to learn of deleted keys only from that
   * offset on. So the read does not fail if compaction has removed earlier tombstones.
   */
  readonly deletionsFrom?: readonly number[]
  /**
   * For a reader that copies a compacted stream. If true, a tombstone is returned as its original message instead of as
   * an empty message. In addition, the read fails if a trim has removed any message after `offsets`.
   */
  readonly keepsTombstones?: boolean
  /** Asks for a smaller page than the node's largest. The node may exceed it by one stored batch of messages. */
  readonly bytesMax?: number
  /** Allows the node to send the following pages without being asked (`StreamPage.pushesNext`). */
  readonly acceptsPushes?: boolean
  /** How long the node may wait for a message before it answers with none. */
  readonly waitMs: number
}

/** A range of consecutive offsets. A range with a `count` of 0 tells the reader to skip ahead to `offset`. */
export type OffsetRange = readonly [partition: number, offset: number, count: number]

/** The answer to the query `readStream`. */
export interface StreamPage {
  /** The offset in each partition at which the read began. `OLDEST_OFFSET` is replaced by the real offset. */
  readonly offsets: readonly number[]
  /** The offsets of the messages, in their order. */
  readonly ranges: readonly OffsetRange[]
  /** A deliver frame with the messages. Absent if there are none. */
  readonly messages?: Uint8Array
  /** Set if the next messages of a partition no longer exist: their offsets. The answer then has no messages. */
  readonly gap?: OffsetRange
  /**
   * Set if a read by key finds too many messages for one answer. The answer then has no messages. The reader must pass
   * this offset as `keyEnd`, to read the older messages first.
   */
  readonly earlier?: number
  /**
   * Only with the retention 'latest': whether the read has reached the end of the stream. With that retention, a
   * message without bytes means that its key was deleted.
   */
  readonly isAtEnd?: boolean
  /**
   * Another answer to the same query follows, as if the reader had asked again from the end of this page. That answer may
   * be an error, or announce a further one.
   */
  readonly pushesNext?: boolean
}

export function offsetsAfter({ offsets, ranges }: Pick<StreamPage, 'offsets' | 'ranges'>): number[] {
  const after = [...offsets]
  for (const [partition, offset, count] of ranges) after[partition] = offset + count
  return after
}

export interface SharedMessages {
  /**
   * One item per checked message, starting at the query's cursor. `isShared` is true if the query's stream `other` has
   * also received that message. There is at least one item.
   */
  readonly verdicts: readonly (readonly [partition: number, offset: number, isShared: boolean])[]
  /** Whether the query's stream `other` exists and has the expected id. */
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

/** What an append does to its key (set, delete or update), and the compare-and-set condition for doing so. */
export interface KeyWrite {
  /**
   * The expected offset of the key's last message. Null means that the key must have no message. Undefined means no
   * condition.
   */
  readonly expected: number | null | undefined
  /** The operation on the key. 'update' is like 'set', but keeps the expiry time of the existing value. */
  readonly kind: (typeof KEY_WRITE_KINDS)[number]
}

/** The highest expected offset in a conditional append. It keeps the encoded attribute `keyWrite` a safe integer. */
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
