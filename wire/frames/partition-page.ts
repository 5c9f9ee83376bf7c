/** The requests and results with which a protocol adapter reads a stream on its own node. */

import type { OffsetRange, StreamPage } from '../model/stream.ts'
import type { OutgoingDelivery } from './deliver.ts'

/**
 * A request to read a partition from `offset` up to `end`. `offset` must be below `end`, and the partition must have
 * reached `end`.
 */
export interface PartitionRead {
  readonly stream: string
  readonly streamId: number
  readonly partition: number
  readonly offset: number
  readonly end: number
  /** The target size of the result. The actual size may be smaller, or up to 64 KiB or one message larger. */
  readonly bytesMax: number
  readonly withAborted: boolean
  /**
   * If set, stored Kafka batches with one of these compression codecs are returned without being decoded. The node
   * still decodes a batch if the read covers only some of its records.
   */
  readonly codecs?: readonly number[] | undefined
  /**
   * If set, the read does not wait for a download from the bucket, and its result has `pending` instead. With `ifRoom`,
   * the download begins only if the node's cache has room for it.
   */
  readonly download?: 'now' | 'ifRoom' | undefined
}

export interface PartitionMessage extends OutgoingDelivery {
  /** Set if `message` is a whole stored batch: the number of its records, each of which has an offset. */
  readonly records?: number
}

/**
 * A read that is waiting for the bucket. The function registers `retry`, which is called once when it is time to read
 * again.
 */
export type PendingRead = (retry: () => void) => void

export interface PartitionPage {
  /** The messages that were read. If the cluster itself has deleted a key, the tombstone is an empty message. */
  readonly messages: readonly PartitionMessage[]
  /** The offsets of the messages, which may have gaps. The next read begins after the last of these ranges. */
  readonly ranges: readonly OffsetRange[]
  /** The next offsets to read, if their messages are damaged on all members. The result has no messages then. */
  readonly lost?: OffsetRange
  /** Whether an operator has accepted the loss of the range `lost`. Protocols that cannot report a gap then skip it. */
  readonly isLossAccepted?: boolean
  /** Set if the bucket has not supplied the next messages yet. */
  readonly pending?: PendingRead
  /** The messages may be views of this buffer. Once they are no longer needed, it may be passed to `releaseBuffer`. */
  readonly buffer?: Uint8Array | undefined
}

/** The result of a read with a cursor over all partitions, before its messages are encoded. */
export interface CursorPage
  extends Omit<StreamPage, 'messages'>,
    Pick<PartitionPage, 'messages' | 'buffer' | 'isLossAccepted'> {}
