/**
 * A worker pops a task, and then records its state and its result. Refusing those writes would lose the task or its
 * result. So they may overrun limits, quotas and the memory alarm, and the user's later pops are refused instead, which
 * loses nothing.
 */
import type { Operation } from '../../../../wire/redis/operations.ts'
import type { Rejection } from '../../state/outcomes.ts'
import type { State } from '../../state/state.ts'
import { heapOf } from '../resident/drafts.ts'
import { type NetChange, removedMembersOf } from '../resident/net-change.ts'
import { isShortOfRoom } from '../resident/reserves.ts'
import { storeOf } from '../rules/key-names.ts'
import { HUEY_QUEUE_KEY, isRecord, RESULT_KEY } from './keys.ts'
import { frameworksOf } from './state.ts'

/** Above this overrun, a user's pops are refused. */
const POPPING_BYTES_MAX = 2 * 1024 * 1024
/** Above these overruns of one user and of all users, writes are refused too. The margin is for pops in flight. */
export const USER_BYTES_MAX = 16 * 1024 * 1024
export const TOTAL_BYTES_MAX = 32 * 1024 * 1024

const noRoom: Rejection = {
  code: 'LimitExceeded',
  message:
    'there is no room to record another task: delete Redis keys until they fit their limits and quotas, or raise those or the heap',
}

export function isTaskRecord(change: NetChange): boolean {
  const { state, user, drafts, isScript } = change
  if (isScript) return false
  if (drafts.some(({ name, value }) => isRecord(name, value))) return true
  // Celery records a received task in a hash and a sorted set, whose names are configurable.
  return change.writes('hash') && change.writes('zset') && state.memory.hasJustPopped(user, state.timeMs)
}

/** A large result is not a resident value, but is written by an operation. */
export function mayOverrunWithResult(state: State, user: string, operations: readonly Operation[]): boolean {
  if (operations.length !== 1 || !state.rules.hasResidentKeys) return false
  const { type, name } = operations[0]!
  return type === 'put' && RESULT_KEY.test(name) && storeOf(state) !== undefined && hasOverrunRoom(state, user)
}

export function hasOverrunRoom(state: State, user: string): boolean {
  return totalOverrun(state) < TOTAL_BYTES_MAX && (frameworksOf(state).overruns.get(user) ?? 0) < USER_BYTES_MAX
}

/** The sum of the overruns of all users who are still short of room. */
export function totalOverrun(state: State): number {
  const { overruns } = frameworksOf(state)
  let total = 0
  for (const [each, bytes] of overruns) if (isShortOfRoom(state, each)) total += bytes
  state.workUnits += overruns.size
  return total
}

/** Adds to the user's overrun, or subtracts the memory that the user has freed. */
export function addOverrun(state: State, user: string, bytes: number): void {
  const { overruns } = frameworksOf(state)
  const sum = (overruns.get(user) ?? 0) + bytes
  if (sum > 0) overruns.set(user, sum)
  else overruns.delete(user)
}

export function popRejection(state: State, user: string, operations: readonly Operation[]): Rejection | undefined {
  return operations.some((each) => each.type === 'pop') ? recheckOverrun(state, user) : undefined
}

/** Like `popRejection`, for the removal of one task from a priority queue. */
export function priorityPopRejection({ state, user, drafts, pops, isScript }: NetChange): Rejection | undefined {
  const draft = drafts[0]!
  const isPop =
    pops && !isScript && drafts.length === 1 && removedMembersOf(draft) === 1 && HUEY_QUEUE_KEY.test(draft.name)
  // Due jobs in the queue may be part of the overrun, and only pops remove them.
  return isPop ? recheckOverrun(state, user, heapOf(draft.name, draft.row!.value)) : undefined
}

/** Ends the user's overrun if there is room again. If it remains and is large, returns the rejection for a pop. */
export function recheckOverrun(state: State, user: string, ignoredBytes = 0): Rejection | undefined {
  const { overruns } = frameworksOf(state)
  if (!overruns.has(user)) return undefined
  if (isShortOfRoom(state, user)) return overruns.get(user)! - ignoredBytes > POPPING_BYTES_MAX ? noRoom : undefined
  overruns.delete(user)
  return undefined
}
