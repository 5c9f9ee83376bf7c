/**
 * The schedulers of Sidekiq and huey remove due jobs with a script, and then push them as any producer does. A refused
 * push would lose its job. So the script is refused while the jobs may not fit, and they stay scheduled.
 */
import { hueyQueueOf, SCHEDULE_KEY } from '../../../keyspace/base/framework-keys.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { quotaRejection } from '../../state/quotas.ts'
import { queuedCopies } from '../../state/state.ts'
import { PENDING_MAX } from '../checks/memory.ts'
import { storeOf } from '../rules/key-names.ts'
import { type NetChange, removedMembersOf } from './net-change.ts'
import { isShortOfRoom, noRoom } from './overruns.ts'

/** An upper estimate of how much more a job needs in a queue than in the schedule. */
const JOB_OVERHEAD_BYTES = 512
/** While the user has a backlog, this share of a quota must stay free for producers that push at the same time. */
const QUOTA_MARGIN = 0.1

/** `diskFull` is the rejection for a full disk, if the disks are full. */
export function dueJobsRejection(change: NetChange, diskFull: Rejection | undefined): Rejection | undefined {
  // A script that changes other keys too is taken to move the jobs itself.
  if (!change.isScript || change.drafts.length !== 1) return undefined
  const schedule = change.drafts[0]!
  const jobs = removedMembersOf(schedule)
  if (jobs === 0 || !SCHEDULE_KEY.test(schedule.name)) return undefined
  const cause = diskFull ?? pushRejection(change, jobs) ?? priorityQueueRejection(change, hueyQueueOf(schedule.name))
  return cause && { ...cause, message: `due jobs stay scheduled until they fit: ${cause.message}` }
}

/** Only a short priority queue may overrun a limit, so the scheduler waits until workers have emptied it. */
function priorityQueueRejection(
  { state, user, heapBytes }: NetChange,
  queue: string | undefined,
): Rejection | undefined {
  const hasBacklog = queue !== undefined && storeOf(state)!.compacted!.get(queue)?.value !== undefined
  return hasBacklog && isShortOfRoom(state, user, 0, -heapBytes) ? noRoom : undefined
}

function pushRejection({ state, user, bytes, ownBytes }: NetChange, jobs: number): Rejection | undefined {
  const { memory, users, usage } = state
  if (memory.level === 'critical' && queuedCopies(state) + jobs > PENDING_MAX) return memory.rejection
  const share = usage.queuedMessages.of(user) > 0 ? QUOTA_MARGIN : 0
  const check = (quota: 'queuedMessages' | 'diskBytes', more: number) =>
    quotaRejection(state, user, quota, more + Math.trunc(share * (users.get(user)?.quotas[quota] ?? 0)))
  // The removed bytes make room only if they have counted for this user.
  return check('queuedMessages', jobs) ?? check('diskBytes', ownBytes - bytes + jobs * JOB_OVERHEAD_BYTES)
}
