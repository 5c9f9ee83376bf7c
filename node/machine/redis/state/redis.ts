/** The parts of the machine's state that only Redis's rules know. */
import type { State, Stream } from '../../state/state.ts'
import type { RedisGroup, RedisGroupTotals } from './group.ts'

export function groupsOf(stream: Stream): Map<string, RedisGroup> {
  return stream.redisGroups
}

export function groupTotalsOf(state: State): RedisGroupTotals {
  return state.redisGroupTotals
}
