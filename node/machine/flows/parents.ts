/** Releases and fails the parents in flows, and removes the descendants of removed parents. */

import { limits } from '../../../wire/limits.ts'
import type { FailedChild } from '../../../wire/model/flow.ts'
import { Protocol } from '../../../wire/model/protocol-defaults.ts'
import { FLOW_MESSAGE_WORK, FLOW_WORK_PER_ENTRY_MAX } from '../base/constants.ts'
import { makeDeadLetters } from '../delivery/dead-letters.ts'
import { watchRemoval } from '../delivery/dispatch.ts'
import { enqueue, enqueueDelayed } from '../delivery/enqueue.ts'
import { storeFailure } from '../delivery/results.ts'
import { rangeOfHandle, removeWaiting } from '../delivery/waiting.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { currentAttachment, type Queue, type State } from '../state/state.ts'
import { pendingTest } from './returns.ts'
import type { FlowJob } from './table.ts'
import { endRemoval, finishDroppedJobs, finishJob, isBlocked, isBlockedAgain, isDropped } from './tracking.ts'

/**
 * Does the pending work of flows, such as releasing parents. It runs after the frames of each log entry. Work beyond
 * the entry's budget continues in later entries (see `Machine.nextTimerMs`).
 */
export function continueFlows(context: ApplyContext): void {
  const { unblocked, due } = context.state.flows
  sweep(context.state)
  for (let work = 0; work < FLOW_WORK_PER_ENTRY_MAX && due.first !== undefined;) {
    const job = due.first
    if (job.nextRemoval > 0) work += removeNextDescendant(context, job)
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

/**
 * Continues the sweep over all flows. It ends jobs whose messages were purged. It also schedules a check of each parent
 * that has gone back to waiting for its children.
 */
function sweep(state: State): void {
  for (let visited = 0; state.flows.sweeps > 0 && visited < limits.flowJobsPerSweepMax;) {
    const jobs = state.flows.nextToSweep()?.jobs ?? []
    visited += jobs.length
    finishDroppedJobs(state, jobs)
    for (const job of jobs) if (isBlockedAgain(job)) state.flows.due.put(job)
  }
}

/** Enqueues a blocked parent, or dead-letters it if a child has failed, unless it still has to wait. */
function unblock(context: ApplyContext, job: FlowJob<Queue>): void {
  if (!isBlocked(job)) return
  const { state } = context
  if (isBlockedAgain(job) && job.failedChild === 0) {
    const isPending = pendingTest(state)
    if (state.rules.resumesFlows && !job.continues)
      job.failedChild = job.findChild((child) => child.outcome !== 'completed' && !isPending(child))?.number ?? 0
    if (job.failedChild === 0 && job.findChild(isPending) !== undefined) return
  }
  const queue = job.queue!
  const { range, remove } = queue.backlog.findBlocked(rangeOfHandle(job.handle!))!
  remove()
  job.mustRecheck = false
  if (job.failedChild === 0) {
    // A redriven or moved parent must keep its dead-letter records, which `enqueueDelayed` would drop.
    if (range.metadata?.transfer === undefined) enqueueDelayed(context, queue, range)
    else enqueue(context, queue, { ...range, ...context.nextOrderKey(1) })
    return
  }
  const failed = job.flow.jobs[job.failedChild]!
  const first = firstFailure(state, failed)
  const child = { ...describeFailure(failed), ...(first !== failed && { cause: describeFailure(first) }) }
  queue.settled++
  state.totals.died++
  storeFailure(context, queue, job.id, range, { attempt: 0, child, error: first.error })
  makeDeadLetters(context, queue, range, 'failed', first.error, { protocol: Protocol.sdk }, undefined, child)
  watchRemoval(state, queue)
}

/** Returns the job with which the failure of this child began: the child itself, or one of its descendants. */
function firstFailure({ rules }: State, child: FlowJob<Queue>): FlowJob<Queue> {
  let first = child
  while (rules.resumesFlows && first.outcome === 'failed' && first.attempts === 0 && first.failedChild > 0)
    first = child.flow.jobs[first.failedChild]!
  return first
}

function describeFailure({ id, queueName, outcome }: FlowJob<Queue>): FailedChild {
  return { ...id, queue: queueName, outcome: outcome! }
}

/**
 * Removes the next descendant of a removed job, or cancels the descendant if it is in flight. Returns the work done.
 * Parents are removed before their children, so no removal makes a parent fail and become a dead letter.
 */
function removeNextDescendant(context: ApplyContext, removed: FlowJob<Queue>): number {
  const { state } = context
  const job = removed.flow.jobs[removed.nextRemoval]!
  const { queue, handle, outcome } = job
  // From machine version 7 on, dead letters are removed too, since a redrive would run them.
  const isThere = (outcome === undefined || state.rules.resumesFlows) && queue !== undefined && !isDropped(job)
  if (isThere && handle === undefined && state.rules.resumesFlows) cancelDelivery(context, job)
  const isLast = ++removed.nextRemoval === removed.end
  if (isThere && handle !== undefined) {
    const found = queue.backlog.find(rangeOfHandle(handle), handle)!
    state.recorder?.left(queue, found.range, 'cancelled')
    removeWaiting(state, queue, found)
    state.totals.dropped++
    finishJob(state, job, 'removed')
    // Start no separate removal of this job's descendants, since the ancestor's removal covers them.
    endRemoval(state, job)
  }
  if (isLast) endRemoval(state, removed)
  return isThere && handle !== undefined ? FLOW_MESSAGE_WORK : 1
}

/** Cancels an in-flight job, so that it is not retried. The client returns it at once unless a handler has started. */
function cancelDelivery({ state, effects }: ApplyContext, job: FlowJob<Queue>): void {
  job.isCancelled = true
  const consumer = state.consumers.get(job.consumer)
  const to = consumer && currentAttachment(consumer.session)
  if (to !== undefined)
    effects.push({ type: 'removed', to, consumer: job.consumer, delivery: job.delivery, unlessStarted: true })
}
