/** The lag of Kafka groups. */
import type { ConsumerGroupStats } from '../../../wire/model/consumer-group.ts'
import type { State, Stream } from '../state/state.ts'
import { type GroupLags, missedAt } from '../stream/group-progress.ts'
import { peekClassicTopics } from './rules/classic-metadata.ts'
import type { KafkaGroup } from './state/groups.ts'
import { kafkaOf } from './state/kafka.ts'

export function kafkaLags(state: State): GroupLags {
  const { byName } = kafkaOf(state).consumerGroups
  return {
    groups: byName.keys(),
    streamsOf: (name) => (byName.has(name) ? streamsOf(state, byName.get(name)!) : []),
    statsOf(name, streamName) {
      const [group, stream] = [byName.get(name), state.streams.get(streamName)]
      return group && stream && statsOf(group, stream)
    },
  }
}

/**
 * The streams in which the group has offsets, or to which it subscribes. The members of a classic group nearly always
 * have the same subscription, so only the first one is decoded.
 */
export function streamsOf(state: State, { offsets, assignment, members, protocolType }: KafkaGroup): Set<string> {
  const [member] = protocolType === 'consumer' ? members.values() : []
  const subscribed = assignment?.streams.keys() ?? peekClassicTopics(state, member?.protocols[0]?.metadata ?? '')
  return new Set([...offsets.keys(), ...subscribed])
}

export function statsOf(group: KafkaGroup, stream: Stream): ConsumerGroupStats {
  const committed = group.offsets.get(stream.name)
  const offsets: { partition: number; offset: number }[] = []
  let oldestMs = Number.POSITIVE_INFINITY
  let [missed, read] = [0, 0]
  for (const [partition, { offset, progress }] of committed ?? []) {
    offsets.push({ partition, offset })
    missed += missedAt(stream.partitions[partition]!, progress, offset)
    read += progress.read
    if (offset >= 0) oldestMs = Math.min(oldestMs, stream.partitions[partition]!.oldestMsFrom(offset))
  }
  if (offsets.length > 1) offsets.sort((a, b) => a.partition - b.partition)
  const unread = offsets.map(({ partition, offset }) =>
    offset < 0 ? 0 : stream.partitions[partition]!.countFrom(offset),
  )
  let uncommitted = 0
  for (const [number, partition] of stream.partitions.entries())
    if ((committed?.get(number)?.offset ?? -1) < 0) uncommitted += partition.countFrom(partition.first)
  return {
    group: group.name,
    stream: stream.name,
    state: group.state === 'assigning' ? 'joining' : group.state === 'reconciling' ? 'syncing' : group.state,
    members: group.members.size,
    lag: unread.reduce((sum, count) => sum + count, 0),
    ...(uncommitted > 0 && { uncommitted }),
    unread,
    missed,
    read,
    ...(Number.isFinite(oldestMs) && { oldestMs }),
    offsets,
  }
}
