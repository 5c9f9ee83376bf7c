/**
 * Messages that join the end of a queue: published ones, delayed ones whose time has come, dead letters, and dead letters
 * that go back to work. From then on their age counts.
 */
import type { Overflow } from '../../../wire/model/queue-settings.ts'
import { type History, newlyJoined, withJoinTime, withTtl } from '../backlog/message-metadata.ts'
import { type MessageRun, withHistory } from '../backlog/order-key.ts'
import type { Step } from '../state/apply-context.ts'
import { type Queue, type State, settingOf } from '../state/state.ts'
import { mark } from './dispatch.ts'

/** The messages leave the queue after `ttlMs`, or after the queue's own time if that is shorter. */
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

/** The TTL of the queue may change, so the message remembers when it joined, and not when this TTL ends. */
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

/** So many messages have joined the queue. */
export function joined(step: Step, queue: Queue, count: number): void {
  const { state } = step
  queue.published += count
  if (overflowOf(state, queue) === 'drop-oldest') step.crowded.add(queue)
  mark(state, queue)
}

/** The messages join when the delay is over. Their time to live counts from then. */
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

/** The history of messages that have not joined yet. It remembers their time to live, which has not begun. */
export function waitingHistory(history: History | undefined, ttlMs: number | undefined): History | undefined {
  return ttlMs === undefined ? history : { ...withTtl(history, ttlMs, 0), expiresMs: Number.POSITIVE_INFINITY }
}

/** The messages join now, though they were published before. */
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
  // An operator has relied on the program's setting, and the program has taken it back. The limit stays.
  const { maxLength, maxBytes } = state.overrides.of(queue)
  return maxLength === undefined && maxBytes === undefined ? undefined : 'reject'
}

/** Runs for each publish, so it asks for settings of operators only if there are any. */
export function ttlOf(state: State, queue: Queue): number {
  const ttlMs = state.overrides.size === 0 ? queue.settings.ttlMs : settingOf(state, queue, 'ttlMs')
  return ttlMs ?? Number.POSITIVE_INFINITY
}
