/**
 * The rules for a job of a flow that is redriven, moved or requeued. These are the only cases in which a parent can be
 * ready while one of its children is incomplete. The checks here keep such a parent from being delivered before its
 * children end (ADR 55).
 */

import { resetForMove, withTransfer } from '../backlog/message-metadata.ts'
import { type MessageRange, partOf } from '../backlog/order-key.ts'
import { MOVED_BACK } from '../backlog/priority-level.ts'
import { block, enqueue } from '../delivery/enqueue.ts'
import { forgetFailures } from '../delivery/results.ts'
import { rangeOfHandle, removeWaiting } from '../delivery/waiting.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { JobIds } from '../state/dedup/job-ids.ts'
import { queueIdOf } from '../state/dedup/key.ts'
import type { Queue, Redrive, State } from '../state/state.ts'
import { type Flow, type FlowJob, flowIdAt } from './table.ts'
import { finishJob, isBlocked, isDropped, isInOwnQueue, jobsIn, jobsOfConsumer } from './tracking.ts'

type Job = FlowJob<Queue>

/** Enqueues redriven or moved messages. A returning parent is blocked unless all its children have completed. */
export function enqueueTransferred(
  context: ApplyContext,
  queue: Queue,
  range: MessageRange,
  { isMove, continuesParents }: Pick<Redrive, 'isMove'> & Partial<Pick<Redrive, 'continuesParents'>>,
): void {
  const { state } = context
  const { resumesFlows } = state.rules
  if (range.metadata?.isDead || (isMove && !resumesFlows) || !state.flows.byId.has(flowIdAt(range)))
    return enqueue(context, queue, range)
  for (let i = 0; i < range.count; i++) {
    const message = partOf(range, i, 1)
    const job = state.flows.at(queue, message)
    const isReturning = job !== undefined && (job.outcome !== undefined || !resumesFlows)
    if (isReturning && resumesFlows) reopen(state, job)
    if (isReturning && job.parent === undefined) holdIdAgain(state, queue, job.flow, message)
    if (isReturning && continuesParents && job.isParent) job.continues = true
    if (isReturning && hasIncompleteChild(job)) blockAgain(state, job, message)
    else enqueue(context, queue, message)
  }
}

/**
 * Gives the unique root job of a flow its dedup id back when the job returns to its original queue. A newer job that
 * holds the id keeps it. The limits on dedup ids are not checked here, since the number of flow jobs is limited anyway.
 */
function holdIdAgain(state: State, queue: Queue, flow: Flow<Queue>, { index, position }: MessageRange): void {
  const { uniqueKey: name, session, sequence, creator: user } = flow
  if (name === '' || queueIdOf(name) !== queue.id || queue.jobIds?.get(name) !== undefined) return
  queue.jobIds ??= new JobIds(queue, state.dedup.accounts)
  queue.jobIds.add({ name, session, sequence, user, index, position, state: 'waiting', handle: undefined })
}

export function hasIncompleteChild(job: Job): boolean {
  return job.findChild(({ outcome }) => outcome !== 'completed') !== undefined
}

/** Marks a job as unfinished again, after its dead letter has become an ordinary message of `job.queue`. */
function reopen(state: State, job: Job): void {
  const { flow, parent } = job
  if (!job.keepsFlow) flow.active++
  job.outcome = undefined
  job.queueName = job.queue!.name
  job.failedChild = 0
  job.mustRecheck = false
  if (parent === undefined) return
  parent.unfinished++
  if (parent.failedChild === job.number) parent.failedChild = 0
  if (isBlocked(parent)) parent.mustRecheck = true
  else if (parent.outcome === undefined) recall(state, parent)
}

/** Makes an enqueued parent wait for its children again. A parent in flight is blocked only when it is requeued. */
function recall(state: State, job: Job): void {
  const { queue, handle } = job
  job.mustRecheck = true
  if (handle === undefined || isDropped(job)) return
  const found = queue!.backlog.find(rangeOfHandle(handle), handle)!
  removeWaiting(state, queue!, found)
  blockReleased(state, job, found.range)
}

/** Makes a parent that was already enqueued wait for its children again, and resets its attempts and TTL. */
function blockReleased(state: State, job: Job, message: MessageRange): void {
  const { transfer, ttlMs = Number.POSITIVE_INFINITY } = message.metadata ?? {}
  const reset = resetForMove(message.metadata)
  const metadata = transfer === undefined ? reset : withTransfer(reset, transfer)
  blockAgain(state, job, { ...message, attempts: 0, metadata }, Number.isFinite(ttlMs) ? ttlMs : undefined)
}

/**
 * Puts a parent job back on its queue's blocked list, and schedules a check of its children. The caller must have taken
 * the message out of its previous list.
 */
function blockAgain(state: State, job: Job, message: MessageRange, ttlMs?: number): void {
  forgetFailures(state, job.queue!, message)
  block(state, job.queue!, message, ttlMs)
  job.failedChild = 0
  job.mustRecheck = state.rules.resumesFlows
  state.flows.due.put(job)
}

/**
 * Returns a test for whether a parent must still wait for a child. It must if the child is unfinished, or if a running
 * redrive or move may bring the child's dead letter back.
 */
export function pendingTest({ redrives, rules }: State): (child: Job) => boolean {
  const sources = new Set<Queue | undefined>()
  for (const { queue, isDone, isMove } of redrives.values())
    if (!isDone && (!isMove || rules.resumesFlows)) sources.add(queue)
  return (child) => isDropped(child) || isInOwnQueue(child) || sources.has(child.queue)
}

/** Whether one of these messages is a parent or a cancelled job. The callers handle such messages one by one. */
export function hasParentOrCancelledJob(state: State, queue: Queue, range: MessageRange): boolean {
  if (!state.rules.resumesFlows) return false
  for (const job of jobsIn(state, queue, range)) if (job.isCancelled || job.isParent) return true
  return false
}

/**
 * Call it before a delivered message is requeued. Returns true if the message is a flow's job that must not be
 * requeued, and has been handled here. A cancelled job is ended, and a parent that must wait for a child is blocked.
 */
export function withholdFromRetry(state: State, queue: Queue, message: MessageRange): boolean {
  const job = state.flows.at(queue, message)
  if (job === undefined || !(job.isCancelled || (job.mustRecheck && job.outcome === undefined))) return false
  queue.backlog.release(message.metadata, 1)
  if (job.isCancelled) {
    state.totals.dropped++
    state.recorder?.left(queue, message, 'cancelled')
    finishJob(state, job, 'removed')
  } else blockReleased(state, job, message)
  return true
}

/** At the upgrade to machine version 7, reopens jobs that were redriven earlier, and blocks parents that must wait. */
export function reopenReturnedJobs(state: State): void {
  const running = new Set<Job>()
  for (const consumer of state.consumers.values()) {
    for (const [job, row] of jobsOfConsumer(state, consumer))
      if (!consumer.open.metadataAt(row)?.isDead) running.add(job)
  }
  for (const { jobs } of state.flows.byId.values()) {
    for (const job of jobs) {
      if (job.outcome === undefined || job.queue === undefined || isDropped(job)) continue
      // Skip jobs whose message is a dead letter. Any `handle.list` other than `MOVED_BACK` means a dead letter here.
      // It cannot be a list of messages with a TTL, since a redriven message has no TTL.
      const { handle } = job
      if (handle === undefined ? !running.has(job) : (handle.list ?? MOVED_BACK) !== MOVED_BACK) continue
      reopen(state, job)
      if (hasIncompleteChild(job) || isBlocked(job)) recall(state, job)
    }
  }
}
