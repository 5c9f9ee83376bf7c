/**
 * Forwards each change of a message's state to the two tables that track individual jobs. One table holds flows, and
 * the other holds the dedup ids of unique and debounced jobs. For a queue without such jobs, a call costs only two
 * checks. The recorder is told here of the messages that leave a queue, since they all pass these functions.
 */

import type { FlowJobState, FlowOutcome } from '../../../wire/model/flow.ts'
import type { MessageRange } from '../backlog/order-key.ts'
import { dropFlowJobs, finishJob, jobsIn, moveFlowJobs, trackFlowJobs } from '../flows/tracking.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Queue, State } from '../state/state.ts'

/** Records the new state of the jobs among these messages. `dueMs` is for delayed messages. */
export function trackJobs(state: State, queue: Queue, range: MessageRange, is: FlowJobState, dueMs = 0): void {
  queue.jobIds?.track(range, is, dueMs)
  if (queue.flowJobs !== undefined) trackFlowJobs(state, queue, range, is, dueMs)
}

/**
 * Call it when a message was stored or has become due. If it is a debounced job that is now ready behind superseded
 * jobs, it is noted for superseded.ts, and the result is true.
 */
export function noteSuccessor(
  context: ApplyContext,
  queue: Queue,
  message: Pick<MessageRange, 'index' | 'position'>,
): boolean {
  const job = queue.jobIds?.at(message)
  if (job?.key === undefined || job.state !== 'waiting' || queue.jobIds!.superseded(job.name).length === 0) return false
  context.readySuccessors ??= new Map()
  context.readySuccessors.set(job, queue)
  return true
}

/** Updates the tables of flows and unique jobs for a move or redrive. Call it before enqueuing in `target`. */
export function moveJobs(state: State, queue: Queue, range: MessageRange, target: Queue): void {
  state.recorder?.left(queue, range, 'moved')
  if (target !== queue) queue.jobIds?.free(range, target.jobIds)
  if (queue.flowJobs !== undefined) moveFlowJobs(state, queue, range, target)
}

/** Ends the jobs whose messages leave the queue. Call it before their dead letters are enqueued in `deadLetters`. */
export function finishJobs(
  state: State,
  queue: Queue,
  range: MessageRange,
  why: FlowOutcome | 'cancelled',
  deadLetters?: Queue,
): void {
  state.recorder?.left(queue, range, why)
  queue.jobIds?.free(range)
  if (queue.flowJobs === undefined) return
  const outcome = why === 'cancelled' ? 'removed' : why
  for (const job of jobsIn(state, queue, range)) finishJob(state, job, outcome, deadLetters)
}

/** Ends the queue's jobs that are in these states, when a purge or a deletion drops their messages. */
export function dropJobs(state: State, queue: Queue, states: readonly FlowJobState[]): void {
  if (queue.jobIds !== undefined) state.workUnits += queue.jobIds.freeAll(states)
  dropFlowJobs(state, queue, states)
}
