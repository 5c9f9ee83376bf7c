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
/**
 * The delivery rate of a queue that the memory alarm has throttled for too many failures. Deliveries are spaced evenly,
 * without bursts, so they also stay within any higher rate limit that the queue has.
 */
const FAILING_RATE: Rate = { count: 1, perMs: 100 }
/**
 * The delivery rate limit during a critical memory alarm, for queues in which even an acknowledged message leaves state
 * in memory, such as a job result.
 */
const GROWING_RATE: Rate = { count: 1, perMs: 1_000 }
/** A queue that is throttled for failed deliveries recovers after at most this many acknowledgements. */
const ACKS_TO_RECOVER = 100
/**
 * Under the memory alarm, a queue is throttled if it has far more failed deliveries than acknowledged ones. At the
 * critical level, each failure counts this many times.
 */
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
 * Whether the queue is short, has a consumer, and keeps no state for acknowledged messages. Such a queue still accepts
 * messages at the memory alarm's level `high`. So a worker that forwards jobs to this queue can go on draining the
 * backlog of another queue.
 */
export function isShortAndConsumed(state: State, queue: Queue): boolean {
  return queue.consumers.size > 0 && queue.length < REFILLED_LENGTH_MAX && !keepsStateAfterAck(state, queue)
}

/**
 * Counts acknowledged and failed deliveries during the memory alarm, and throttles a queue whose failures far outnumber
 * its acknowledgements. The reason is that dead letters and retries need more memory than ready messages. Returns true
 * if the queue's rate has changed. The caller must then call `markDirty`.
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
 * Updates the rate limiters of the queue and its keys when they are due, so that throttled messages can be delivered
 * again. Handles at most `most` keys, and returns the work units used.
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

export function setThrottleTimer({ timers }: State, queue: Queue): void {
  const untilMs = Math.min(queue.limiter?.checkMs ?? Number.POSITIVE_INFINITY, queue.backlog.checkMs)
  if (untilMs === Number.POSITIVE_INFINITY) timers.stop(queue.throttle)
  else if (untilMs !== queue.throttle.atMs) timers.set(queue.throttle, untilMs)
}
