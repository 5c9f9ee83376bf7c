/** The command `resumeFlow`: returns the dead letters of a flow to the queues in which they have failed. */

import { isCount } from '../../../wire/guards.ts'
import { FLOW_MESSAGE_WORK, FLOW_WORK_PER_ENTRY_MAX, SINGLE_MESSAGE_WORK } from '../base/constants.ts'
import { invalid, onQueue } from '../commands/result.ts'
import { roomWithinLimits } from '../delivery/overflow.ts'
import { transfer } from '../delivery/redrive.ts'
import { rangeOfHandle, removeWaiting, type Waiting } from '../delivery/waiting.ts'
import { denyQueue, mayHaveDeadLettersOf } from '../routing/authorize.ts'
import type { Rejection } from '../state/outcomes.ts'
import { withEstimatedSize } from '../state/size-estimate.ts'
import type { Queue, Session, State } from '../state/state.ts'
import type { FlowJob } from './table.ts'
import { isDropped, isInOwnQueue } from './tracking.ts'

type Job = FlowJob<Queue>

/** The most dead letters that one `resumeFlow` command examines. The client sends further commands for the rest. */
const JOBS_PER_COMMAND_MAX = FLOW_WORK_PER_ENTRY_MAX / FLOW_MESSAGE_WORK

/**
 * Returns a flow's dead-lettered jobs to their queues. It visits the jobs in post-order, starting at the index `from`,
 * so siblings keep their order and each parent follows its children. A parent stays a dead letter if it would fail
 * again at once.
 */
export const resumeFlow = onQueue((context, queue, session, fields) => {
  const { state } = context
  const { session: sender, sequence, from = 0 } = fields
  if (![sender, sequence, from].every(isCount)) return invalid('session, sequence or from is not a whole number')
  const named = state.flows.find({ session: sender as number, sequence: sequence as number })
  if (named === undefined || (named.queue !== queue && named.queueName !== queue.name))
    return { code: 'NotFound', message: `the queue '${queue.name}' has no such job in a flow, or the flow has ended` }
  const jobs = new Array<Job>(named.flow.jobs.length)
  for (const job of named.flow.jobs) jobs[job.end - 1 - job.depth] = job
  const dead: Job[] = []
  let next = from as number
  while (next < jobs.length && dead.length < JOBS_PER_COMMAND_MAX) {
    const job = jobs[next++]!
    if (job.handle !== undefined && !isInOwnQueue(job) && !isDropped(job)) dead.push(job)
  }
  state.workUnits += jobs.length + SINGLE_MESSAGE_WORK * dead.length
  for (const job of dead) {
    const rejection = denyReturn(state, session, job)
    if (rejection !== undefined) return rejection
  }
  const result = { count: 0, full: 0, next: next < jobs.length ? next : 0 }
  for (const job of dead) {
    const [source, target, letter] = [job.queue!, state.queues.get(job.queueName), find(job)]
    const { metadata } = letter.range
    if (target === undefined || target.group !== undefined || mustFailAgain(job)) continue
    if (letter.is !== 'ready' || source.backlog.expiresMsOf(metadata) <= state.timeMs) continue
    if (roomWithinLimits(state, target, withEstimatedSize(source, metadata)!.bytes) <= 0) result.full++
    else {
      removeWaiting(state, source, letter)
      transfer(context, { queue: source, isMove: false, at: '' }, target, letter.range)
      result.count++
    }
  }
  return { result }
})

function find({ queue, handle }: Job): Waiting {
  return queue!.backlog.find(rangeOfHandle(handle!), handle!)!
}

function mustFailAgain(job: Job): boolean {
  const hasFailed = (child: Job) => child.outcome !== 'completed' && !isInOwnQueue(child)
  return !job.continues && job.findChild(hasFailed) !== undefined
}

function denyReturn(state: State, session: Session, job: Job): Rejection | undefined {
  const { queue: origin, owner } = find(job).range.metadata!.deaths[0]!
  const mayTake =
    denyQueue(state, session, 'read', job.queue!.name) === undefined ||
    mayHaveDeadLettersOf(state, session.user, origin, owner)
  if (mayTake && denyQueue(state, session, 'write', job.queueName) === undefined) return undefined
  // The error message names no queue, since the user may not be allowed to see the job's queue.
  const needed = "'read' and 'write' for the queue of each failed job"
  return { code: 'Forbidden', message: `the user '${session.user}' needs the permissions ${needed} to resume the flow` }
}
