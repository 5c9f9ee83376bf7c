/**
 * The limit on the running handlers of a responder that has no `concurrency`. Usually there is none. But handlers that
 * queue for something, such as a pool of connections, all end too late once more requests arrive than that can serve.
 * So when many handlers in a row miss their deadlines, the responder tries running only a few. If those are late too,
 * the load is not the cause, and the limit is lifted. Otherwise it rises as far as handlers stay in time (ADR 79).
 *
 * A customer's own handlers weigh more in the load that it is admitted by, so it is declined while others still find room.
 */

/** This many handlers in a row must end late. A few fast answers among slow ones thus keep the limit off. */
const LATE_IN_A_ROW = 16
/** The first limit is this share of the handlers that ran, and at least `LIMIT_MIN`. */
const TRIAL_SHARE = 1 / 16
const LIMIT_MIN = 4
/** The limit ends when it has not been in use for this long, so that hung handlers cannot keep all others out. */
const LIMIT_MS = 1_000
/** The limit rises until handlers take this share of their time, or this many times as long as the fastest one. */
const TIME_SHARE = 0.6
const SLOWDOWN_MAX = 1.25
/** A request with this many times the time of those that were late or declined is not affected by their overload. */
export const PATIENT_FACTOR = 2
/**
 * The extra weight of a customer's own handlers. The limit is learned from the weighted load, so a customer that is alone
 * loses no capacity. Others can then add half as many handlers again, which `TIME_SHARE` leaves time for.
 */
const OWN_WEIGHT = 0.5

export class LearnedLimit {
  #running = 0
  #limit = Number.POSITIVE_INFINITY
  #untilMs = 0
  /** When the limit was last lowered. Handlers that began earlier say nothing about it. */
  #loweredMs = Number.NEGATIVE_INFINITY
  #late = 0
  /** The longest time that any of the late handlers had. */
  #lateTimeMs = 0
  /** The shortest time of a handler since the limit was lowered. Infinity while none has ended in time. */
  #fastestMs = Number.POSITIVE_INFINITY
  /** True if a limit has not helped. No other is tried before a handler has ended in time. */
  #isFutile = false

  /**
   * Starts a handler, and returns the load with it, or 0 if it may not start. The load is the weighted number of running
   * handlers. `own` is the number that run for the request's customer, if it has one.
   */
  start(leftMs: number, nowMs: number, own: number | undefined): number {
    if (nowMs >= this.#untilMs) this.#limit = Number.POSITIVE_INFINITY
    // `own` includes streams, which the limit does not count.
    const load = this.#running + OWN_WEIGHT * Math.min(own ?? 0, this.#running)
    if (load >= this.#limit && leftMs < PATIENT_FACTOR * this.#lateTimeMs) return 0
    this.#running++
    return load + (own === undefined ? 1 : 1 + OWN_WEIGHT)
  }

  /** `load` is the result of `start`. `deadlineMs` is Infinity if the request was aborted before it. */
  ended(startMs: number, load: number, deadlineMs: number, nowMs: number): void {
    this.#running--
    const tookMs = nowMs - startMs
    if (2 * load >= this.#limit) this.#untilMs = Math.max(this.#untilMs, nowMs + Math.max(LIMIT_MS, 2 * tookMs))
    if (startMs < this.#loweredMs || deadlineMs === Number.POSITIVE_INFINITY) return
    if (nowMs < deadlineMs) this.#inTime(load, tookMs, deadlineMs - startMs)
    else this.#tooLate(load, tookMs, deadlineMs - startMs, nowMs)
  }

  #inTime(load: number, tookMs: number, timeMs: number): void {
    this.#late = 0
    this.#isFutile = false
    if (this.#limit === Number.POSITIVE_INFINITY) return
    this.#fastestMs = Math.min(this.#fastestMs, tookMs)
    // If handlers queue, their time grows in proportion to their number. This many would then take `allowedMs`.
    const allowedMs = Math.max(TIME_SHARE * timeMs, SLOWDOWN_MAX * this.#fastestMs)
    this.#limit = Math.max(this.#limit, Math.round(load * (allowedMs >= 2 * tookMs ? 2 : allowedMs / tookMs)))
  }

  #tooLate(load: number, tookMs: number, timeMs: number, nowMs: number): void {
    const isLimited = this.#limit < Number.POSITIVE_INFINITY
    this.#lateTimeMs = this.#late++ === 0 && !isLimited ? timeMs : Math.max(this.#lateTimeMs, timeMs)
    if (isLimited && this.#fastestMs === Number.POSITIVE_INFINITY && this.#late >= LIMIT_MIN) {
      this.#limit = Number.POSITIVE_INFINITY
      this.#isFutile = true
    } else if (this.#late >= LATE_IN_A_ROW && !this.#isFutile) {
      this.#limit = Math.max(LIMIT_MIN, Math.ceil(TRIAL_SHARE * load))
      this.#untilMs = nowMs + Math.max(LIMIT_MS, 2 * tookMs)
      this.#loweredMs = nowMs
      this.#late = 0
      this.#fastestMs = Number.POSITIVE_INFINITY
    }
  }
}
