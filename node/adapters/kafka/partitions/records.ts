/** Reads the records of one partition from the node's replica. */
import { releaseBuffer } from '../../../../wire/collections/buffer-pool.ts'
import type { OutgoingDelivery } from '../../../../wire/frames/deliver.ts'
import type { PartitionPage, PartitionRead, PendingRead } from '../../../../wire/frames/partition-page.ts'
import type { PartitionOffsets, StreamMetadata } from '../../../../wire/model/stream.ts'
import type { KafkaRecord } from '../../../record-batches/format.ts'
import { Code, KafkaError, type Translation } from '../errors.ts'
import { recordOf } from '../records/message.ts'
import { refusal } from '../reporting.ts'
import type { RequestContext } from '../request-context.ts'

export const READ_COMMITTED = 1

/** The fallback, NOT_LEADER_OR_FOLLOWER, makes the client refresh its metadata and retry. */
export const readErrors: Translation = {
  Forbidden: Code.topicAuthorizationFailed,
  NotFound: Code.unknownTopicOrPartition,
  OffsetGone: Code.offsetOutOfRange,
  PayloadTooLarge: Code.messageTooLarge,
  otherwise: Code.notLeaderOrFollower,
}

/** Throws KafkaError if the stream or the permission for it is gone by now. */
export function offsetsOf(context: RequestContext, { name, id }: StreamMetadata, partition: number): PartitionOffsets {
  const found = context.view.readablePartition(name, partition)
  if (found?.streamId === id) return found.offsets
  if (!context.may('read stream', name)) throw refusal(context, Code.topicAuthorizationFailed, 'read', name)
  throw new KafkaError(Code.unknownTopicOrPartition, 'the topic has been deleted')
}

/** A visitor must copy the bytes that it keeps, since their buffer is reused after the visit. */
export interface RecordVisitor {
  /** Called with all messages of one read, before their records are visited. */
  page?(messages: readonly OutgoingDelivery[]): void
  /** Called for each record, in offset order. Returns false to stop the read before this record. */
  record(offset: number, record: KafkaRecord): boolean
  /**
   * Called instead of `record` for a whole stored batch with `count` records. Needed only if the read sets `codecs`.
   */
  batch?(offset: number, count: number, batch: Uint8Array): boolean
}

/** The offset at which to continue, and whether the visitor has stopped there. */
interface Visited {
  readonly offset: number
  readonly isStopped: boolean
  /** Set if the next records are still being downloaded from the bucket. */
  readonly pending?: PendingRead
}

export async function visitPage(
  { view, warn }: RequestContext,
  read: PartitionRead,
  visitor: RecordVisitor,
): Promise<Visited> {
  const page = await view.readPartition(read)
  if (page.pending !== undefined) return { offset: read.offset, isStopped: false, pending: page.pending }
  if (page.lost !== undefined) {
    const [partition, first, count] = page.lost
    warn('a Kafka consumer has reached records that are lost', { stream: read.stream, partition, first, count })
    if (page.isLossAccepted) return { offset: first + count, isStopped: false }
    throw new KafkaError(Code.corruptMessage, `the offsets ${first} to ${first + count - 1} are damaged on all nodes`)
  }
  const visited = visit(page, read.offset, visitor)
  if (page.buffer !== undefined) releaseBuffer(page.buffer)
  return visited
}

function visit({ messages, ranges }: PartitionPage, from: number, visitor: RecordVisitor): Visited {
  visitor.page?.(messages)
  let [row, offset] = [0, from]
  for (const [, first, count] of ranges) {
    for (offset = first; offset < first + count;) {
      const stored = messages[row++]!
      const { records, message } = stored
      const isTaken =
        records === undefined ? visitor.record(offset, recordOf(stored)) : visitor.batch!(offset, records, message)
      if (!isTaken) return { offset, isStopped: true }
      offset += records ?? 1
    }
  }
  return { offset, isStopped: false }
}
