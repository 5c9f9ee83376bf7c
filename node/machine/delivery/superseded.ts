/**
 * Keeps a failing debounced job from blocking its successor (ADR 63). A debounced job that was delivered cannot be
 * replaced, so a newer job only takes its dedup id. The older job is then *superseded*. It gets no further retry once
 * the newer job is ready and has the same key.
 *
 * The job may fail after its successor has become ready, which end-delivery.ts handles. This file handles the opposite
 * order.
 */

import type { MessageRange } from '../backlog/order-key.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { IdHolder } from '../state/dedup/job-ids.ts'
import type { Queue } from '../state/state.ts'
import { makeDeadLetters } from './dead-letters.ts'
import { storeFailure } from './results.ts'
import { rangeOfHandle, removeWaiting } from './waiting.ts'

/**
 * Whether this delivered message is a superseded job whose successor waits behind it. A successor that has only just
 * become ready is left to `deadLetterSuperseded`, so that the order of an entry's timers does not matter.
 */
export function blocksSuccessor({ readySuccessors }: ApplyContext, { jobIds }: Queue, message: MessageRange): boolean {
  const job = jobIds?.at(message)
  const successor = job?.isSuperseded ? jobIds!.readyHolder(job.name) : undefined
  return successor !== undefined && successor.key === job!.key && !readySuccessors?.has(successor)
}

/**
 * Dead-letters the superseded jobs that wait for a retry ahead of the successors that have just become ready. It runs
 * after the timers and after each frame, since the order key of a dead letter sorts after the messages of its frame.
 *
 * A key that has several deliveries at once may have several such jobs. Only the oldest is taken, which bounds the work
 * and makes room for the successor.
 */
export function deadLetterSuperseded(context: ApplyContext): void {
  const failed: { readonly queue: Queue; readonly job: IdHolder }[] = []
  for (const [successor, queue] of context.readySuccessors ?? []) {
    if (queue.jobIds?.readyHolder(successor.name) !== successor) continue
    const jobs = queue.jobIds.superseded(successor.name).filter(({ key, retry }) => retry && key === successor.key)
    if (jobs.length > 0) failed.push({ queue, job: jobs.sort(byLogPosition)[0]! })
  }
  context.readySuccessors = undefined
  for (const { queue, job } of failed.sort((a, b) => byLogPosition(a.job, b.job))) deadLetter(context, queue, job)
}

function deadLetter(context: ApplyContext, queue: Queue, job: IdHolder): void {
  const { state } = context
  const handle = job.retry!
  const wanted = rangeOfHandle(handle)
  // Look a delayed job up directly, since `find` would scan all messages that wait for a retry.
  const found =
    handle.dueMs === undefined ? queue.backlog.find(wanted, handle)! : queue.backlog.findRetrying(wanted, handle.dueMs)!
  const { range } = found
  const error = range.metadata!.lastError
  removeWaiting(state, queue, found)
  queue.settled++
  state.totals.died++
  storeFailure(context, queue, job, range, { attempt: range.attempts, error })
  makeDeadLetters(context, queue, range, 'failed', error)
}

function byLogPosition(a: IdHolder, b: IdHolder): number {
  return a.index - b.index || a.position - b.position
}
