/** Streams: their retention, and what the queries about them answer. The error texts are part of the replicated state. */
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

/** Quotes the name only if it is valid. */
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
  /** Only while a transaction of a Kafka producer is open: its first offset, before which readers and groups wait. */
  readonly stable?: number
  /** Only if markers, aborted or deleted messages follow the newest message that can be read: the offset after it. */
  readonly readableEnd?: number
  /** Only if confirmed messages wait behind an open transaction: the offset after the newest of them. */
  readonly confirmedEnd?: number
  /** The size of the stored messages. It may include removed messages that share a segment or a batch with `first`. */
  readonly bytes: number
  /** Only with the retention `'latest'`, whose offsets have gaps: the number of keys that have a message. */
  readonly count?: number
}

/** The ends of a partition, including those that its statistics leave out because they equal another one. */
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
  /** Only if the stream keeps its keys: their number, and its limit. */
  readonly keys?: number
  readonly maxKeys?: number
  /** Only with the retention 'latest'. */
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

/** Where the cursor of a group is put. */
export interface GroupStart {
  /** Default `'first'`. Partitions beyond a list of offsets begin at 0. */
  readonly start?: 'first' | 'new' | readonly number[]
  /** With offsets: the identity of the stream that they are from. */
  readonly identity?: string
  /** With offsets: one that the retention has removed stands for the oldest that is left. */
  readonly orLater?: boolean
}

/** The place of a group in its stream. */
export interface GroupStats {
  /** The name of the stream. */
  readonly stream: string
  /** The patterns of the topics that the group takes, sorted. Empty: all. */
  readonly match: readonly string[]
  /** The messages that the group has still to deliver, without those in flight. With `match` it is an upper bound. */
  readonly lag: number
  /** For each partition, the messages that the group has not taken into its queue yet. Undefined if the node is of release 0.3.0. */
  readonly unread?: readonly number[]
  /** About when the oldest of them was stored, in milliseconds since 1970. Undefined if there is none but retries. */
  readonly oldestMs?: number
  /** The messages that were removed or lost before the group took them. With `match` it is an upper bound. */
  readonly missed: number
  /** For each partition, the next offset that the group will take into its queue. */
  readonly offsets: readonly number[]
  /** True while the group takes no more, because all that it holds waits for a key or a retry. */
  readonly isBlocked: boolean
}

/** The settings of a stream, and the sums over its partitions. */
export interface StreamBrief {
  readonly name: string
  readonly retention: RetentionLimits
  /** The arguments with which an AMQP client has created it. */
  readonly amqp?: AmqpDeclaration
  /** The messages that can be read. */
  readonly messages: number
  /** All messages that have got an offset, also the removed ones. */
  readonly appended: number
  readonly delayed: number
}

/** What an adapter needs of a stream for each request. */
export interface StreamOutline {
  readonly name: string
  readonly id: number
  readonly partitions: number
  readonly retention: RetentionLimits
  readonly isCompacted: boolean
  readonly isStore: boolean
  /** The protocol that has created it. Undefined: it has no defaults that could yield. */
  readonly protocol: string | undefined
  /** It is not bound to its own name, and nobody chose that. */
  readonly lacksBinding: boolean
  /** The opaque settings of an adapter. Empty: none. */
  readonly config: string
}

/** The offsets of a partition. Those from `stable` on may belong to open transactions. */
export interface PartitionOffsets {
  readonly first: number
  readonly stable: number
  readonly next: number
  /** If the last offsets have no message, it has been deleted. Otherwise they are the end of a transaction. */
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
  /** Only the messages with this key. With the retention 'latest', also all those whose keys have a `prefix`. */
  readonly key?: string
  readonly prefix?: string
  /** With `key`: the offset of a message with that key, after which the reader stops for now. It is a page's `earlier`. */
  readonly keyEnd?: number
  /** With the retention 'latest': below these offsets, only the messages that were the values of their keys then. */
  readonly snapshotAt?: readonly number[]
  /** How long the node may wait for a message before it answers with none. */
  readonly waitMs: number
}

/** Messages with consecutive offsets. Without any, the reader passes over the offsets before this one. */
export type OffsetRange = readonly [partition: number, offset: number, count: number]

/** The answer to the query `readStream`. */
export interface StreamPage {
  /** The offsets of the cursor, for all partitions that are read and without `OLDEST_OFFSET`. */
  readonly offsets: readonly number[]
  /** The offsets of the messages, in their order. */
  readonly ranges: readonly OffsetRange[]
  /** A deliver frame with the messages. Absent: there are none. */
  readonly messages?: Uint8Array
  /** The next messages of a partition, which no longer exist. Such an answer has no messages. */
  readonly gap?: OffsetRange
  /** The key has too many messages for one answer, which has none. Those up to this offset must be read first. */
  readonly earlier?: number
  /** Only with the retention 'latest': the stream had no further message. A tombstone is a message without bytes. */
  readonly isAtEnd?: boolean
}

/** The answer to the query `storeValue`, unless the key has no value. */
export interface StoredValue {
  readonly offset: number
  readonly wallMs: number
  /** By the wall clock. Absent without a TTL. */
  readonly expiresMs?: number
  readonly message: Uint8Array
}

/** The answer to the query `storeKeys`. `next` is the `offset` of the query for the rest. */
export interface StoreKeys {
  readonly keys: readonly string[]
  readonly next?: number
}

const KEY_WRITE_KINDS = ['set', 'delete', 'update'] as const

/** What an append demands of its key, and does to it. */
export interface KeyWrite {
  /** The offset of the key's last message. Null: it has none. Undefined: any. */
  readonly expected: number | null | undefined
  /** An update is a set that keeps the time at which the key's value expires, if it has a value. */
  readonly kind: (typeof KEY_WRITE_KINDS)[number]
}

/** The highest offset that an append may expect. */
export const EXPECTED_OFFSET_MAX = 2 ** 50

/** Returns the attribute `keyWrite`. Undefined: the message needs none. */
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

/** The destination of the writes to a store, which reach nothing else. */
export function storeDestination(name: string): string {
  return exchangeDestination({ exchange: DEFAULT_EXCHANGE, keys: [name] })
}
