/** Computes how far each Redis consumer group lags behind its stream. */
import type { ConsumerGroupStats } from '../../../wire/model/consumer-group.ts'
import type { State, Stream } from '../state/state.ts'
import { type GroupLags, missedAt } from '../stream/group-progress.ts'
import type { RedisGroup } from './state/group.ts'
import { groupsOf } from './state/redis.ts'

export function redisLags({ streams }: State): GroupLags {
  const byGroup = new Map<string, string[]>()
  for (const { name: stream, redisGroups } of streams.values()) {
    for (const group of redisGroups.keys()) {
      if (byGroup.has(group)) byGroup.get(group)!.push(stream)
      else byGroup.set(group, [stream])
    }
  }
  return {
    groups: byGroup.keys(),
    streamsOf: (group) => byGroup.get(group) ?? [],
    statsOf(name, streamName) {
      const stream = streams.get(streamName)
      const group = stream && groupsOf(stream).get(name)
      return group && statsOf(group, stream)
    },
  }
}

export function statsOf(
  { name, offset, consumers, pending, progress }: RedisGroup,
  stream: Stream,
): ConsumerGroupStats {
  const partition = stream.partitions[0]!
  const from = Math.max(partition.first, offset ?? partition.next)
  const lag = partition.countFrom(from)
  return {
    group: name,
    stream: stream.name,
    state: consumers.size > 0 ? 'stable' : 'empty',
    members: consumers.size,
    lag,
    unread: [lag],
    missed: missedAt(partition, progress, offset),
    read: progress.read,
    unsettled: pending.size,
    ...(lag > 0 && { oldestMs: partition.oldestMsFrom(from) }),
    offsets: [{ partition: 0, offset: from }],
  }
}
