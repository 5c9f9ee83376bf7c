/**
 * At shutdown, Sidekiq pushes its unfinished jobs back, and drops them if the push is refused. It uses RPUSH for that,
 * while its producers use LPUSH. So such a push may exceed length limits, and within a bound quotas and the memory alarm.
 * It is no overrun (overruns.ts), since refusing later pops would keep these jobs in the queue.
 */
import type { Operation, RedisTransaction } from '../../../../wire/redis/operations.ts'
import type { Value } from '../../../redis-keyspace/values/value.ts'
import { wouldReject } from '../../delivery/overflow.ts'
import { quotaRejection } from '../../state/quotas.ts'
import { queuedCopies, type State } from '../../state/state.ts'
import { hasDiskQuota } from '../../state/usage/quota-owners.ts'
import { messagesOf } from '../checks/validate.ts'
import type { NetChange } from '../resident/net-change.ts'
import { storeOf } from '../rules/key-names.ts'
import { isSidekiqQueue } from './keys.ts'
import { TOTAL_BYTES_MAX, USER_BYTES_MAX } from './overruns.ts'
import { frameworksOf } from './state.ts'

/** What each job counts besides its bytes on disk. It limits the number of jobs. */
const BYTES_PER_JOB = 1024
/** By how many jobs a queue may exceed its `maxLength`. */
const EXCESS_JOBS_MAX = USER_BYTES_MAX / BYTES_PER_JOB
const PUSH_QUOTAS = ['queuedMessages', 'diskBytes'] as const

export function isRequeue(state: State, { operations, commands }: RedisTransaction): boolean {
  if (operations.length !== 1 || commands !== undefined) return false
  const push = operations[0]!
  return push.type === 'push' && push.end === 'right' && isListedQueue(state, push.name)
}

/** Like `isRequeue`, for a queue in memory. */
export function isResidentRequeue({ state, drafts, isScript }: NetChange): boolean {
  const { name, row, value } = drafts[0]!
  return !isScript && drafts.length === 1 && isListedQueue(state, name) && lastOf(value) !== lastOf(row?.value)
}

function lastOf(value: Value | undefined): string | undefined {
  if (typeof value !== 'object' || value.type !== 'list' || value.size === 0) return undefined
  return value.slice(value.size - 1, value.size)[0]
}

function isListedQueue(state: State, name: string): boolean {
  return isSidekiqQueue(name, (set) => storeOf(state)?.compacted?.get(set)?.value)
}

export function isRequeueWithinBounds(state: State, user: string, transaction: RedisTransaction): boolean {
  if (!isRequeue(state, transaction)) return false
  const { requeuedBytes } = frameworksOf(state)
  const push = transaction.operations[0]!
  const [queue, jobs] = [state.queues.get(push.name), messagesOf(push)]
  // Like a redelivery, a job that returns to the front ignores length limits. A push to the back may be a producer's.
  if (
    queue !== undefined &&
    queue.pushedAt !== 'left' &&
    wouldReject(state, queue, jobs - 1 - EXCESS_JOBS_MAX, -USER_BYTES_MAX)
  )
    return false
  const more = jobs * BYTES_PER_JOB
  const bytesOf = (each: string) => (isBeyondLimit(state, each) ? (requeuedBytes.get(each) ?? 0) : 0)
  let total = 0
  for (const each of requeuedBytes.keys()) total += bytesOf(each)
  state.workUnits += requeuedBytes.size
  return bytesOf(user) + more <= USER_BYTES_MAX && total + more <= TOTAL_BYTES_MAX
}

export function mayPopRequeued(state: State, user: string, operations: readonly Operation[]): boolean {
  return (
    frameworksOf(state).requeuedBytes.has(user) &&
    operations.every((each) => each.type === 'pop' && each.to === undefined)
  )
}

/** Applies a requeue or a pop, and counts the change of the backlog toward the user's bound. */
export function countingRequeued<T>(state: State, user: string, apply: () => T): T {
  const { requeuedBytes } = frameworksOf(state)
  for (const each of requeuedBytes.keys()) if (!isBeyondLimit(state, each)) requeuedBytes.delete(each)
  state.workUnits += requeuedBytes.size
  const before = backlogBytes(state, user)
  const result = apply()
  const bytes = (requeuedBytes.get(user) ?? 0) + backlogBytes(state, user) - before
  if (bytes > 0 && isBeyondLimit(state, user)) requeuedBytes.set(user, bytes)
  else requeuedBytes.delete(user)
  return result
}

/** Only changes of this number matter. Without a quota, messages are counted only for the whole cluster. */
function backlogBytes(state: State, user: string): number {
  if (!hasDiskQuota(state, user)) return queuedCopies(state) * BYTES_PER_JOB
  return state.usage.queuedMessages.of(user) * BYTES_PER_JOB + state.usage.diskBytes.of(user)
}

function isBeyondLimit(state: State, user: string): boolean {
  if (state.memory.isRaised) return true
  const hasMessages = state.usage.queuedMessages.of(user) > 0
  return hasMessages && PUSH_QUOTAS.some((quota) => quotaRejection(state, user, quota, 0) !== undefined)
}
