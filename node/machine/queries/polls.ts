/**
 * Tells a node whether it may answer a poll from its replica, without a log entry. Machine time stands still between
 * entries, so these queries take the cluster's present wall-clock time, `clockMs`.
 */
import { idleMsMaxOf } from '../lifecycle/queue-expiry.ts'
import type { Queue, State } from '../state/state.ts'
import { readyIn } from './groups.ts'

/**
 * How far this node's estimate of the cluster's clock may be behind the last entry, since estimates differ slightly. If
 * it is further behind, the clock was set back, and the time since that entry is unknown.
 */
const CLOCK_ERROR_MS_MAX = 50

/** Whether a poll of the queue must go through the log now, or else the queue could expire too soon after it. */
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
 * Returns the machine time that an entry would get now, or infinity if that is unknown. Wall-clock times are whole
 * milliseconds, so up to one more may have passed.
 */
function machineTimeAt(state: State, clockMs: number): number {
  const elapsedMs = clockMs - state.clockMs
  return elapsedMs < -CLOCK_ERROR_MS_MAX ? Number.POSITIVE_INFINITY : state.timeMs + Math.max(0, elapsedMs) + 1
}
