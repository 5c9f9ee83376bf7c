/**
 * A worker pops a task, and then records its state and its result. Refusing those writes would lose the task or its
 * result. So they may overrun limits, quotas and the memory alarm, and the user's later pops are refused instead, which
 * loses nothing.
 */
import type { Operation } from '../../../../wire/redis/operations.ts'
import { HUEY_QUEUE_KEY, RECORD_KEY, RESULT_KEY, RQ_PROCESS_KEY } from '../../../keyspace/base/framework-keys.ts'
import { clusterLimit } from '../../base/cluster-limits.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { quotaRejection } from '../../state/quotas.ts'
import type { State } from '../../state/state.ts'
import { residentBytes } from '../directory.ts'
import { storeOf } from '../rules/key-names.ts'
import type { Draft } from './drafts.ts'
import { type NetChange, removedMembersOf } from './net-change.ts'
import { residentOf } from './state.ts'

/** Above this overrun, a user's pops are refused. */
const POPPING_BYTES_MAX = 2 * 1024 * 1024
/** Above these overruns of one user and of all users, writes are refused too. The margin is for pops in flight. */
const USER_BYTES_MAX = 16 * 1024 * 1024
const TOTAL_BYTES_MAX = 32 * 1024 * 1024

/** Producers add to a priority queue as its scheduler does, so only a queue up to this size may overrun. */
const PRIORITY_QUEUE_BYTES_MAX = 1024 * 1024

export const VALUE_QUOTAS = ['redisKeys', 'redisBytes', 'diskBytes'] as const

export const noRoom: Rejection = {
  code: 'LimitExceeded',
  message:
    'there is no room to record another task: delete stored results or failed jobs, wait for delayed tasks, or raise the limit, quota or heap for Redis keys',
}

function isTaskRecord(change: NetChange): boolean {
  const { state, user, drafts, isScript } = change
  if (isScript) return false
  if (drafts.some(isWorkerKey)) return true
  if (!state.memory.hasJustPopped(user, state.timeMs)) return false
  if (drafts.every(isShortPriorityQueue)) return true
  // Celery records a received task in a hash and a sorted set, whose names are configurable.
  return change.writes('hash') && change.writes('zset')
}

function isShortPriorityQueue({ name, value }: Draft): boolean {
  return typeof value === 'object' && value.heapBytes <= PRIORITY_QUEUE_BYTES_MAX && HUEY_QUEUE_KEY.test(name)
}

function isWorkerKey({ name, value }: Draft): boolean {
  if (typeof value !== 'object') return value !== undefined && RESULT_KEY.test(name)
  // RQ updates the worker's own hash whenever it changes a job's state.
  if (value.type === 'hash' && RQ_PROCESS_KEY.test(name) && value.has('last_heartbeat')) return true
  return (value.type === 'hash' || value.type === 'zset') && RECORD_KEY.test(name)
}

export function mayOverrun(change: NetChange): boolean {
  return isTaskRecord(change) && hasOverrunRoom(change.state, change.user)
}

/** A large result is not a resident value, but is written by an operation. */
export function mayOverrunWithResult(state: State, user: string, operations: readonly Operation[]): boolean {
  if (operations.length !== 1 || !state.rules.hasResidentKeys) return false
  const { type, name } = operations[0]!
  return type === 'put' && RESULT_KEY.test(name) && storeOf(state) !== undefined && hasOverrunRoom(state, user)
}

function hasOverrunRoom(state: State, user: string): boolean {
  return totalOverrun(state) < TOTAL_BYTES_MAX && (residentOf(state).overruns.get(user) ?? 0) < USER_BYTES_MAX
}

/** The sum of the overruns of all users who are still short of room. */
export function totalOverrun(state: State): number {
  const { overruns } = residentOf(state)
  let total = 0
  for (const [each, bytes] of overruns) if (isShortOfRoom(state, each)) total += bytes
  state.workUnits += overruns.size
  return total
}

/** Adds to the user's overrun, or subtracts the memory that the user has freed. */
export function addOverrun(state: State, user: string, bytes: number): void {
  const { overruns } = residentOf(state)
  const sum = (overruns.get(user) ?? 0) + bytes
  if (sum > 0) overruns.set(user, sum)
  else overruns.delete(user)
}

export function popRejection(state: State, user: string, operations: readonly Operation[]): Rejection | undefined {
  return operations.some((each) => each.type === 'pop') ? overrunRejection(state, user) : undefined
}

/** Like `popRejection`, for the removal of one task from a priority queue. */
export function priorityPopRejection({ state, user, drafts, pops, isScript }: NetChange): Rejection | undefined {
  const isPop = (draft: Draft) => removedMembersOf(draft) === 1 && HUEY_QUEUE_KEY.test(draft.name)
  return pops && !isScript && drafts.every(isPop) ? overrunRejection(state, user) : undefined
}

/** Refuses the pops of a user whose overrun is large. Ends the overrun if there is room again. */
function overrunRejection(state: State, user: string): Rejection | undefined {
  const { overruns } = residentOf(state)
  if (!overruns.has(user)) return undefined
  if (isShortOfRoom(state, user)) return overruns.get(user)! > POPPING_BYTES_MAX ? noRoom : undefined
  overruns.delete(user)
  return undefined
}

/** Whether the Redis keys exceed a limit or one of the user's quotas, or would with this many more keys and bytes. */
export function isShortOfRoom(state: State, user: string, keys = 0, bytes = 0): boolean {
  const store = storeOf(state)
  const isFull =
    store !== undefined &&
    (store.compacted!.values + keys > store.maxKeys || store.compacted!.valueBytes + bytes > store.maxBytes)
  return (
    isFull ||
    state.memory.level === 'critical' ||
    residentBytes(state) + bytes > clusterLimit(state, 'redisMemory') ||
    VALUE_QUOTAS.some((quota) => quotaRejection(state, user, quota, quota === 'redisKeys' ? keys : bytes) !== undefined)
  )
}
