/**
 * One timer for many deadlines. The timer is set only for the earliest deadline. When that passes, the owner scans all
 * its pending calls. This is rare, since most calls finish long before their deadline. So a deadline costs a comparison
 * and not a timer.
 */
import type { Clock } from './clock.ts'

export class Deadlines {
  readonly #clock: Clock
  /** The owner's callback that fails all overdue calls. It returns the earliest remaining deadline, or Infinity. */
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
    this.#cancel = this.#clock.setTimer(Math.max(0, deadlineMs - this.#clock.now()), () => {
      this.#earliestMs = Number.POSITIVE_INFINITY
      const earliestMs = this.#expire(this.#clock.now())
      // `expire` may have added an earlier deadline, and the timer is then already set for that one.
      if (earliestMs < this.#earliestMs) this.#arm(earliestMs)
    })
  }
}
