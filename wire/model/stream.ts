/** Streams: their retention, and what the queries about them answer. The error texts are part of the replicated state. */
import type { AmqpDeclaration } from './queue-settings.ts'

/** The machine version that introduced streams. */
export const STREAMS_VERSION = 5

/** The limits of each partition of a stream. The oldest messages are removed as soon as one of the limits allows it. */
export interface RetentionLimits {
  /** Messages are kept for this many milliseconds. Time in which the whole cluster is down does not count. */
  readonly ageMs?: number | undefined
  /** The newest messages with this many bytes are kept, and up to 64 KiB or one message more. */
  readonly bytes?: number | undefined
  /** Exactly this many of the newest messages are kept. */
  readonly count?: number | undefined
}

const RETENTION_LIMITS: readonly (keyof RetentionLimits)[] = ['ageMs', 'bytes', 'count']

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

/** The messages that one partition of a stream holds. */
export interface PartitionStats {
  /** The offset of the oldest message. It equals `next` if the partition is empty. */
  readonly first: number
  /** The offset that the next message gets. */
  readonly next: number
  /** The size of the stored messages. It may include up to 64 KiB of messages below `first`. */
  readonly bytes: number
}

/** The answer to the query `stream`, and a row of `streams`. */
export interface StreamInfo {
  readonly stream: string
  /** Differs between streams that had the same name, and changes when a backup is restored. */
  readonly identity: string
  readonly retention: RetentionLimits
  readonly bindings: readonly string[]
  readonly partitions: readonly PartitionStats[]
  /** Messages that were published with a delay, and have no offset yet. */
  readonly delayed: number
  /** When the oldest message was stored. Absent: the stream is empty. */
  readonly oldestMs?: number
  /** Only if the query has `timeMs`: for each partition, the first offset that was stored at that time or later. */
  readonly offsetsAtTime?: readonly number[]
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

/** In a `StreamCursor`, the oldest offset that the partition has at the time of the read. */
export const OLDEST_OFFSET = -1

/** What a reader asks for. */
export interface StreamCursor {
  readonly identity: string
  /** The next offset of each partition. Without `ends`, further partitions are read from offset 0. */
  readonly offsets: readonly number[]
  /** For each partition, the offset before which the reader stops. */
  readonly ends?: readonly number[]
  /** How long the node may wait for a message before it answers with none. */
  readonly waitMs: number
}

/** Messages with consecutive offsets. */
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
}
