/** The groups of streams in memory: finding them, their limits and quotas, and their move from disk (ADR 73). */

import { limits } from '../../../../wire/limits.ts'
import { latin1Of } from '../../../redis-keyspace/base/bytes.ts'
import { ELEMENT_UNITS, type Meter } from '../../../redis-keyspace/base/meter.ts'
import { bytesOfName, nameOfKey } from '../../../redis-keyspace/base/names.ts'
import { ascending } from '../../../redis-keyspace/values/ranked-tree.ts'
import { StreamValue } from '../../../redis-keyspace/values/stream.ts'
import { type GroupCounts, groupHeapBytes, StreamGroup } from '../../../redis-keyspace/values/stream-group.ts'
import { GroupUsage } from '../../../redis-keyspace/values/stream-groups.ts'
import { groupsIn } from '../../../redis-keyspace/values/value.ts'
import { excess, limitRejection } from '../../commands/result.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { quotaRejection } from '../../state/quotas.ts'
import { keyDirectoryOf, type State, type Stream } from '../../state/state.ts'
import { missedAt } from '../../stream/group-progress.ts'
import { lengthFrom } from '../commands/keys.ts'
import { valueAt } from '../rules/key-names.ts'
import { groupCountsOf, groupsOf } from '../state/redis.ts'

const QUOTAS = [
  ['groups', 'redisGroups'],
  ['consumers', 'redisConsumers'],
  ['pending', 'redisPendingEntries'],
] as const

export interface ResidentGroup {
  readonly stream: StreamValue
  readonly group: StreamGroup
  /** The Unix time of the key's last change. */
  readonly writtenMs: number
}

/** Converts the cluster's name of a group or consumer to the name that a stream in memory stores. */
function decode(label: string): string {
  return latin1Of(bytesOfName(label))
}

export function residentGroupAt(state: State, name: string, label: string): ResidentGroup | undefined {
  const row = valueAt(state, name)
  const stream = row?.value
  if (!(stream instanceof StreamValue)) return undefined
  const group = stream.groups.get(decode(label))
  return group && { stream, group, writtenMs: row!.wallMs }
}

/** Yields the names of each group and of its stream. The state may change meanwhile. */
export function* residentGroupNames(state: State): Iterable<[stream: string, group: string]> {
  for (const name of [...(keyDirectoryOf(state)?.streamsWithGroups ?? [])])
    for (const group of groupsIn(valueAt(state, name)?.value).all()) yield [name, nameOfKey(group.name, 0)]
}

export function groupGrowthRejection(state: State, { total, byCreator }: GroupUsage): Rejection | undefined {
  const { groups, consumers, pending } = groupCountsOf(state)
  let rejection =
    limitRejection(state, 'redisGroups', groups, total.groups, 'Redis groups') ??
    excess(
      consumers,
      total.consumers,
      limits.readerConsumersMax,
      'consumers in Redis groups; delete those that have ended',
    ) ??
    limitRejection(state, 'redisPendingEntries', pending, total.pending, 'pending entries; acknowledge them')
  // The order of the map depends on the history of the groups, which a checkpoint does not keep.
  for (const [creator, growth] of [...byCreator].sort(([a], [b]) => ascending(a, b))) {
    for (const [count, quota] of QUOTAS)
      if (growth[count] > 0) rejection ??= quotaRejection(state, creator, quota, growth[count])
  }
  return rejection
}

function countsOf(stream: Stream): GroupCounts {
  const usage = new GroupUsage()
  for (const { consumers, pending } of groupsOf(stream).values())
    usage.count('', { groups: 1, consumers: consumers.size, pending: pending.size }, 1)
  return usage.total
}

/** Returns why the Redis groups of a stream on disk cannot move into memory. */
export function groupMoveProblem(stream: Stream): string | undefined {
  const { pending } = countsOf(stream)
  if (pending <= limits.convertedPendingMax) return undefined
  return `its groups have ${pending} pending entries, and only ${limits.convertedPendingMax} can move; acknowledge some first`
}

/** Estimates the memory that the groups of a stream on disk need after their move. */
export function movedGroupBytes(stream: Stream): number {
  return groupHeapBytes(countsOf(stream))
}

/** Gives the groups of a stream on disk to its copy in memory, which must have all entries. */
export function copyGroups(state: State, stream: Stream, value: StreamValue, meter: Meter): void {
  const partition = stream.partitions[0]!
  for (const { name, creator, lastId, offset, entriesRead, progress, consumers, pending } of groupsOf(
    stream,
  ).values()) {
    meter.charge(ELEMENT_UNITS * (1 + consumers.size + pending.size + value.groups.usage.byCreator.size))
    const group = new StreamGroup(decode(name), creator)
    // On disk the offset decides, and `lastId` may be too low.
    const passed = offset === undefined ? 0 : value.size - lengthFrom(state, partition, offset)
    const passedId = passed > 0 ? value.slice(passed - 1, passed)[0]!.id : 0n
    group.lastId = passedId > lastId ? passedId : lastId
    group.read = progress.read
    if (state.rules.storesEntriesRead)
      group.entriesRead = entriesRead ?? (offset === undefined ? 0 : partition.storedBelow(offset))
    group.missed = missedAt(partition, progress, offset)
    for (const { name, seenMs, activeMs, pending } of consumers.values()) {
      const consumer = decode(name)
      group.touch(consumer, seenMs, activeMs)
      for (const { id, deliveredMs, deliveries } of pending.from(0n)) group.hold(id, consumer, deliveredMs, deliveries)
    }
    value.groups = value.groups.with(group)
  }
}
