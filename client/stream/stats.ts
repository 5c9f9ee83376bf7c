/** The statistics of a stream. */
import { messageCount, type PartitionStats, type RetentionLimits, type StreamInfo } from '../../wire/model/stream.ts'

/** How long a stream keeps its messages: without a limit, or with at least one. */
export type Retention = 'forever' | RetentionLimits

/** The result of `stream.stats`, and a row of `admin.streams`. */
export interface StreamStats {
  /** The name of the stream. */
  readonly stream: string
  /** The retention of each partition. */
  readonly retention: Retention
  /** The size up to which a segment file grows. */
  readonly segmentBytes: number
  /** The patterns of the topics that the stream gets, sorted. */
  readonly bindings: readonly string[]
  /** The number of messages that can be read, in all partitions. */
  readonly messages: number
  /** The sum of the partitions' `bytes`. */
  readonly bytes: number
  /** Messages that were published with a delay, and have no offset yet. */
  readonly delayed: number
  /** When the oldest message was stored, or the first one of its segment. Undefined if the stream is empty. */
  readonly oldest: Date | undefined
  /** The offsets and the size of each partition. */
  readonly partitions: readonly PartitionStats[]
}

export function streamStatsOf(info: StreamInfo): StreamStats {
  const { stream, retention, segmentBytes, bindings, partitions, delayed, oldestMs } = info
  return {
    stream,
    retention: Object.keys(retention).length === 0 ? 'forever' : retention,
    segmentBytes,
    bindings,
    messages: messageCount(partitions),
    bytes: partitions.reduce((sum, { bytes }) => sum + bytes, 0),
    delayed,
    oldest: oldestMs === undefined ? undefined : new Date(oldestMs),
    partitions,
  }
}
