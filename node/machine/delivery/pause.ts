/**
 * Pauses of queues. While a queue is paused, nobody gets a message from it. Messages still join it, expire there and come
 * back to it, and what consumers hold already stays with them.
 */

import type { Queue, State } from '../state/state.ts'
import { mark } from './dispatch.ts'

/** The pause ends after `forMs`, or when somebody ends it. A queue that is paused already gets this time instead. */
export function pauseQueue({ timers, timeMs }: State, queue: Queue, forMs: number | undefined): void {
  queue.isPaused = true
  if (forMs === undefined) timers.stop(queue.resumption)
  else timers.set(queue.resumption, timeMs + forMs)
}

export function resumeQueue(state: State, queue: Queue): void {
  queue.isPaused = false
  state.timers.stop(queue.resumption)
  mark(state, queue)
}
