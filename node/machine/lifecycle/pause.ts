/**
 * A paused queue delivers nothing. Messages are still enqueued and requeued, and still expire. Messages in flight stay
 * with their consumers.
 */

import { markDirty, watchRemoval } from '../delivery/dispatch.ts'
import type { Queue, State } from '../state/state.ts'

/** Pauses the queue for `forMs`, or until it is resumed. Replaces the end time of a running pause. */
export function pauseQueue({ timers, timeMs }: State, queue: Queue, forMs: number | undefined): void {
  queue.isPaused = true
  if (forMs === undefined) timers.stop(queue.resumption)
  else timers.set(queue.resumption, timeMs + forMs)
}

export function resumeQueue(state: State, queue: Queue): void {
  queue.isPaused = false
  state.timers.stop(queue.resumption)
  markDirty(state, queue)
  // An empty Redis list is not deleted while it is paused, so check it now.
  if (queue.isTransient) watchRemoval(state, queue)
}
