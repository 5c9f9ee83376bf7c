/** The statistics of a stream. */
import type { DefinedStream } from '../../wire/frames/queries.ts'
import type { PolicyStats } from '../../wire/model/policies/policy.ts'
import { messageCount, type PartitionStats, type RetentionLimits, type StreamInfo } from '../../wire/model/stream.ts'

/**
 * How long a stream keeps its messages: forever, until their key gets a newer message (`'latest'`), or within limits of
 * age, size and count.
 */
export type Retention = 'forever' | 'latest' | RetentionLimits

/** The result of `stream.stats`, and a row of `admin.streams`. */
export interface StreamStats {
  /** The name of the stream. */
  readonly stream: string
  /** The retention settings, which apply to each partition. */
  readonly retention: Retention
  /** The policies that apply to the stream, and the limits of `retention` that they set. Undefined if there are none. */
  readonly policies?: PolicyStats
  /** The size up to which a segment file grows. */
  readonly segmentBytes: number
  /** The patterns of the topics that the stream gets, sorted. */
  readonly bindings: readonly string[]
  /** The number of messages that can be read, in all partitions. */
  readonly messages: number
  /**
   * Set if the node could not count the keys of a compacted topic. `messages` then includes the replaced messages and
   * the tombstones that are still stored.
   */
  readonly isUpperBound?: true
  /** The sum of the partitions' `bytes`. */
  readonly bytes: number
  /**
   * The number of keys, if the stream has the option `keys`. A key whose messages were removed still counts, until
   * later appends clean it up.
   */
  readonly keys?: number
  /** The maximum number of keys that the stream may have, if it keeps keys. */
  readonly maxKeys?: number
  /** The maximum number of bytes that the stream may hold. Only with the retention `'latest'`. */
  readonly maxBytes?: number
  /** Only for a compacted topic of Kafka: each partition keeps the last message of each key, within the retention. */
  readonly isCompacted?: true
  /** Only for a stream with `offload`: the size of its segments that are in the bucket, before compression. */
  readonly offloadedBytes?: number
  /** Messages that were published with a delay, and have no offset yet. */
  readonly delayed: number
  /**
   * When the oldest message was stored. If it is in a segment file, this may be the time of that segment's first
   * message. Undefined if the stream is empty.
   */
  readonly oldest: Date | undefined
  /** The offsets and the size of each partition. */
  readonly partitions: readonly PartitionStats[]
}

export function retentionOf({ retention, maxBytes }: Pick<DefinedStream, 'retention' | 'maxBytes'>): Retention {
  if (maxBytes !== undefined || retention === 'latest') return 'latest'
  return Object.keys(retention).length === 0 ? 'forever' : retention
}

export function streamStatsOf(info: StreamInfo): StreamStats {
  const { stream, segmentBytes, bindings, partitions, delayed, oldestMs, keys = 0, maxKeys, maxBytes } = info
  return {
    stream,
    retention: retentionOf(info),
    ...(info.policies && { policies: info.policies }),
    segmentBytes,
    bindings,
    messages: messageCount(partitions),
    ...(info.uncounted && { isUpperBound: true }),
    bytes: partitions.reduce((sum, { bytes }) => sum + bytes, 0),
    ...(maxKeys !== undefined && { keys, maxKeys }),
    ...(maxBytes !== undefined && { maxBytes }),
    ...(info.isCompacted && { isCompacted: true }),
    ...(info.offloadedBytes !== undefined && { offloadedBytes: info.offloadedBytes }),
    delayed,
    oldest: oldestMs === undefined ? undefined : new Date(oldestMs),
    partitions,
  }
}
