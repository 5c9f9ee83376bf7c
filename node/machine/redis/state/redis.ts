/** The parts of the machine's state that only the code in machine/redis/ uses. */
import type { GroupCounts } from '../../../redis-keyspace/values/stream-group.ts'
import { NO_COUNTS, sumOfCounts } from '../../../redis-keyspace/values/stream-groups.ts'
import { keyDirectoryOf, type State, type Stream } from '../../state/state.ts'
import type { RedisGroup, RedisGroupTotals } from './group.ts'

/** Returns the stream's groups by name. They read its first partition. */
export function groupsOf(stream: Stream): Map<string, RedisGroup> {
  return stream.redisGroups as Map<string, RedisGroup>
}

export function groupTotalsOf(state: State): RedisGroupTotals {
  return state.protocols.redis as RedisGroupTotals
}

/** Counts the groups on disk and in memory, which share their limits. */
export function groupCountsOf(state: State): GroupCounts {
  return sumOfCounts(groupTotalsOf(state), keyDirectoryOf(state)?.groupUsage.total ?? NO_COUNTS, 1)
}
