/**
 * The schedulers of Sidekiq and huey remove due jobs with a script, and then push them as any producer does. A refused
 * push would lose its job. So if the jobs may not fit, the script is refused until workers have drained the backlog.
 * Without a backlog, waiting would not help. The user then gets a credit, with which the pushes pass.
 */
import type { Operation } from '../../../../wire/redis/operations.ts'
import { isSchedule, QUEUE_KEY } from '../../../keyspace/values/framework-keys.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { quotaRejection } from '../../state/quotas.ts'
import { queuedCopies, type State } from '../../state/state.ts'
import { PENDING_MAX } from '../checks/memory.ts'
import type { WriteScope } from '../commands/keys.ts'
import { type NetChange, removedMembersOf } from './net-change.ts'
import { isShortOfRoom, recheckOverrun } from './overruns.ts'
import { residentOf } from './state.ts'

/** An upper estimate of how much more a job needs in a queue than in the schedule. */
const JOB_OVERHEAD_BYTES = 128
/** The margins for producers that push at the same time: a share of each quota, and bytes of credit. */
const QUOTA_MARGIN = 0.1
const CREDIT_MARGIN_BYTES = 16 * 1024
/** A backlog of this many messages is ignored. Otherwise Sidekiq would enqueue only one job in each poll. */
const SHORT_BACKLOG_MAX = 100
/** The most unspent credit that is added to a new one. */
const CARRIED_CREDIT_BYTES_MAX = 2 * 1024 * 1024

/** The number of due jobs that the change removes. A script that changes other keys too moves the jobs itself. */
export function dueJobsOf({ isScript, drafts }: NetChange): number {
  const draft = drafts[0]!
  return isScript && drafts.length === 1 && isSchedule(draft.name, draft.row?.value) ? removedMembersOf(draft) : 0
}

export function backlogRejection(change: NetChange, jobs: number): Rejection | undefined {
  const { state, user } = change
  // Workers whose pops are refused cannot drain the backlog. Removing due jobs reduces the overrun that stops them.
  if (recheckOverrun(state, user) !== undefined) return undefined
  if (state.memory.level === 'critical' && queuedCopies(state) >= PENDING_MAX) return state.memory.rejection
  const quota = state.users.get(user)?.quotas.queuedMessages ?? Number.POSITIVE_INFINITY
  const hasBacklog = state.usage.queuedMessages.of(user) > Math.min(SHORT_BACKLOG_MAX, quota / 2)
  return hasBacklog ? pushRejection(change, jobs) : undefined
}

export function grantCreditIfNeeded(change: NetChange, jobs: number): void {
  const { state, user, bytes } = change
  const rejection = pushRejection(change, jobs) ?? quotaRejection(state, user, 'queues')
  if (rejection === undefined && !isShortOfRoom(state, user, 1, CREDIT_MARGIN_BYTES)) return
  const { pushCredits } = residentOf(state)
  const carried = Math.min(pushCredits.get(user) ?? 0, CARRIED_CREDIT_BYTES_MAX)
  pushCredits.set(user, Math.max(carried, CREDIT_MARGIN_BYTES) - bytes + jobs * JOB_OVERHEAD_BYTES)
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
  return push.type === 'push' && push.count === 1 && frame.size(message) <= credit && QUEUE_KEY.test(push.name)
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
