/**
 * The schedulers of Sidekiq and huey remove due jobs with a script, and then push them as any producer does. A refused
 * push would lose its job, so the pushes may exceed limits (push-credits.ts). Instead, the script is refused while its
 * jobs do not fit and workers can make room by draining a backlog.
 */

import type { SortedSetValue } from '../../../redis-keyspace/values/sorted-set.ts'
import { limitRejection } from '../../commands/result.ts'
import { wouldReject } from '../../delivery/overflow.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { quotaRejection } from '../../state/quotas.ts'
import { queuedCopies, type State } from '../../state/state.ts'
import { PENDING_MAX } from '../checks/memory.ts'
import { type NetChange, removedMembersOf } from '../resident/net-change.ts'
import { storeOf } from '../rules/key-names.ts'
import { isSchedule, queueOfNextJob } from './keys.ts'
import { recheckOverrun } from './overruns.ts'

/** By how many queues a worker may exceed its quota or the cluster's limit with due or unfinished jobs (ADR 64). */
export const WORKER_QUEUE_RESERVE = 16
/** An upper estimate of how much more a job needs in a queue than in the schedule. */
export const JOB_OVERHEAD_BYTES = 128
/** A backlog of this many messages is ignored. Otherwise Sidekiq would enqueue only one job in each poll. */
const SHORT_BACKLOG_MAX = 100
/** Due jobs wait if their queue exceeds its length limits by this much. */
const LENGTH_MARGIN = 1000
const LENGTH_MARGIN_BYTES = 1024 * 1024

/** The first `count` jobs of a schedule, which a script removes. */
export interface DueJobs {
  readonly schedule: SortedSetValue
  readonly count: number
  /** An upper estimate of their size in a queue. */
  readonly bytes: number
  /** The queue of the first job. Sidekiq takes one job at a time, and huey has one queue for each schedule. */
  readonly queue: string | undefined
}

/** A script that changes other keys too moves the jobs itself. */
export function dueJobsOf({ isScript, drafts, bytes }: NetChange): DueJobs | undefined {
  const draft = drafts[0]!
  const schedule = draft.row?.value
  const count = isScript && drafts.length === 1 ? removedMembersOf(draft) : 0
  if (count === 0 || !isSchedule(draft.name, schedule)) return undefined
  return { schedule, count, bytes: count * JOB_OVERHEAD_BYTES - bytes, queue: queueOfNextJob(draft.name, schedule) }
}

export function backlogRejection(state: State, user: string, { count, bytes, queue }: DueJobs): Rejection | undefined {
  const full = queue === undefined ? undefined : queueRejection(state, user, queue)
  if (full !== undefined) return full
  // Workers whose pops are refused cannot drain the backlog. Removing due jobs reduces the overrun that stops them.
  if (recheckOverrun(state, user) !== undefined) return undefined
  if (state.memory.level === 'critical' && queuedCopies(state) >= PENDING_MAX) return state.memory.rejection
  const quota = state.users.get(user)?.quotas.queuedMessages ?? Number.POSITIVE_INFINITY
  if (state.usage.queuedMessages.of(user) <= Math.min(SHORT_BACKLOG_MAX, quota / 2)) return undefined
  return quotaRejection(state, user, 'queuedMessages', count) ?? quotaRejection(state, user, 'diskBytes', bytes)
}

/** Jobs wait only well above a limit. Otherwise producers that keep one queue full would stop the whole schedule. */
function queueRejection(state: State, user: string, name: string): Rejection | undefined {
  if (storeOf(state)?.compacted?.get(name) !== undefined) return undefined
  const queue = state.queues.get(name)
  if (queue === undefined)
    return (
      quotaRejection(state, user, 'queues', 1 - WORKER_QUEUE_RESERVE) ??
      limitRejection(state, 'queues', state.queues.size - WORKER_QUEUE_RESERVE, 1, 'queues')
    )
  if (!wouldReject(state, queue, -LENGTH_MARGIN, -LENGTH_MARGIN_BYTES)) return undefined
  return { code: 'QueueFull', message: `the queue '${name}' exceeds its maxLength or maxBytes` }
}
