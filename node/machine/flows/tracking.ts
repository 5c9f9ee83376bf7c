/**
 * Keeps the table of flows up to date as messages change their state or leave their queues. Nothing here changes a
 * queue, so any rule may call these functions. parents.ts releases or fails the parents after the entry's frames.
 */

import { limits } from '../../../wire/limits.ts'
import type { FlowJobState, FlowOutcome } from '../../../wire/model/flow.ts'
import { handleOf } from '../backlog/message-handle.ts'
import type { ErrorLocation } from '../backlog/message-metadata.ts'
import { type MessageRange, partOf } from '../backlog/order-key.ts'
import type { Consumer, Queue, State } from '../state/state.ts'
import { countFlowUsage, isHidden, keepResult, omissionOf } from './child-results.ts'
import { type Flow, type FlowJob, flowIdAt, JobSet } from './table.ts'

type Job = FlowJob<Queue>

/** The deliveries of one dispatch to one consumer. */
type Batch = Record<'indexes' | 'positions', readonly number[]> & { consumer: Consumer; firstDelivery: number }

/** Records the new state of those messages of the range that are jobs of a flow. `dueMs` is for delayed messages. */
export function trackFlowJobs(state: State, queue: Queue, range: MessageRange, is: FlowJobState, dueMs: number): void {
  const { flows, rules } = state
  if (!flows.byId.has(flowIdAt(range))) return
  for (let i = 0; i < range.count; i++) {
    const message = partOf(range, i, 1)
    const job = flows.at(queue, message)
    if (job === undefined) continue
    job.state = is
    job.consumer = 0
    job.purgesSeen = queue.flowJobs!.purges
    job.handle = is === 'running' ? undefined : is === 'delayed' ? { ...handleOf(message), dueMs } : handleOf(message)
    if (rules.resumesFlows) trackAttempts(state, job, range, range.metadata?.lastError)
  }
}

/** Records that the jobs at these log positions are running. One call covers a whole dispatch. */
export function trackDeliveries({ flows }: State, queue: Queue, batches: Iterable<Batch>): void {
  for (const { indexes, positions, consumer, firstDelivery } of batches) {
    for (const [i, index] of indexes.entries()) {
      const job = flows.at(queue, { index, position: positions[i]! })
      if (job === undefined) continue
      job.state = 'running'
      job.handle = undefined
      job.consumer = consumer.id
      job.delivery = firstDelivery + i
    }
  }
}

/** Iterates over the jobs that the consumer has in flight, each with its row in the consumer's unacked list. */
export function* jobsOfConsumer({ flows }: State, { open, queue }: Consumer): Iterable<[Job, row: number]> {
  for (let row = open.startRow; queue.flowJobs !== undefined && row < open.endRow; row++) {
    const job = open.isOpen(row) ? flows.at(queue, open.rangeAt(row, row + 1)) : undefined
    if (job !== undefined) yield [job, row]
  }
}

export function* jobsIn({ flows }: State, queue: Queue, range: MessageRange): Iterable<Job> {
  if (!flows.byId.has(flowIdAt(range))) return
  for (let i = 0; i < range.count; i++) {
    const job = flows.at(queue, partOf(range, i, 1))
    if (job !== undefined) yield job
  }
}

export function moveFlowJobs(state: State, queue: Queue, range: MessageRange, target: Queue): void {
  for (const job of jobsIn(state, queue, range)) {
    if (isInOwnQueue(job)) job.queueName = target.name
    setQueue(job, target)
  }
}

/**
 * Records the error of failing jobs. Call it before `finishJobs`. A parent that fails because of a child gets that
 * child's error.
 */
export function trackFailures(state: State, queue: Queue, range: MessageRange, error: ErrorLocation | undefined): void {
  for (const job of jobsIn(state, queue, range)) trackAttempts(state, job, range, error)
}

function trackAttempts(state: State, job: Job, range: MessageRange, error: ErrorLocation | undefined): void {
  if (job.outcome !== undefined) return
  job.attempts = range.attempts
  job.error = error && !isHidden(state, job.flow, job.queue!, range.metadata) ? error : undefined
}

/** Ends the jobs of purged dead letters. Purging a failed parent does not remove its descendants. */
export function dropJobsOf(state: State, queue: Queue, range: MessageRange): void {
  if (queue.flowJobs === undefined) return
  for (const job of jobsIn(state, queue, range)) finishJob(state, job, job.outcome ?? 'removed')
}

/**
 * Takes failed jobs out of their flows when a Redis client moves their dead letters to another list. A move back to the
 * list where a job failed is exempt. The client has consumed the dead letter, and its later LREM must not count as
 * completing the job.
 */
export function detachDeadJobs(state: State, queue: Queue, range: MessageRange, target: Queue): void {
  if (queue.flowJobs === undefined || !state.rules.resumesFlows) return
  for (const job of jobsIn(state, queue, range)) {
    if (!isInOwnQueue(job) && job.queueName !== target.name) finishJob(state, job, job.outcome!)
  }
}

/** Ends the jobs of these rows of the consumer's unacked list. Completed children keep their reported results. */
export function finishDeliveredJobs(
  state: State,
  { open, queue, jobs }: Consumer,
  firstRow: number,
  endRow: number,
  outcome: 'completed' | 'removed',
): void {
  for (let row = firstRow; row < endRow; row++) {
    const job = state.flows.at(queue, open.rangeAt(row, row + 1))
    if (job === undefined) continue
    if (outcome === 'completed' && isInOwnQueue(job) && job.parent?.queue !== undefined) {
      const result = jobs?.get(open.deliveryAt(row))?.value
      const omission =
        typeof result === 'object' && omissionOf(state, job.flow, queue, open.metadataAt(row), result.bytes)
      keepResult(state, job, omission || result)
    }
    finishJob(state, job, outcome)
  }
}

/**
 * Ends the queue's jobs that are in these states, when a purge or a deletion drops their messages. If the queue has
 * many jobs, they are only marked (`isDropped`), and a sweep ends them over several entries.
 */
export function dropFlowJobs(state: State, queue: Queue, states: readonly FlowJobState[]): void {
  const { flowJobs } = queue
  if (flowJobs === undefined) return
  flowJobs.purges++
  for (const each of states) flowJobs.lastPurge[each] = flowJobs.purges
  if (queue.deleted) queue.flowJobs = undefined
  if (flowJobs.size > limits.flowJobsPerSweepMax) return state.flows.requestSweep()
  state.workUnits += flowJobs.size
  finishDroppedJobs(state, flowJobs)
}

/** Whether a purge or a deletion has dropped the job's message, and the job has yet to be ended. */
export function isDropped({ queue, state, purgesSeen }: Job): boolean {
  return queue !== undefined && (queue.deleted || purgesSeen < queue.flowJobs!.lastPurge[state])
}

/**
 * Ends the jobs whose messages were dropped by a purge or a queue's deletion. A failed parent keeps its descendants, so
 * that purging dead letters does not delete work in other queues.
 */
export function finishDroppedJobs(state: State, jobs: Iterable<Job>): void {
  for (const job of jobs) if (isDropped(job)) finishJob(state, job, job.outcome ?? 'removed')
}

/** Whether the job's message is in the queue in which the job runs, and not in a dead-letter queue. */
export function isInOwnQueue({ queue, queueName }: Job): boolean {
  return queue?.name === queueName
}

export function finishJob(state: State, job: Job, outcome: FlowOutcome, deadLetters?: Queue): void {
  const { flow } = job
  const isFirstOutcome = job.outcome === undefined
  if (job.keepsFlow) flow.active--
  if (isFirstOutcome || (outcome === 'completed' && isInOwnQueue(job))) job.outcome = outcome
  setQueue(job, deadLetters)
  if (deadLetters === undefined) countFlowUsage(state, flow, 1, 0)
  if (job.outcome === 'completed' || job.outcome === 'removed') job.error = undefined
  if (outcome === 'removed' && job.isParent) {
    job.isCancelled = state.rules.resumesFlows
    job.nextRemoval = job.number + 1
    state.flows.due.put(job)
  }
  if (job.keepsFlow) flow.active++
  if (isFirstOutcome && job.parent !== undefined) job.parent.unfinished--
  if (job.parent !== undefined && (isFirstOutcome || isBlockedAgain(job.parent))) notifyParent(state, job.parent, job)
  if (flow.active === 0) deleteFlow(state, flow)
}

/**
 * Tells a parent that one of its children has ended. If several children fail, the lowest job number is recorded. The
 * result must not depend on the order of the calls, since a purge ends jobs in an arbitrary order.
 */
function notifyParent({ flows }: State, parent: Job, { outcome, number }: Job): void {
  const isFatal = outcome !== 'completed' && !parent.continues
  if (isFatal) parent.failedChild = Math.min(parent.failedChild || number, number)
  if (!isBlocked(parent) || (!isFatal && parent.unfinished > 0)) return
  if (outcome === 'completed' && parent.failedChild === 0 && !isBlockedAgain(parent)) flows.unblocked.push(parent)
  else flows.due.put(parent)
}

export function isBlocked(job: Job | undefined): boolean {
  return job?.queue !== undefined && job.state === 'blocked' && !isDropped(job)
}

/** Whether a redriven or requeued parent job is waiting for its children again. */
export function isBlockedAgain(job: Job): boolean {
  return (job.mustRecheck || job.outcome !== undefined) && isBlocked(job)
}

/** Marks a removed job as having no more descendants to remove. This may delete its flow. */
export function endRemoval(state: State, job: Job): void {
  if (job.keepsFlow) job.flow.active--
  job.nextRemoval = 0
  if (job.keepsFlow) job.flow.active++
  if (job.slot >= 0) state.flows.due.remove(job)
  if (job.flow.active === 0 && job.isCancelled) deleteFlow(state, job.flow)
}

export function setQueue(job: Job, queue: Queue | undefined): void {
  const previous = job.queue
  if (previous?.flowJobs?.delete(job) && previous.flowJobs.size === 0) previous.flowJobs = undefined
  job.queue = queue
  job.handle = undefined
  if (queue === undefined) return
  queue.flowJobs ??= new JobSet()
  queue.flowJobs.add(job)
  job.purgesSeen = queue.flowJobs.purges
}

function deleteFlow(state: State, flow: Flow<Queue>): void {
  let counted = 0
  for (const job of flow.jobs) {
    if (job.queue === undefined) counted++
    else setQueue(job, undefined)
    if (job.slot >= 0) state.flows.due.remove(job)
  }
  countFlowUsage(state, flow, -counted, -flow.resultBytes)
  state.flows.delete(flow)
}
