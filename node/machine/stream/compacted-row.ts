/** The rows of a store or a compacted partition. */
import type { Value } from '../../redis-keyspace/values/value.ts'
import type { OffsetRow } from './offset-list.ts'

export interface CompactedMessage {
  readonly offset: number
  readonly key: string
  /**
   * The log index and position of the message. The index is 0 if the row has no message in the log. That applies to
   * in-memory Redis values, and to all tombstones except those from Kafka batches.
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
  /** When the value expires, or infinity. `Downtime.expiryOf` converts it to machine time. */
  readonly expiresMs: number
  /** The user toward whose quotas the value counts while it is current. Most rows lack the field, to save memory. */
  quotaOwner?: string | undefined
  /** The user who wrote this Redis key. Unlike `quotaOwner`, the field is also set for a user without quotas. */
  writer?: string | undefined
  /** The value of an in-memory Redis key. Unset when the key is overwritten or deleted, to free the memory at once. */
  value?: Value | undefined
  /** The offset of the last write that WATCH notices, if only the groups of this Redis stream have changed since. */
  version?: number | undefined
}

/** The fields that this type adds to the message are derived, and are recomputed when a checkpoint is restored. */
export interface CompactedRow extends CompactedMessage, OffsetRow {
  /** The offset and the machine time of the next message with the same key. Infinity while there is none. */
  replacedBy: number
  replacedMs: number
  /** The message's array index in the heap of expiring values or in that of tombstones, or -1. */
  slot: number
}
