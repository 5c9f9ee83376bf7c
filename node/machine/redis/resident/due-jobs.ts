/**
 * The schedulers of Sidekiq and huey remove due jobs with a script, and then push them as any producer does. A refused
 * push would lose its job. So if the jobs may not fit, the script is refused until workers have drained the backlog.
 * Without a backlog, waiting would not help. The user then gets a credit, with which the pushes pass.
 */
import type { Operation } from '../../../../wire/redis/operations.ts'
import { HUEY_QUEUE_KEY, isSchedule, QUEUE_KEY, queueOfNextJob } from '../../../keyspace/values/framework-keys.ts'
import { limitRejection } from '../../commands/result.ts'
import { wouldReject } from '../../delivery/overflow.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { quotaRejection } from '../../state/quotas.ts'
import { queuedCopies, type State } from '../../state/state.ts'
import { PENDING_MAX } from '../checks/memory.ts'
import type { WriteScope } from '../commands/keys.ts'
import { storeOf } from '../rules/key-names.ts'
import { type NetChange, removedMembersOf } from './net-change.ts'
import { isShortOfRoom, recheckOverrun } from './overruns.ts'
import { residentOf } from './state.ts'

/** By how many queues a worker may exceed its quota or the cluster's limit with due or unfinished jobs (ADR 64). */
export const WORKER_QUEUE_RESERVE = 16
/** An upper estimate of how much more a job needs in a queue than in the schedule. */
const JOB_OVERHEAD_BYTES = 128
/** The margins for producers that push at the same time: a share of each quota, and bytes of credit per job. */
const QUOTA_MARGIN = 0.1
const CREDIT_MARGIN_BYTES = 16 * 1024
const CREDIT_MARGIN_BYTES_MAX = 2 * 1024 * 1024
/** A backlog of this many messages is ignored. Otherwise Sidekiq would enqueue only one job in each poll. */
const SHORT_BACKLOG_MAX = 100
/** The margins on both sides of a queue's length limits. Within them, due jobs pass on a credit. */
const LENGTH_MARGIN = 1000
const LENGTH_MARGIN_BYTES = 1024 * 1024
/** By how many such margins a push on credit may exceed the limits. Sidekiq takes one job at a time, and huey all. */
const CREDIT_LENGTH_MARGINS = { sidekiq: 2, huey: 200 }
/** The most unspent credit that is added to a new one. */
const CARRIED_CREDIT_BYTES_MAX = 16 * 1024 * 1024

/** The number of due jobs that the change removes. A script that changes other keys too moves the jobs itself. */
export function dueJobsOf({ isScript, drafts }: NetChange): number {
  const draft = drafts[0]!
  return isScript && drafts.length === 1 && isSchedule(draft.name, draft.row?.value) ? removedMembersOf(draft) : 0
}

export function backlogRejection(change: NetChange, jobs: number): Rejection | undefined {
  const { state, user } = change
  const full = targetRejection(change)
  if (full !== undefined) return full
  // Workers whose pops are refused cannot drain the backlog. Removing due jobs reduces the overrun that stops them.
  if (recheckOverrun(state, user) !== undefined) return undefined
  if (state.memory.level === 'critical' && queuedCopies(state) >= PENDING_MAX) return state.memory.rejection
  const quota = state.users.get(user)?.quotas.queuedMessages ?? Number.POSITIVE_INFINITY
  const hasBacklog = state.usage.queuedMessages.of(user) > Math.min(SHORT_BACKLOG_MAX, quota / 2)
  return hasBacklog ? pushRejection(change, jobs) : undefined
}

export function grantCreditIfNeeded(change: NetChange, jobs: number): void {
  const { state, user, bytes } = change
  const rejection = pushRejection(change, jobs) ?? newQueueRejection(change, 0)
  const isNearLimit = isShortOfRoom(state, user, 1, CREDIT_MARGIN_BYTES) || mayReachLengthLimit(change, jobs)
  if (rejection === undefined && !isNearLimit) return
  const { pushCredits } = residentOf(state)
  const unspent = pushCredits.get(user) ?? 0
  const margin = Math.min(jobs * CREDIT_MARGIN_BYTES, CREDIT_MARGIN_BYTES_MAX)
  const credit = Math.max(Math.min(unspent, CARRIED_CREDIT_BYTES_MAX), margin) - bytes + jobs * JOB_OVERHEAD_BYTES
  // Another scheduler may still be pushing on the unspent credit.
  pushCredits.set(user, Math.max(unspent, credit))
}

function targetOf({ drafts }: NetChange): string | undefined {
  return queueOfNextJob(drafts[0]!.name, drafts[0]!.row?.value)
}

/** Jobs wait only well above a limit. Otherwise producers that keep one queue full would stop the whole schedule. */
function targetRejection(change: NetChange): Rejection | undefined {
  const { state } = change
  const name = targetOf(change)
  if (name === undefined || storeOf(state)?.compacted?.get(name) !== undefined) return undefined
  const queue = state.queues.get(name)
  if (queue === undefined) return newQueueRejection(change, WORKER_QUEUE_RESERVE)
  if (!wouldReject(state, queue, -LENGTH_MARGIN, -LENGTH_MARGIN_BYTES)) return undefined
  return { code: 'QueueFull', message: `the queue '${name}' exceeds its maxLength or maxBytes` }
}

function newQueueRejection({ state, user }: NetChange, reserve: number): Rejection | undefined {
  return (
    quotaRejection(state, user, 'queues', 1 - reserve) ??
    limitRejection(state, 'queues', state.queues.size - reserve, 1, 'queues')
  )
}

function mayReachLengthLimit(change: NetChange, jobs: number): boolean {
  const { state, bytes } = change
  const queue = state.queues.get(targetOf(change) ?? '')
  // The first push creates the queue, which may then get a limit from a policy or an override.
  if (queue === undefined) return state.policies.size + state.overrides.size > 0
  // The jobs count twice, because a queue rounds their sizes up.
  return wouldReject(state, queue, jobs + LENGTH_MARGIN, 2 * (jobs * JOB_OVERHEAD_BYTES - bytes) + LENGTH_MARGIN_BYTES)
}

function pushRejection({ state, user, bytes }: NetChange, jobs: number): Rejection | undefined {
  const check = (quota: 'queuedMessages' | 'diskBytes', more: number) =>
    quotaRejection(state, user, quota, more + Math.trunc(QUOTA_MARGIN * (state.users.get(user)?.quotas[quota] ?? 0)))
  return check('queuedMessages', jobs) ?? check('diskBytes', jobs * JOB_OVERHEAD_BYTES - bytes)
}

/** Whether the operations push one job for which the user has credit. */
export function isPushOnCredit(
  { state, session, frame, message }: WriteScope,
  operations: readonly Operation[],
): boolean {
  const credit = residentOf(state).pushCredits.get(session.user)
  if (credit === undefined || operations.length !== 1) return false
  const push = operations[0]!
  if (push.type !== 'push' || push.count !== 1 || frame.size(message) > credit || !QUEUE_KEY.test(push.name))
    return false
  // Without this bound, producers could grow one queue for good on the credit for another queue's jobs.
  const margins = CREDIT_LENGTH_MARGINS[HUEY_QUEUE_KEY.test(push.name) ? 'huey' : 'sidekiq']
  const queue = state.queues.get(push.name)
  return queue === undefined || !wouldReject(state, queue, -margins * LENGTH_MARGIN, -margins * LENGTH_MARGIN_BYTES)
}

/** Like `isPushOnCredit`, for a queue in memory. */
export function isChangeOnCredit({ state, user, drafts, bytes, isScript }: NetChange): boolean {
  const credit = residentOf(state).pushCredits.get(user) ?? 0
  return !isScript && bytes > 0 && bytes <= credit && drafts.some(({ name }) => QUEUE_KEY.test(name))
}

export function spendCredit(state: State, user: string, bytes: number): void {
  const { pushCredits } = residentOf(state)
  // The fixed part limits the number of tiny messages.
  const rest = pushCredits.get(user)! - bytes - JOB_OVERHEAD_BYTES / 2
  if (rest > 0) pushCredits.set(user, rest)
  else pushCredits.delete(user)
}
