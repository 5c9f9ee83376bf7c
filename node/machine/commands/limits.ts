/** The command that sets a limit of the cluster. A lower limit rejects new items, and removes none. */

import { type LimitName, limitProblem } from '../../../wire/model/cluster-limits.ts'
import { VALUE_STORE } from '../../../wire/redis/operations.ts'
import { clusterLimit, limitNamesOf } from '../base/cluster-limits.ts'
import type { Fields } from '../entry/msgpack-reader.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Session, State } from '../state/state.ts'
import { recountStore } from '../state/usage/streams.ts'
import { type CommandResult, invalid } from './result.ts'

export function setLimit({ state }: ApplyContext, _session: Session, { limit, value }: Fields): CommandResult {
  const problem = limitProblem(limit, value, limitNamesOf(state.rules))
  if (problem !== undefined) return invalid(problem)
  const name = limit as LimitName
  if (value === null) state.limits.delete(name)
  else state.limits.set(name, value as number)
  if (name === 'redisKeys' || name === 'redisBytes') applyRedisLimit(state, name)
  return undefined
}

/** Copies a limit on Redis's values to the settings of the store that holds them. */
export function applyRedisLimit(state: State, name: 'redisKeys' | 'redisBytes'): void {
  const store = state.streams.get(VALUE_STORE)
  if (store?.kind !== 'store') return
  store[name === 'redisKeys' ? 'maxKeys' : 'maxBytes'] = clusterLimit(state, name)
  store.usage[name === 'redisKeys' ? 'reservesKeys' : 'reservesBytes'] = false
  recountStore(state, store)
  // Run the store's retention timer now, to drop the old values that exceed a lowered limit.
  state.timers.setNoLater(store.ageCheck, state.timeMs)
}
