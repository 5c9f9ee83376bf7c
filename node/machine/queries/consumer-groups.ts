/** The lag of Kafka groups and of Redis groups. */

import type { ConsumerGroupStats } from '../../../wire/model/consumer-group.ts'
import type { KafkaGroup } from '../kafka/state/groups.ts'
import type { RedisGroup } from '../redis/state/group.ts'
import type { State, Stream } from '../state/state.ts'
import { missedAt } from '../stream/group-progress.ts'

/**
 * Yields the rows of each group whose name comes after `after`, in the order of names. A group has a row for each of
 * its streams, or just for the stream `only`. Entries may be applied between two groups.
 */
export function* consumerGroupStats(state: State, after = '', only?: string): Generator<ConsumerGroupStats[]> {
  const { byName } = state.consumerGroups
  const readStreams = new Map<string, string[]>()
  for (const { name: stream, redisGroups } of state.streams.values()) {
    for (const name of redisGroups.keys()) {
      if (readStreams.has(name)) readStreams.get(name)!.push(stream)
      else readStreams.set(name, [stream])
    }
  }
  for (const name of [...new Set([...byName.keys(), ...readStreams.keys()])].filter((each) => each > after).sort()) {
    const group = byName.get(name)
    const read = readStreams.get(name)?.filter((each) => state.streams.get(each)?.redisGroups.has(name)) ?? []
    const streams = [...new Set([...(group?.offsets.keys() ?? []), ...read])]
      .filter((each) => each === (only ?? each))
      .sort()
    yield streams.map((each) => {
      const stream = state.streams.get(each)!
      const reader = stream.redisGroups.get(name)
      if (!group?.offsets.has(each)) return readerStatsOf(reader!, stream)
      return reader === undefined
        ? statsOf(group, stream)
        : merged(statsOf(group, stream), readerStatsOf(reader, stream))
    })
  }
}

/**
 * Merges the statistics of a Kafka group and a Redis group that have the same name and stream into one row. The row has
 * the position of the group that is further behind.
 */
function merged(a: ConsumerGroupStats, b: ConsumerGroupStats): ConsumerGroupStats {
  const sum = (field: 'missed' | 'read' | 'unsettled') => (a[field] ?? 0) + (b[field] ?? 0)
  return { ...(b.lag > a.lag ? b : a), missed: sum('missed'), read: sum('read'), unsettled: sum('unsettled') }
}

function readerStatsOf({ name, offset, consumers, pending, progress }: RedisGroup, stream: Stream): ConsumerGroupStats {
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

function statsOf(group: KafkaGroup, stream: Stream): ConsumerGroupStats {
  const offsets = Array.from(group.offsets.get(stream.name)!, ([partition, { offset }]) => ({ partition, offset }))
  offsets.sort((a, b) => a.partition - b.partition)
  const unread = offsets.map(({ partition, offset }) =>
    offset < 0 ? 0 : stream.partitions[partition]!.countFrom(offset),
  )
  let oldestMs = Number.POSITIVE_INFINITY
  let [missed, read] = [0, 0]
  for (const [partition, { offset, progress }] of group.offsets.get(stream.name)!) {
    missed += missedAt(stream.partitions[partition]!, progress, offset)
    read += progress.read
    if (offset >= 0) oldestMs = Math.min(oldestMs, stream.partitions[partition]!.oldestMsFrom(offset))
  }
  return {
    group: group.name,
    stream: stream.name,
    state: group.state,
    members: group.members.size,
    lag: unread.reduce((sum, count) => sum + count, 0),
    unread,
    missed,
    read,
    ...(Number.isFinite(oldestMs) && { oldestMs }),
    offsets,
  }
}
