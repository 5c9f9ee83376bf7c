/** Reads the records of one partition from the node's replica. */
import type { OutgoingDelivery } from '../../../../wire/frames/deliver.ts'
import type { PartitionRead } from '../../../../wire/frames/partition-page.ts'
import type { PartitionOffsets, StreamMetadata } from '../../../../wire/model/stream.ts'
import type { KafkaRecord } from '../../../record-batches/format.ts'
import { Code, KafkaError, type Translation } from '../errors.ts'
import { recordOf } from '../records/message.ts'
import type { RequestContext } from '../request-context.ts'
import { checkVisible } from '../topics/names.ts'

export const READ_COMMITTED = 1

/**
 * Kafka's codes for errors while reading a partition. The fallback, NOT_LEADER_OR_FOLLOWER, makes the client refresh
 * its metadata and retry.
 */
export const readErrors: Translation = {
  Forbidden: Code.topicAuthorizationFailed,
  NotFound: Code.unknownTopicOrPartition,
  OffsetGone: Code.offsetOutOfRange,
  otherwise: Code.notLeaderOrFollower,
}

/** Returns the partition's current offsets. Throws KafkaError if the stream or the permission for it is gone by now. */
export function offsetsOf(context: RequestContext, { name, id }: StreamMetadata, partition: number): PartitionOffsets {
  const found = context.view.partition(name, partition)
  if (found?.streamId === id) return found.offsets
  checkVisible(context, name)
  throw new KafkaError(Code.unknownTopicOrPartition, 'the topic has been deleted')
}

export interface RecordVisitor {
  /** Called with all messages of one read, before their records are visited. */
  page?(messages: readonly OutgoingDelivery[]): void
  /** Called for each record, in offset order. Returns false to stop the read before this record. */
  record(offset: number, record: KafkaRecord): boolean
  /** Like `record`, for a whole stored batch with `count` records. Needed only if the read has `codecs`. */
  batch?(offset: number, count: number, batch: Uint8Array): boolean
}

/**
 * Reads once from the partition, and visits the records. Resolves with the offset at which to continue, and whether the
 * visitor has stopped there.
 */
export async function visitPage(
  { view, warn }: RequestContext,
  read: PartitionRead,
  visitor: RecordVisitor,
): Promise<{ readonly offset: number; readonly isStopped: boolean }> {
  const { messages, ranges, lost } = await view.readPartition(read)
  if (lost !== undefined) {
    const [partition, first, count] = lost
    warn('a Kafka consumer has met lost records', { stream: read.stream, partition, first, count })
    throw new KafkaError(Code.corruptMessage, `the offsets ${first} to ${first + count - 1} are damaged on all nodes`)
  }
  visitor.page?.(messages)
  let [row, offset] = [0, read.offset]
  for (const [, first, count] of ranges) {
    for (offset = first; offset < first + count; ) {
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
