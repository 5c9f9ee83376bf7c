/**
 * A sliding-window rate limiter for a key or a queue: at most `count` messages are delivered in any window of `perMs`.
 * At the limit, delivery is throttled until the oldest counted messages leave the window.
 *
 * Deliveries within a small fraction of the window are merged into one burst, with the time of the last one. So the
 * limiter's size is bounded, however high the rate is.
 */
import type { Rate } from '../../../wire/model/queue-settings.ts'

/** Deliveries within 1/PARTS of the window are merged into one burst. */
const PARTS = 64

/** Deliveries that were so close in time that the rate limiter counts them as one record. */
export interface Burst {
  readonly fromMs: number
  /** The time of the burst's last delivery. The burst counts against the rate limit until `perMs` after it. */
  readonly untilMs: number
  readonly count: number
}

export class RateLimiter {
  #bursts: Burst[]
  /**
   * True while the rate limit is reached, so that nothing may be delivered. A call of `check` at `checkMs` or later
   * clears the flag.
   */
  isThrottled: boolean
  /**
   * The machine time at which `check` must be called next. While deliveries are throttled, this is when the throttling
   * ends. Otherwise it is when the newest delivery leaves the sliding window.
   */
  checkMs: number

  constructor(bursts: Burst[] = [], isThrottled = false, checkMs = 0) {
    this.#bursts = bursts
    this.isThrottled = isThrottled
    this.checkMs = checkMs
  }

  /** The recent bursts of deliveries that still count against the rate limit, oldest first. */
  get bursts(): readonly Burst[] {
    return this.#bursts
  }

  /** How many messages may be delivered now. Has no side effects, since the invariant checks call it. */
  capacity({ count, perMs }: Rate, nowMs: number): number {
    if (this.isThrottled) return 0
    const used = this.#bursts.reduce((sum, burst) => sum + (burst.untilMs + perMs > nowMs ? burst.count : 0), 0)
    return Math.max(0, count - used)
  }

  use(messages: number, rate: Rate, nowMs: number): void {
    const last = this.#bursts.at(-1)
    const isTogether = last !== undefined && nowMs - last.fromMs <= Math.floor(rate.perMs / PARTS)
    if (isTogether) this.#bursts.pop()
    const fromMs = isTogether ? last.fromMs : nowMs
    this.#bursts.push({ fromMs, untilMs: nowMs, count: messages + (isTogether ? last.count : 0) })
    this.check(rate, nowMs)
  }

  /** Drops expired bursts, and starts or ends throttling. Call it at `checkMs`, and when the rate has changed. */
  check({ count, perMs }: Rate, nowMs: number): void {
    this.#bursts = this.#bursts.filter(({ untilMs }) => untilMs + perMs > nowMs)
    let used = this.#used()
    this.isThrottled = used >= count
    let end = this.#bursts.at(-1)
    if (this.isThrottled) {
      end = this.#bursts.find((burst) => {
        used -= burst.count
        return used < count
      })
    }
    this.checkMs = end === undefined ? 0 : end.untilMs + perMs
  }

  #used(): number {
    return this.#bursts.reduce((sum, { count }) => sum + count, 0)
  }
}
