/**
 * At shutdown, Sidekiq pushes its unfinished jobs back, and drops them if the push is refused. It uses RPUSH for that,
 * while its producers use LPUSH. So such a push may exceed quotas and the memory alarm, within a bound. It is no overrun
 * (overruns.ts), since refusing later pops would keep these jobs in the queue.
 */
import type { RedisTransaction } from '../../../../wire/redis/operations.ts'
import { sidekiqRegistryOf } from '../../../keyspace/values/framework-keys.ts'
import type { Value } from '../../../keyspace/values/value.ts'
import { quotaRejection } from '../../state/quotas.ts'
import type { State } from '../../state/state.ts'
import { messagesOf } from '../checks/validate.ts'
import type { WriteScope } from '../commands/keys.ts'
import { storeOf } from '../rules/key-names.ts'
import type { NetChange } from './net-change.ts'
import { TOTAL_BYTES_MAX, USER_BYTES_MAX } from './overruns.ts'
import { residentOf } from './state.ts'

/** Each job counts as at least this large, which limits their number. */
const JOB_BYTES_MIN = 1024
const PUSH_QUOTAS = ['queuedMessages', 'diskBytes'] as const

export function isRequeue(state: State, { operations, commands }: RedisTransaction): boolean {
  if (operations.length !== 1 || commands !== undefined) return false
  const push = operations[0]!
  return push.type === 'push' && push.end === 'right' && isSidekiqQueue(state, push.name)
}

/** Like `isRequeue`, for a queue in memory. */
export function isResidentRequeue({ state, drafts, isScript }: NetChange): boolean {
  const { name, row, value } = drafts[0]!
  return !isScript && drafts.length === 1 && isSidekiqQueue(state, name) && lastOf(value) !== lastOf(row?.value)
}

function lastOf(value: Value | undefined): string | undefined {
  if (typeof value !== 'object' || value.type !== 'list' || value.size === 0) return undefined
  return value.slice(value.size - 1, value.size)[0]
}

function isSidekiqQueue(state: State, name: string): boolean {
  const registry = sidekiqRegistryOf(name)
  const value = registry && storeOf(state)?.compacted?.get(registry)?.value
  return typeof value === 'object' && value.type === 'set'
}

/** The user's requeued bytes after the transaction. Undefined if it is no requeue, or if it would exceed a bound. */
export function requeuedBytesAfter(scope: WriteScope, transaction: RedisTransaction): number | undefined {
  const { state, session, frame, message } = scope
  if (!isRequeue(state, transaction)) return undefined
  let own = 0
  for (let i = 0; i < messagesOf(transaction.operations[0]!); i++)
    own += Math.max(JOB_BYTES_MIN, frame.size(message + i))
  let total = own
  const { requeuedBytes } = residentOf(state)
  for (const [user, bytes] of requeuedBytes) {
    if (!isBeyondLimit(state, user)) continue
    total += bytes
    if (user === session.user) own += bytes
  }
  state.workUnits += requeuedBytes.size
  return own <= USER_BYTES_MAX && total <= TOTAL_BYTES_MAX ? own : undefined
}

/** Call after the push. Also forgets the users who are within their limits. */
export function recordRequeue(state: State, user: string, bytes: number): void {
  const { requeuedBytes } = residentOf(state)
  requeuedBytes.set(user, bytes)
  for (const each of requeuedBytes.keys()) forgetRequeuesIfDrained(state, each)
}

export function forgetRequeuesIfDrained(state: State, user: string): void {
  const { requeuedBytes } = residentOf(state)
  if (requeuedBytes.has(user) && !isBeyondLimit(state, user)) requeuedBytes.delete(user)
}

function isBeyondLimit(state: State, user: string): boolean {
  if (state.memory.isRaised) return true
  const hasMessages = state.usage.queuedMessages.of(user) > 0
  return hasMessages && PUSH_QUOTAS.some((quota) => quotaRejection(state, user, quota, 0) !== undefined)
}
