/**
 * Encodes a member's assigned partitions, in a group of the type `consumer` (KIP-848). Such a group may have members of
 * both the classic and the new group protocol, and each protocol has its own format.
 */
import {
  type GroupAssignmentView,
  type PartitionId,
  splitPartitionId,
} from '../../../../wire/model/kafka/group-assignment.ts'
import { decodeName } from '../../../../wire/model/name-escape.ts'
import { ByteWriter } from '../../../record-batches/bytes.ts'
import { StructureWriter } from '../codec/structures.ts'
import type { Field } from '../codec/types.ts'
import type { RequestContext } from '../request-context.ts'
import { topicIdOf } from '../topics/names.ts'

/** Version 0 of a classic consumer's assignment, which all clients can read. */
const CLASSIC_ASSIGNMENT: readonly Field[] = [
  { name: 'version', type: 'int16' },
  {
    name: 'topics',
    isArray: true,
    type: [
      { name: 'topic', type: 'string' },
      { name: 'partitions', isArray: true, type: 'int32' },
    ],
  },
  { name: 'userData', type: 'bytes' },
]

export function partitionsByStream(ids: Iterable<PartitionId>): Map<number, number[]> {
  const byStream = new Map<number, number[]>()
  for (const id of ids) {
    const { streamId, partition } = splitPartitionId(id)
    byStream.getOrInsert(streamId, []).push(partition)
  }
  for (const partitions of byStream.values()) partitions.sort((a, b) => a - b)
  return byStream
}

/** The names of a group's streams by their ids, so that a heartbeat need not visit the streams of other members. */
const streamNames = new WeakMap<GroupAssignmentView['streams'], ReadonlyMap<number, string>>()

/** Omits the streams that no member subscribes to any more. */
function assignedStreams(
  { streams }: GroupAssignmentView,
  ids: Iterable<PartitionId>,
): { id: number; name: string; partitions: number[] }[] {
  const names = streamNames.getOrInsertComputed(
    streams,
    () => new Map(Array.from(streams, ([name, { id }]) => [id, name])),
  )
  return [...partitionsByStream(ids)].flatMap(([id, partitions]) =>
    names.has(id) ? { id, name: names.get(id)!, partitions } : [],
  )
}

/** Omits the topics that have been deleted, that the user may no longer see, or that no member subscribes to. */
export function assignedTopics(
  context: RequestContext,
  assignment: GroupAssignmentView,
  ids: Iterable<PartitionId>,
): { topicId: string; partitions: number[] }[] {
  return assignedStreams(assignment, ids).flatMap(({ id, name, partitions }) => {
    const stream = context.view.streamMetadata(name)
    return stream?.id === id ? { topicId: topicIdOf(context, stream), partitions } : []
  })
}

export function classicAssignmentOf(assignment: GroupAssignmentView, ids: Iterable<PartitionId>): Buffer {
  const topics = assignedStreams(assignment, ids).map(({ name, partitions }) => ({
    topic: decodeName(name),
    partitions,
  }))
  const out = new ByteWriter()
  new StructureWriter(out, { version: 0, isFlexible: false }).write(CLASSIC_ASSIGNMENT, { topics })
  return out.written
}
