/** The parts of the machine's state that only the code in machine/redis/ uses. */
import type { State, Stream } from '../../state/state.ts'
import type { RedisGroup, RedisGroupTotals } from './group.ts'

/** Returns the stream's groups by name. They read its first partition. */
export function groupsOf(stream: Stream): Map<string, RedisGroup> {
  return stream.redisGroups as Map<string, RedisGroup>
}

export function groupTotalsOf(state: State): RedisGroupTotals {
  return state.protocols.redis as RedisGroupTotals
}
