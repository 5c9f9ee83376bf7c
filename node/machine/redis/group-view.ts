/** Describes Redis groups for operators. */
import { IN_FLIGHT_LISTED_MAX, MEMBERS_LISTED_MAX } from '../../../wire/model/management/groups.ts'
import { idText } from '../../../wire/redis/entry-id.ts'
import { precondition } from '../commands/result.ts'
import type { GroupSource, GroupView } from '../queries/group-view.ts'
import { wallOf } from '../queries/stats.ts'
import type { State, Stream } from '../state/state.ts'
import { stopOf } from './checks/check.ts'
import { kindOf } from './commands/keys.ts'
import { statsOf } from './lag.ts'
import type { RedisGroup } from './state/group.ts'
import { groupsOf, groupTotalsOf } from './state/redis.ts'

export const redisGroupSource: GroupSource = {
  *all(state) {
    if (groupTotalsOf(state).groups === 0) return
    for (const stream of state.streams.values()) {
      for (const group of groupsOf(stream).values()) {
        if (state.streams.get(stream.name) === stream) yield viewOf(state, group, stream)
      }
    }
  },
  get(state, stream, name) {
    const group = groupsOf(stream).get(name)
    return group && viewOf(state, group, stream)
  },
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
      deliveries: pending.slice(0n, IN_FLIGHT_LISTED_MAX).map(({ id, consumer, deliveries, deliveredMs }) => ({
        id: idText(id),
        member: consumer.name,
        attempt: deliveries,
        // XCLAIM can set any idle time, so the delivery time could be negative.
        sinceMs: Math.max(0, wallOf(state, deliveredMs)),
      })),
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
