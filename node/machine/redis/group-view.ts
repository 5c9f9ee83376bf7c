/** Describes Redis groups for operators. */

import { type GroupDelivery, IN_FLIGHT_LISTED_MAX, MEMBERS_LISTED_MAX } from '../../../wire/model/management/groups.ts'
import { idText } from '../../../wire/redis/entry-id.ts'
import { nameOfKey } from '../../redis-keyspace/base/names.ts'
import { precondition } from '../commands/result.ts'
import type { GroupSource, GroupView } from '../queries/group-view.ts'
import { wallOf } from '../queries/stats.ts'
import type { State, Stream } from '../state/state.ts'
import { stopOf } from './checks/check.ts'
import { kindOf } from './commands/keys.ts'
import { residentStatsOf, statsOf } from './lag.ts'
import { residentGroupAt, residentGroupNames } from './resident/groups.ts'
import type { PendingEntry, RedisGroup } from './state/group.ts'
import { groupsOf, groupTotalsOf } from './state/redis.ts'

/** A stream in memory is a key, and has no id. */
const NO_STREAM_ID = -1

export const redisGroupSource: GroupSource = {
  *all(state) {
    for (const [stream, name] of residentGroupNames(state)) {
      const view = residentViewOf(state, stream, name)
      if (view !== undefined) yield view
    }
    if (groupTotalsOf(state).groups === 0) return
    for (const stream of state.streams.values()) {
      for (const group of groupsOf(stream).values()) {
        if (state.streams.get(stream.name) === stream) yield viewOf(state, group, stream)
      }
    }
  },
  get(state, streamName, name) {
    const stream = state.streams.get(streamName)
    const group = stream && groupsOf(stream).get(name)
    return group ? viewOf(state, group, stream) : residentViewOf(state, streamName, name)
  },
}

function deliveryOf(
  state: State,
  entry: Pick<PendingEntry, 'id' | 'deliveries' | 'deliveredMs'>,
  member: string,
): GroupDelivery {
  // XCLAIM can set any idle time, so the delivery time could be negative.
  const sinceMs = Math.max(0, wallOf(state, entry.deliveredMs))
  return { id: idText(entry.id), member, attempt: entry.deliveries, sinceMs }
}

function residentViewOf(state: State, streamName: string, name: string): GroupView | undefined {
  const found = residentGroupAt(state, streamName, name)
  if (found === undefined) return undefined
  const [{ stream, group }, { lag, members, oldestMs }] = [found, residentStatsOf(found)]
  const { read, missed, pendingCount: inFlight } = group
  const next = stream.added
  return {
    kind: 'redis',
    name,
    stream: { id: NO_STREAM_ID, name: streamName },
    positions: () => (inFlight + lag > 0 ? [read - inFlight] : []),
    summary() {
      const counts = { lag, missed, members, inFlight, ...(oldestMs !== undefined && { oldestMs }) }
      return { kind: 'redis', stream: streamName, group: name, inMemory: true, ...counts }
    },
    details: () => ({
      partitions: [{ partition: 0, offset: next - lag, first: next - stream.size, next, lag }],
      memberList: group.consumers(MEMBERS_LISTED_MAX).map(({ name, seenMs }) => {
        return { id: nameOfKey(name, 0), inFlight: group.pendingCountOf(name), seenMs: wallOf(state, seenMs) }
      }),
      deliveries: group
        .pendingFrom(0n, IN_FLIGHT_LISTED_MAX)
        .map((entry) => deliveryOf(state, entry, nameOfKey(entry.consumer, 0))),
    }),
    checkSeek: () => precondition(`'${streamName}' is a Redis stream in memory, so move its group with XGROUP SETID`),
  }
}

function viewOf(state: State, group: RedisGroup, stream: Stream): GroupView {
  const { name, consumers, pending } = group
  const partition = stream.partitions[0]!
  const { first, next } = partition
  const offset = group.offset ?? next
  return {
    kind: 'redis',
    name,
    stream,
    // Redis's pending entries (read but not acknowledged) never time out, so they count as backlog. The group makes
    // progress only when it acknowledges entries.
    positions: () => (pending.size + partition.countFrom(offset) > 0 ? [(group.offset ?? 0) - pending.size] : []),
    summary() {
      const { lag, missed = 0, members, oldestMs } = statsOf(group, stream)
      const counts = { lag, missed, members, inFlight: pending.size }
      return { kind: 'redis', stream: stream.name, group: name, ...counts, ...(oldestMs !== undefined && { oldestMs }) }
    },
    details: () => ({
      partitions: [{ partition: 0, offset: Math.max(first, offset), first, next, lag: partition.countFrom(offset) }],
      memberList: [...consumers.values()]
        .slice(0, MEMBERS_LISTED_MAX)
        .map(({ name: id, pending: { size }, seenMs }) => ({ id, inFlight: size, seenMs: wallOf(state, seenMs) })),
      deliveries: pending.slice(0n, IN_FLIGHT_LISTED_MAX).map((entry) => deliveryOf(state, entry, entry.consumer.name)),
    }),
    checkSeek(session) {
      const operations = [{ type: 'moveGroup', name: stream.name, group: name, after: idText(0n) }] as const
      const stop = stopOf({ state, session, nowMs: state.timeMs, sealed: [] }, { operations })
      if (stop !== undefined && 'code' in stop) return stop
      if (stop === undefined && kindOf(state, stream.name) === 'stream') return {}
      return precondition(`Redis cannot use the stream '${stream.name}' at present, so its group cannot move`)
    },
  }
}
