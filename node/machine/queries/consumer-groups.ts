/** The lag of consumer groups, and of the reader groups of the keyspace. */

import type { ConsumerGroupStats } from '../../../wire/model/consumer-group.ts'
import type { PartitionStats } from '../../../wire/model/stream.ts'
import type { ConsumerGroup } from '../coordinator/consumer-group.ts'
import type { State, Stream } from '../state/state.ts'
import type { ReaderGroup } from '../stream/reader-group.ts'
import { partitionStatsOf } from './streams.ts'

/** Yields the rows of each group whose name comes after `after`, in the order of names. `only` names one stream. */
export function* consumerGroupStats(state: State, after: string, only?: string): Generator<ConsumerGroupStats[]> {
  const { byName } = state.consumerGroups
  const bounds = new Map<Stream, PartitionStats[]>()
  const streamsOf = new Map(Array.from(byName, ([name, { offsets }]) => [name, new Set(offsets.keys())]))
  for (const { name: stream, readerGroups } of state.streams.values()) {
    for (const name of readerGroups.keys()) streamsOf.set(name, (streamsOf.get(name) ?? new Set<string>()).add(stream))
  }
  for (const name of [...streamsOf.keys()].filter((each) => each > after).sort()) {
    const group = byName.get(name)
    const streams = [...streamsOf.get(name)!].filter((each) => each === (only ?? each)).sort()
    yield streams.map((each) => {
      const stream = state.streams.get(each)!
      if (!group?.offsets.has(each)) return readerStatsOf(stream.readerGroups.get(name)!, stream)
      if (!bounds.has(stream)) bounds.set(stream, partitionStatsOf(stream))
      return statsOf(group, stream, bounds.get(stream)!)
    })
  }
}

function readerStatsOf({ name, offset, consumers }: ReaderGroup, stream: Stream): ConsumerGroupStats {
  const partition = stream.partitions[0]!
  const from = Math.max(partition.first, offset ?? partition.next)
  return {
    group: name,
    stream: stream.name,
    state: consumers.size > 0 ? 'stable' : 'empty',
    members: consumers.size,
    lag: partition.next - from,
    ...(from < partition.next && { oldestMs: partition.wallMsAt(from) }),
    offsets: [{ partition: 0, offset: from }],
  }
}

function statsOf(group: ConsumerGroup, stream: Stream, bounds: readonly PartitionStats[]): ConsumerGroupStats {
  const offsets = Array.from(group.offsets.get(stream.name)!, ([partition, { offset }]) => ({ partition, offset }))
  let lag = 0
  let oldestMs = Number.POSITIVE_INFINITY
  for (const { partition: number, offset } of offsets) {
    const { first, next } = bounds[number]!
    const from = Math.max(first, offset)
    if (offset < 0 || from >= next) continue
    lag += next - from
    const partition = stream.partitions[number]!
    // With the retention 'latest', the partition only counts the offsets.
    if (from >= partition.first) oldestMs = Math.min(oldestMs, partition.wallMsAt(from))
  }
  return {
    group: group.name,
    stream: stream.name,
    state: group.state,
    members: group.members.size,
    lag,
    ...(Number.isFinite(oldestMs) && { oldestMs }),
    offsets: offsets.sort((a, b) => a.partition - b.partition),
  }
}
