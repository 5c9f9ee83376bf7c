/**
 * The dispatch policy of a queue: the settings `perKey`, `rate` and `singleActive`. Backlog and dispatch need them for
 * each message, so they are looked up once, when they change.
 */
import type { Rate } from '../../../wire/model/queue-settings.ts'
import { REFILLED_LENGTH_MAX } from '../base/memory-alarm.ts'
import { RateLimiter } from '../base/rate-limiter.ts'
import { settingText } from '../base/setting-text.ts'
import { type DispatchPolicy, type Queue, type State, settingOf } from './state.ts'

/** Under the memory alarm, a queue is throttled while its failures exceed its acknowledgements by this number. */
const FAILURES_MAX = 1_000
/** The delivery rate of a queue throttled for failures. Even spacing also satisfies any faster rate limit. */
const FAILING_RATE: Rate = { count: 1, perMs: 100 }
/** The delivery rate, at the alarm's critical level, of a queue whose acknowledged messages still use memory. */
const GROWING_RATE: Rate = { count: 1, perMs: 1_000 }
/** The most acknowledgements that a queue needs to end its throttling, however many deliveries have failed. */
const ACKS_TO_RECOVER = 100
/** At the memory alarm's critical level, one failed delivery outweighs this many acknowledgements. */
const CRITICAL_FAILURE_WEIGHT = 10

/**
 * Updates the queue's cached `perKey`, `rate` and `singleActive` after its settings have changed. The caller must then
 * call `markDirty`, since more messages may be deliverable.
 */
export function applyPolicy(state: State, queue: Queue): void {
  const { policy: previous } = queue
  readPolicy(state, queue)
  const { policy, limiter, backlog } = queue
  if (previous === undefined && policy === undefined) return
  if (!state.rules.boundsCommandWork || settingText(previous?.perKey) !== settingText(policy?.perKey)) {
    state.workUnits += backlog.keyRows
    backlog.setRule(policy?.perKey ?? {}, state.timeMs)
  }
  if (policy?.rate === undefined) queue.limiter = undefined
  else limiter?.check(policy.rate, state.timeMs)
  if (policy?.singleActive !== true) queue.active = undefined
  setThrottleTimer(state, queue)
}

/**
 * Caches the settings `perKey`, `rate` and `singleActive` of a queue that is restored from a checkpoint. Unlike
 * `applyPolicy`, it changes no other state.
 */
export function restorePolicy(state: State, queue: Queue): void {
  readPolicy(state, queue)
  queue.backlog.setRule(queue.policy?.perKey ?? {})
}

function readPolicy(state: State, queue: Queue): void {
  const perKey = settingOf(state, queue, 'perKey')
  const rate = rateOf(state, queue)
  const singleActive = settingOf(state, queue, 'singleActive') === true
  const policy: DispatchPolicy = {
    ...(perKey && { perKey }),
    ...(rate && { rate }),
    ...(singleActive && { singleActive }),
  }
  queue.policy = Object.keys(policy).length === 0 ? undefined : policy
}

/** The lower of the queue's own rate and the rate that the memory alarm gives it. */
function rateOf(state: State, queue: Queue): Rate | undefined {
  const own = settingOf(state, queue, 'rate')
  const ofAlarm = alarmRateOf(state, queue)
  if (own === undefined || ofAlarm === undefined) return own ?? ofAlarm
  return ofAlarm.count / ofAlarm.perMs < own.count / own.perMs ? ofAlarm : own
}

function alarmRateOf(state: State, queue: Queue): Rate | undefined {
  const { failures, level } = state.memory
  if (level === 'critical' && keepsStateAfterAck(state, queue)) return GROWING_RATE
  return (failures.get(queue.id) ?? 0) >= FAILURES_MAX ? FAILING_RATE : undefined
}

/** Whether even an acknowledged delivery leaves something in memory: its result, or the rate limiter of its key. */
export function keepsStateAfterAck(state: State, queue: Queue): boolean {
  return settingOf(state, queue, 'results') !== undefined || settingOf(state, queue, 'perKey')?.rate !== undefined
}

/**
 * Whether the queue is short, has a consumer, and keeps nothing after an acknowledgement. It then accepts messages
 * under the high memory alarm, so that a worker that forwards its jobs to it can still drain a backlog.
 */
export function isShortAndConsumed(state: State, queue: Queue): boolean {
  return queue.consumers.size > 0 && queue.length < REFILLED_LENGTH_MAX && !keepsStateAfterAck(state, queue)
}

/**
 * Counts deliveries that have ended under the memory alarm. A failed message needs more memory than a waiting one, as a
 * dead letter or while it waits for its retry. So a queue is throttled while its failures outnumber its
 * acknowledgements. Returns true if the queue's rate has changed: the caller must then call `markDirty`.
 */
export function countEndedUnderAlarm(state: State, queue: Queue, count: number, isAcked: boolean): boolean {
  const { failures, level } = state.memory
  const before = failures.get(queue.id) ?? 0
  const change = isAcked ? -count : level === 'critical' ? CRITICAL_FAILURE_WEIGHT * count : count
  const after = Math.min(before + change, FAILURES_MAX + ACKS_TO_RECOVER)
  if (after > 0) failures.set(queue.id, after)
  else failures.delete(queue.id)
  if (before >= FAILURES_MAX === after >= FAILURES_MAX) return false
  applyPolicy(state, queue)
  return true
}

/** How many messages the queue's rate limit allows now. */
export function rateCapacityOf({ policy, limiter }: Queue, nowMs: number): number {
  if (policy?.rate === undefined) return Number.POSITIVE_INFINITY
  return limiter === undefined ? policy.rate.count : limiter.capacity(policy.rate, nowMs)
}

export function countDelivered(state: State, queue: Queue, count: number): void {
  const rate = queue.policy?.rate
  if (rate === undefined) return
  queue.limiter ??= new RateLimiter()
  queue.limiter.use(count, rate, state.timeMs)
}

/**
 * Updates those rate limiters of the queue and of its keys whose check time has come, so that throttled messages can be
 * delivered again. Handles at most `most` keys, and returns the units of work done.
 */
export function checkLimiters(state: State, queue: Queue, most: number): number {
  const { policy, limiter, backlog } = queue
  const { timeMs } = state
  if (limiter !== undefined && limiter.checkMs <= timeMs && policy?.rate !== undefined) {
    limiter.check(policy.rate, timeMs)
    if (limiter.bursts.length === 0) queue.limiter = undefined
  }
  const checked = backlog.check(timeMs, most)
  setThrottleTimer(state, queue)
  return 1 + checked
}

/** Sets the timer to the time at which the next rate limiter must be checked. */
export function setThrottleTimer({ timers }: State, queue: Queue): void {
  const untilMs = Math.min(queue.limiter?.checkMs ?? Number.POSITIVE_INFINITY, queue.backlog.checkMs)
  if (untilMs === Number.POSITIVE_INFINITY) timers.stop(queue.throttle)
  else if (untilMs !== queue.throttle.atMs) timers.set(queue.throttle, untilMs)
}
