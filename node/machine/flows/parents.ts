/** Releases and fails the parents in flows, and removes the descendants of removed parents. */

import { limits } from '../../../wire/limits.ts'
import { FLOW_MESSAGE_WORK, FLOW_WORK_PER_ENTRY_MAX } from '../base/constants.ts'
import { makeDeadLetters } from '../delivery/dead-letters.ts'
import { watchRemoval } from '../delivery/dispatch.ts'
import { enqueue, enqueueDelayed } from '../delivery/enqueue.ts'
import { storeChildFailure } from '../delivery/results.ts'
import { rangeOfHandle, removeWaiting } from '../lifecycle/single-messages.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Queue, State } from '../state/state.ts'
import { awaitsChild } from './redriven.ts'
import type { FlowJob } from './table.ts'
import { finishDroppedJobs, finishJob, isBlocked, isBlockedAgain, isDropped } from './tracking.ts'

/** Runs after the frames of each entry. All work has a budget, and later entries continue it (`Machine.nextTimerMs`). */
export function continueFlows(context: ApplyContext): void {
  const { unblocked, due } = context.state.flows
  sweep(context.state)
  for (let work = 0; work < FLOW_WORK_PER_ENTRY_MAX && due.first !== undefined; ) {
    const job = due.first
    if (job.nextRemoval > 0) work += removeNextDescendant(context.state, job)
    else {
      due.remove(job)
      if (isBlockedAgain(job)) work += job.end - job.number
      unblock(context, job)
      work += FLOW_MESSAGE_WORK
    }
  }
  if (unblocked.length === 0) return
  for (const job of unblocked.splice(0, limits.flowReleasesPerEntryMax)) unblock(context, job)
  for (const job of unblocked.splice(0)) if (isBlocked(job)) due.put(job)
}

/** Ends the dropped jobs of the next flows, and has their redriven parents checked. */
function sweep(state: State): void {
  for (let visited = 0; state.flows.sweeps > 0 && visited < limits.flowJobsPerSweepMax; ) {
    const jobs = state.flows.nextToSweep()?.jobs ?? []
    visited += jobs.length
    finishDroppedJobs(state, jobs)
    for (const job of jobs) if (isBlockedAgain(job)) state.flows.due.put(job)
  }
}

/** Enqueues a blocked parent, or dead-letters it if a child has failed. */
function unblock(context: ApplyContext, job: FlowJob<Queue>): void {
  if (!isBlocked(job)) return
  const isRetry = job.outcome !== undefined && job.failedChild === 0
  if (isRetry && awaitsChild(context.state, job)) return
  const queue = job.queue!
  const { range, remove } = queue.backlog.findBlocked(rangeOfHandle(job.handle!))!
  remove()
  // Unlike a delayed message, a redriven parent has dead-letter records to keep.
  if (isRetry) return enqueue(context, queue, { ...range, ...context.nextOrderKey(1) })
  if (job.failedChild === 0) return enqueueDelayed(context, queue, range)
  const { id, queueName, outcome } = job.flow.jobs[job.failedChild]!
  const child = { session: id.session, sequence: id.sequence, queue: queueName, outcome: outcome! }
  queue.settled++
  context.state.totals.died++
  storeChildFailure(context, queue, job.id, range, child)
  makeDeadLetters(context, queue, range, 'failed', undefined, undefined, child)
  watchRemoval(context.state, queue)
}

/**
 * Removes the next descendant unless it runs or has ended, and returns the work done. Parents come before their
 * children, so no descendant becomes a dead letter.
 */
function removeNextDescendant(state: State, removed: FlowJob<Queue>): number {
  const job = removed.flow.jobs[removed.nextRemoval++]!
  if (removed.nextRemoval === removed.end) endRemoval(state, removed)
  const { queue, handle, outcome } = job
  if (outcome !== undefined || handle === undefined || isDropped(job)) return 1
  removeWaiting(state, queue!, queue!.backlog.find(rangeOfHandle(handle), handle)!)
  state.totals.dropped++
  finishJob(state, job, 'removed')
  // The removal that is under way covers this job's descendants too.
  endRemoval(state, job)
  return FLOW_MESSAGE_WORK
}

function endRemoval({ flows }: State, job: FlowJob<Queue>): void {
  job.nextRemoval = 0
  if (job.slot >= 0) flows.due.remove(job)
}
