/** The rows of a store or a compacted partition. */
import type { Value } from '../../keyspace/values/value.ts'
import type { OffsetRow } from './offset-list.ts'

export interface CompactedMessage {
  readonly offset: number
  readonly key: string
  /**
   * The log index and position of the message. The index is 0 for a tombstone without a message in the log, which is
   * any tombstone that did not come in a Kafka batch. It is also 0 for a resident value.
   */
  readonly index: number
  readonly position: number
  /** The size of the message and its key. 0 for a tombstone that is not in the log. */
  readonly bytes: number
  readonly isTombstone: boolean
  readonly timeMs: number
  readonly wallMs: number
  /** An upper bound of the timestamp that the producer gave the message. */
  readonly timestampMs: number
  /** When the message expires, in machine time. Infinity if it has no TTL. */
  readonly expiresMs: number
  /** The user toward whose quotas the value counts while it is current. Most rows lack the field, to save memory. */
  quotaOwner?: string | undefined
  /** The user who wrote a Redis key, with or without quotas. */
  writer?: string | undefined
  /** The in-memory value of a Redis key. Cleared when the row is dropped, as the row stays referenced for a while. */
  value?: Value | undefined
}

/**
 * A message of a compacted partition, with the bookkeeping for its replacement and expiry. The added fields can be
 * derived from the other rows, so checkpoints omit them.
 */
export interface CompactedRow extends CompactedMessage, OffsetRow {
  /** The offset and the machine time of the next message with the same key. Infinity while there is none. */
  replacedBy: number
  replacedMs: number
  /** The row's position in the heap of expiring values, or in the heap of tombstones. */
  slot: number
}
