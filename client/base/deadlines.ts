/**
 * Serves the deadlines of many pending calls with one timer, which is set for the earliest deadline. When the timer
 * fires, a callback scans all pending calls. That is rare, since most calls finish long before their deadline. So
 * adding a deadline usually costs only a comparison.
 */
import type { Clock } from './clock.ts'

/** In a browser, a timer that is later than this shows that the page was busy, milliseconds. */
const BUSY_MS = 50
/** A browser reads only the start of a large frame while its page is busy. It gets this long for the rest, milliseconds. */
const CATCH_UP_MS = 1_000

export class Deadlines {
  readonly #clock: Clock
  /** The callback that fails all overdue calls. It returns the earliest remaining deadline, or Infinity. */
  readonly #expire: (nowMs: number) => number
  #earliestMs = Number.POSITIVE_INFINITY
  #cancel = () => {}

  constructor(clock: Clock, expire: (nowMs: number) => number) {
    this.#clock = clock
    this.#expire = expire
  }

  add(deadlineMs: number): void {
    if (deadlineMs < this.#earliestMs) this.#arm(deadlineMs)
  }

  stop(): void {
    this.#cancel()
    this.#earliestMs = Number.POSITIVE_INFINITY
  }

  #arm(deadlineMs: number): void {
    this.#cancel()
    this.#earliestMs = deadlineMs
    if (deadlineMs === Number.POSITIVE_INFINITY) return
    const clock = this.#clock
    const expire = (nowMs: number) => {
      this.#earliestMs = Number.POSITIVE_INFINITY
      const earliestMs = this.#expire(nowMs)
      // The `expire` callback may have added an earlier deadline. In that case the timer is already set.
      if (earliestMs < this.#earliestMs) this.#arm(earliestMs)
    }
    this.#cancel = clock.setTimer(Math.max(0, deadlineMs - clock.now()), () => {
      const nowMs = clock.now()
      if (!clock.afterEvents || nowMs <= deadlineMs + BUSY_MS) return expire(nowMs)
      // A call that falls due meanwhile gets a wait of its own, since the page may be busy again.
      this.#cancel = clock.setTimer(CATCH_UP_MS, () => expire(nowMs))
    })
  }
}
