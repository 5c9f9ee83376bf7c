/**
 * Tells a node whether it may answer a poll from its replica, without a log entry. Machine time stands still between
 * entries, so these queries take the cluster's present wall-clock time, `clockMs`.
 */
import { idleMsMaxOf } from '../lifecycle/queue-expiry.ts'
import type { Queue, State } from '../state/state.ts'
import { readyIn } from './groups.ts'

/**
 * The tolerance for a node's estimate of the cluster's clock. If the estimate is more than this behind the last log
 * entry's time, the clock must have been set back. The time since that entry is then unknown.
 */
const CLOCK_ERROR_MS_MAX = 50

/**
 * Whether a poll must go through the log to restart the queue's idle expiry. Otherwise the queue could expire early.
 */
export function needsRenewal(state: State, queue: Queue, clockMs: number): boolean {
  const idleMs = idleMsMaxOf(state, queue)
  // While the queue is in use, its expiry timer is stopped (`atMs` is infinity), so it needs no renewal.
  return idleMs !== undefined && queue.idleExpiry.atMs < machineTimeAt(state, clockMs) + idleMs
}

/**
 * Whether the queue is certainly empty, so that a poll can be answered without a log entry. Returns false while a timer
 * or deferred work is due, since running it could add a ready message to the queue.
 */
export function isEmptyAt(state: State, queue: Queue, clockMs: number): boolean {
  if (readyIn(queue) > 0 || state.work.size > 0) return false
  const { timers, clockTimers } = state
  const [timerMs, scheduledMs] = [timers.first?.atMs, clockTimers.first?.atMs]
  return (timerMs === undefined || timerMs > machineTimeAt(state, clockMs)) && (scheduledMs ?? Infinity) > clockMs + 1
}

/**
 * Returns the machine time that a new log entry would get now, or infinity if that is unknown. It adds 1 ms, because
 * wall-clock times are rounded to whole milliseconds.
 */
function machineTimeAt(state: State, clockMs: number): number {
  const elapsedMs = clockMs - state.clockMs
  return elapsedMs < -CLOCK_ERROR_MS_MAX ? Number.POSITIVE_INFINITY : state.timeMs + Math.max(0, elapsedMs) + 1
}
