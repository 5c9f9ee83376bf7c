/**
 * Appends messages to a queue: published ones, delayed ones that are due, dead letters, and redriven dead letters.
 * Their TTL counts from then.
 */
import type { Overflow } from '../../../wire/model/queue-settings.ts'
import { type History, newlyJoined, withJoinTime, withTtl } from '../backlog/message-metadata.ts'
import { type MessageRun, withHistory } from '../backlog/order-key.ts'
import type { Step } from '../state/apply-context.ts'
import { type Queue, type State, settingOf } from '../state/state.ts'
import { mark } from './dispatch.ts'

/** Enqueues the messages. They expire after `ttlMs`, or after the queue's TTL if that is shorter. */
export function joinQueue(step: Step, queue: Queue, run: MessageRun, ttlMs = Number.POSITIVE_INFINITY): void {
  const { state } = step
  const queueTtlMs = ttlOf(state, queue)
  const shortestMs = Math.min(ttlMs, queueTtlMs)
  if (shortestMs === Number.POSITIVE_INFINITY) {
    queue.backlog.append(run)
  } else {
    const history = timedHistory(state, run.history, ttlMs, queueTtlMs)
    queue.backlog.append(withHistory(run, history))
    state.timers.setNoLater(queue.expiry, queue.backlog.expiresMsOf(history))
    if (shortestMs === 0) {
      step.passed ??= new Set()
      step.passed.add(queue)
    }
  }
  joined(step, queue, run.count)
}

/** The queue's TTL may change, so the message stores when it was enqueued, and not when that TTL ends. */
function timedHistory(
  { rules, timeMs }: State,
  history: History | undefined,
  ttlMs: number,
  queueTtlMs: number,
): History | undefined {
  if (!rules.appliesTtlChanges) return withTtl(history, Math.min(ttlMs, queueTtlMs), timeMs)
  const own = ttlMs === Number.POSITIVE_INFINITY ? history : withTtl(history, ttlMs, timeMs)
  return queueTtlMs === Number.POSITIVE_INFINITY ? own : withJoinTime(own, timeMs)
}

/** Updates the queue's counter and schedules dispatch after `count` messages were enqueued. */
export function joined(step: Step, queue: Queue, count: number): void {
  const { state } = step
  queue.published += count
  if (overflowOf(state, queue) === 'drop-oldest') step.crowded.add(queue)
  mark(state, queue)
}

/** Holds the messages until the delay is over. Their TTL counts from then. */
export function postpone(
  state: State,
  queue: Queue,
  run: MessageRun,
  delayMs: number,
  ttlMs: number | undefined,
): void {
  const dueMs = state.timeMs + delayMs
  queue.backlog.postpone(withHistory(run, waitingHistory(run.history, ttlMs)), dueMs)
  state.timers.setNoLater(queue.release, dueMs)
}

/** The metadata of messages that are not enqueued yet. It stores their TTL, which has not started. */
export function waitingHistory(history: History | undefined, ttlMs: number | undefined): History | undefined {
  return ttlMs === undefined ? history : { ...withTtl(history, ttlMs, 0), expiresMs: Number.POSITIVE_INFINITY }
}

/** Enqueues delayed or scheduled messages that are due. */
export function joinLate(step: Step, queue: Queue, run: MessageRun): void {
  const { index, position, count, attempts } = run
  const { orderIndex, orderNumber } = step.join(count)
  const history = newlyJoined(run.history)
  joinQueue(step, queue, { index, position, count, attempts, orderIndex, orderNumber, history }, run.history?.ttlMs)
}

/** What happens when the queue is full. Runs for each publish, as `ttlOf` does. */
export function overflowOf(state: State, queue: Queue): Overflow | undefined {
  if (state.overrides.size === 0) return queue.settings.overflow
  const overflow = settingOf(state, queue, 'overflow')
  if (overflow !== undefined) return overflow
  // An operator's limit relied on the application's `overflow`, which has been unset since. The limit still applies.
  const { maxLength, maxBytes } = state.overrides.of(queue)
  return maxLength === undefined && maxBytes === undefined ? undefined : 'reject'
}

/** Runs for each publish, so it looks up overrides only if there are any. */
export function ttlOf(state: State, queue: Queue): number {
  const ttlMs = state.overrides.size === 0 ? queue.settings.ttlMs : settingOf(state, queue, 'ttlMs')
  return ttlMs ?? Number.POSITIVE_INFINITY
}
