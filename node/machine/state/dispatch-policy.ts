/**
 * The dispatch policy of a queue: the settings `perKey`, `rate` and `singleActive`. Backlog and dispatch need them for
 * each message, so they are looked up once, when they change.
 */
import { RateLimiter } from '../base/rate-limiter.ts'
import { settingText } from '../base/setting-text.ts'
import { type DispatchPolicy, type Queue, type State, settingOf } from './state.ts'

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
    state.walked += backlog.keyRows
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
  const rate = settingOf(state, queue, 'rate')
  const singleActive = settingOf(state, queue, 'singleActive') === true
  const policy: DispatchPolicy = {
    ...(perKey && { perKey }),
    ...(rate && { rate }),
    ...(singleActive && { singleActive }),
  }
  queue.policy = Object.keys(policy).length === 0 ? undefined : policy
}

/** How many messages the queue's rate limit allows now. */
export function rateCapacityOf({ policy, limiter }: Queue, nowMs: number): number {
  if (policy?.rate === undefined) return Number.POSITIVE_INFINITY
  return limiter === undefined ? policy.rate.count : limiter.capacity(policy.rate, nowMs)
}

/** Counts deliveries against the queue's rate limit. */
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
