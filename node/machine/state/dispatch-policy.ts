/**
 * The dispatch policy of a queue: the settings `perKey`, `rate` and `singleActive`. Backlog and dispatch need them for
 * each message, so they are looked up once, when they change.
 */
import { RateLimiter } from '../base/rate-limiter.ts'
import { settingText } from '../base/setting-text.ts'
import { type Queue, type Shares, type State, settingOf } from './state.ts'

/** Call it when settings of the queue have changed. Then call `markDirty`, since more messages may be deliverable. */
export function applyShares(state: State, queue: Queue): void {
  const { shares: former } = queue
  readShares(state, queue)
  const { shares, pace, backlog } = queue
  if (former === undefined && shares === undefined) return
  if (!state.rules.boundsCommandWork || settingText(former?.perKey) !== settingText(shares?.perKey)) {
    state.walked += backlog.keyRows
    backlog.setRule(shares?.perKey ?? {}, state.timeMs)
  }
  if (shares?.rate === undefined) queue.pace = undefined
  else pace?.look(shares.rate, state.timeMs)
  if (shares?.singleActive !== true) queue.active = undefined
  setRest(state, queue)
}

/** Looks the settings up for a queue that comes from a checkpoint, and changes nothing else. */
export function restoreShares(state: State, queue: Queue): void {
  readShares(state, queue)
  queue.backlog.setRule(queue.shares?.perKey ?? {})
}

function readShares(state: State, queue: Queue): void {
  const perKey = settingOf(state, queue, 'perKey')
  const rate = settingOf(state, queue, 'rate')
  const singleActive = settingOf(state, queue, 'singleActive') === true
  const shares: Shares = { ...(perKey && { perKey }), ...(rate && { rate }), ...(singleActive && { singleActive }) }
  queue.shares = Object.keys(shares).length === 0 ? undefined : shares
}

/** How many messages the queue's rate limit allows now. */
export function roomOf({ shares, pace }: Queue, nowMs: number): number {
  if (shares?.rate === undefined) return Number.POSITIVE_INFINITY
  return pace === undefined ? shares.rate.count : pace.room(shares.rate, nowMs)
}

/** Counts deliveries against the queue's rate limit. */
export function countHandedOut(state: State, queue: Queue, count: number): void {
  const rate = queue.shares?.rate
  if (rate === undefined) return
  queue.pace ??= new RateLimiter()
  queue.pace.use(count, rate, state.timeMs)
}

/** Updates the due rate limiters of the queue and of at most `most` keys. Returns the work done. */
export function endRests(state: State, queue: Queue, most: number): number {
  const { shares, pace, backlog } = queue
  const { timeMs } = state
  if (pace !== undefined && pace.lookMs <= timeMs && shares?.rate !== undefined) {
    pace.look(shares.rate, timeMs)
    if (pace.bursts.length === 0) queue.pace = undefined
  }
  const looked = backlog.look(timeMs, most)
  setRest(state, queue)
  return 1 + looked
}

/** Sets the timer to the time at which the next rate limiter must be checked. */
export function setRest({ timers }: State, queue: Queue): void {
  const untilMs = Math.min(queue.pace?.lookMs ?? Number.POSITIVE_INFINITY, queue.backlog.lookMs)
  if (untilMs === Number.POSITIVE_INFINITY) timers.stop(queue.rest)
  else if (untilMs !== queue.rest.atMs) timers.set(queue.rest, untilMs)
}
