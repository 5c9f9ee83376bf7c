/**
 * The condition `strict` of `deleteQueue` and `deleteStream`: the deletion loses no message and interrupts no client.
 * Dry runs also check it on a node's live state, so nothing here may change the state or count work.
 */
import { unreadBy } from '../../queries/groups.ts'
import type { Rejection } from '../../state/outcomes.ts'
import type { Queue, State, Stream } from '../../state/state.ts'
import type { Partition } from '../../stream/partition.ts'
import { precondition } from '../result.ts'

/** Messages in any state count, and so do waiting receives and the consumers of disconnected clients. */
export function strictQueueRejection(state: State, { name, length, group, consumers }: Queue): Rejection | undefined {
  const unread = group === undefined ? 0 : unreadBy(state, group)
  if (length + unread > 0) return precondition(`the queue '${name}' has messages`)
  return consumers.size > 0 ? precondition(`the queue '${name}' has consumers`) : undefined
}

/** Leaves the SDK's groups to the caller, since a dry run may have deleted them from its copy of the state. */
export function strictStreamRejection(state: State, stream: Stream): Rejection | undefined {
  const has = (what: string) => precondition(`the stream '${stream.name}' has ${what}`)
  if (hasPending(state, stream) || stream.partitions.some((each) => hasRecords(state, each))) return has('messages')
  if (stream.redisGroups.size > 0 || state.protocols.hasKafkaOffsets(stream)) return has('consumer groups')
  for (const { streamReaders } of state.sessions.values()) {
    for (const reader of streamReaders?.values() ?? []) if (reader.stream === stream.id) return has('readers')
  }
  return undefined
}

/** Whether messages are about to be appended: delayed ones, dead letters, or those of an open Kafka transaction. */
export function hasPending(state: State, { id, delayed, partitions }: Stream): boolean {
  return (
    delayed > 0 ||
    state.streamDeadLetters.of(id) !== undefined ||
    partitions.some(({ compacted }) => compacted?.oldestPending !== undefined)
  )
}

/**
 * Whether the partition has a message that can be read, or one of an open Kafka transaction. Before machine version 6,
 * transaction markers and aborted messages count too.
 */
export function hasRecords({ rules }: State, partition: Partition): boolean {
  const { compacted, first, stable, next, deleted } = partition
  if (compacted !== undefined) return compacted.values > 0
  if (rules.countsConfirmedMessages) return stable < next || partition.readableLength > 0
  return next - first > (deleted?.count ?? 0)
}
