/** The lag of Kafka groups. */
import type { ConsumerGroupStats } from '../../../wire/model/consumer-group.ts'
import type { State, Stream } from '../state/state.ts'
import { type GroupLags, missedAt } from '../stream/group-progress.ts'
import type { KafkaGroup } from './state/groups.ts'
import { kafkaOf } from './state/kafka.ts'

export function kafkaLags(state: State): GroupLags {
  const { byName } = kafkaOf(state).consumerGroups
  return {
    groups: byName.keys(),
    streamsOf: (group) => byName.get(group)?.offsets.keys() ?? [],
    statsOf(name, stream) {
      const group = byName.get(name)
      return group?.offsets.has(stream) ? statsOf(group, state.streams.get(stream)!) : undefined
    },
  }
}

export function statsOf(group: KafkaGroup, stream: Stream): ConsumerGroupStats {
  const committed = group.offsets.get(stream.name) ?? []
  const offsets: { partition: number; offset: number }[] = []
  let oldestMs = Number.POSITIVE_INFINITY
  let [missed, read] = [0, 0]
  for (const [partition, { offset, progress }] of committed) {
    offsets.push({ partition, offset })
    missed += missedAt(stream.partitions[partition]!, progress, offset)
    read += progress.read
    if (offset >= 0) oldestMs = Math.min(oldestMs, stream.partitions[partition]!.oldestMsFrom(offset))
  }
  if (offsets.length > 1) offsets.sort((a, b) => a.partition - b.partition)
  const unread = offsets.map(({ partition, offset }) =>
    offset < 0 ? 0 : stream.partitions[partition]!.countFrom(offset),
  )
  return {
    group: group.name,
    stream: stream.name,
    state: group.state === 'assigning' ? 'joining' : group.state === 'reconciling' ? 'syncing' : group.state,
    members: group.members.size,
    lag: unread.reduce((sum, count) => sum + count, 0),
    unread,
    missed,
    read,
    ...(Number.isFinite(oldestMs) && { oldestMs }),
    offsets,
  }
}
