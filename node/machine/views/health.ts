/** Read-only access for finding and solving problems: the groups of all kinds, backlogs, and the use of limits. */
import type { GroupKind, SeekPlan } from '../../../wire/model/management/groups.ts'
import type { NearLimit } from '../../../wire/model/management/problems.ts'
import type { GroupStart } from '../../../wire/model/stream.ts'
import { VALUE_STORE } from '../../../wire/redis/operations.ts'
import type { StreamSegment } from '../base/segment.ts'
import { useOf } from '../commands/deletion/in-use.ts'
import { offsetsOf } from '../commands/groups.ts'
import { keepsDeadLetters } from '../commands/permissions.ts'
import { invalid, precondition } from '../commands/result.ts'
import type { Fields } from '../entry/msgpack-reader.ts'
import { protocolGroups } from '../protocols.ts'
import { type GroupView, type Positions, positionsOfQueue, streamGroupSource } from '../queries/group-view.ts'
import type { QueueView } from '../queries/queue-view.ts'
import { streamInfoOf } from '../queries/streams/streams.ts'
import type { Rejection } from '../state/outcomes.ts'
import { settingOf } from '../state/state.ts'
import { idAt } from '../stream/envelope.ts'
import { View } from './view.ts'

const sources = { sdk: streamGroupSource, ...protocolGroups }

export class HealthView extends View {
  /** Yields the groups of the SDK, Kafka and Redis. Groups may be created or deleted during the iteration. */
  *groups({ hasOffsets = false } = {}): IterableIterator<GroupView> {
    for (const source of Object.values(sources)) yield* source.all(this.state, hasOffsets)
  }

  /**
   * Yields the groups and the registered readers of all streams, or of the stream with the id `only`. Yields undefined
   * for each session or group that it passes over, so that the caller can pause. The state may change meanwhile.
   */
  *streamReaders(only?: number): IterableIterator<{ stream: number; count: number } | undefined> {
    const isWanted = (stream: number) => only === undefined || stream === only
    for (const group of this.groups()) {
      const stream = group.stream.id
      yield isWanted(stream) ? { stream, count: group.summary().members } : undefined
    }
    for (const { streamReaders } of this.state.sessions.values()) {
      yield undefined
      for (const { stream } of streamReaders?.values() ?? []) yield isWanted(stream) ? { stream, count: 1 } : undefined
    }
  }

  /** Says how the queue or stream is in use, as far as the replicated state knows. */
  useOf(name: string): string | undefined {
    const object = this.state.queues.get(name) ?? this.state.streams.get(name)
    return object && useOf(this.state, object, { workUnits: 0 })
  }

  group(kind: GroupKind, streamName: string, name: string): GroupView | undefined {
    return sources[kind].get(this.state, streamName, name)
  }

  /** The progress of a queue's consumers. Empty for a stream group, and for a dead-letter queue without consumers. */
  positionsOf(queue: QueueView): Positions {
    if (this.state.groups.has(queue.id) || queue.ready === 0) return []
    const isForDeadLetters = keepsDeadLetters(this.state, queue.name) || queue.deadLetters >= queue.ready
    return isForDeadLetters && queue.consumers === 0 ? [] : positionsOfQueue(queue)
  }

  /** Checks whether the session `id` may move a Kafka or Redis group to `start`, and plans that seek. */
  planSeek(id: number, group: GroupView, start: GroupStart): SeekPlan | Rejection {
    const [session, stream] = [this.state.sessions.get(id), this.state.streams.get(group.stream.name)!]
    if (session === undefined) return precondition('the session has ended')
    const checked = group.checkSeek?.(session) ?? invalid("a group of the SDK moves with the command 'seekGroup'")
    if ('code' in checked) return checked
    const offsets = offsetsOf({ workUnits: 0 }, stream, start as Fields)
    if ('code' in offsets) return offsets
    const after = stream.partitions.reduce((sum, partition, number) => sum + partition.countFrom(offsets[number]!), 0)
    return { before: group.summary().lag, after, offsets, streamId: stream.id, ...checked }
  }

  /**
   * Returns the Redis stream id of the message at `offset`. If the id has to be read from disk, returns the message's
   * segment instead. Returns 0 for an offset before the start of the stream.
   */
  entryIdAt(stream: string, offset: number): bigint | StreamSegment {
    const partition = this.state.streams.get(stream)!.partitions[0]!
    const { first, next, tail, highestId } = partition
    if (offset >= next - 1) return highestId
    if (offset < first) return 0n
    return partition.segmentAt(offset) ?? idAt(tail.range(tail.numberAt(offset)), offset)
  }

  /** Yields each queue's or store's size limits with their current usage. The state may change between yields. */
  *lengthLimits(): IterableIterator<NearLimit[]> {
    const { state } = this
    for (const queue of state.queues.values()) {
      const { name, group, backlog } = queue
      // Stream groups are left out, since a group at its length limit merely stops reading from its stream.
      if (group !== undefined || queue.length === 0) continue
      yield [
        ...usage('queue', name, 'maxLength', backlog.waiting, settingOf(state, queue, 'maxLength')),
        ...usage('queue', name, 'maxBytes', backlog.waitingBytes, settingOf(state, queue, 'maxBytes')),
      ]
    }
    for (const stream of state.streams.values()) {
      // Skip the store of Redis's values, whose limits are reported with the cluster's limits.
      if (stream.compacted === undefined || stream.name === VALUE_STORE) continue
      const { keys = 0, maxKeys, maxBytes, partitions } = streamInfoOf(stream)
      yield [
        ...usage('stream', stream.name, 'maxKeys', keys, maxKeys),
        ...usage('stream', stream.name, 'maxBytes', partitions[0]!.bytes, maxBytes),
      ]
    }
  }
}

function usage(scope: NearLimit['scope'], subject: string, name: string, used: number, limit?: number): NearLimit[] {
  return limit === undefined ? [] : [{ scope, subject, name, used, limit }]
}
