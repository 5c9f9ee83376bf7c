/**
 * Scheduled messages: they are published for a wall-clock time, and enqueued at that time. The wall clock may go back,
 * so these messages have their own heap and timers, separate from those that run on machine time.
 */
import { limits } from '../../../wire/limits.ts'
import type { CommonAttributes } from '../../../wire/message/attributes.ts'
import { type MessageRange, withMetadata } from '../backlog/order-key.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { MessageWork } from '../state/message-work.ts'
import type { Rejection } from '../state/outcomes.ts'
import type { Queue, State } from '../state/state.ts'
import { markDirty } from './dispatch.ts'
import { enqueueDelayed, pendingMetadata } from './enqueue.ts'
import { trackJobs } from './job-tracking.ts'

export function scheduleRejection(
  { clockMs }: State,
  { delayMs, deliverAtMs }: CommonAttributes,
): Rejection | undefined {
  if (deliverAtMs === undefined) return undefined
  if (delayMs !== undefined) return { code: 'Validation', message: 'a message has delayMs or deliverAt, not both' }
  if (deliverAtMs - clockMs <= limits.ageMsMax) return undefined
  return { code: 'Validation', message: 'deliverAt is more than a year ahead' }
}

/** Holds the messages until the wall clock reaches `atMs`. Their TTL counts from then. */
export function schedule(
  state: State,
  queue: Queue,
  range: MessageRange,
  atMs: number,
  ttlMs: number | undefined,
): void {
  trackJobs(state, queue, range, 'delayed', atMs)
  queue.backlog.schedule(withMetadata(range, pendingMetadata(range.metadata, ttlMs)), atMs)
  state.clockTimers.setNoLater(queue.schedule, atMs)
}

/** Enqueues the scheduled messages that are due, within `most` units of work. Returns the work done. */
export function enqueueScheduled(context: ApplyContext, queue: Queue, most: number): number {
  const { clockMs, clockTimers } = context.state
  const { backlog } = queue
  const work = new MessageWork(context.state, queue, most)
  while (work.room > 0 && backlog.scheduledMs <= clockMs) {
    enqueueDelayed(context, queue, work.add(backlog.takeScheduled(work.room)))
  }
  if (backlog.scheduledMs === Number.POSITIVE_INFINITY) clockTimers.stop(queue.schedule)
  else clockTimers.set(queue.schedule, backlog.scheduledMs)
  markDirty(context.state, queue)
  return work.done
}
