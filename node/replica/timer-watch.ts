/**
 * Calls back when the machine's earliest timer is due. The leader has one watch for machine time and one for the wall
 * clock.
 */
import type { NodeClock } from '../base/clock.ts'

/** The shortest wait for a machine timer, milliseconds. So due timers cause at most 100 log entries a second. */
const DELAY_MS_MIN = 10

/** The longest delay before the timer is re-armed, milliseconds. `setTimeout` treats more than 24 days as 1 ms. */
const DELAY_MS_MAX = 3_600_000

export class TimerWatch {
  readonly #clock: NodeClock
  readonly #now: () => number
  readonly #onDue: () => void
  #cancel: (() => void) | undefined
  #dueMs = Number.POSITIVE_INFINITY

  /** `now` returns the current time on the clock of the watched timers: machine time or the wall clock. */
  constructor(clock: NodeClock, now: () => number, onDue: () => void) {
    this.#clock = clock
    this.#now = now
    this.#onDue = onDue
  }

  /**
   * Makes sure that the callback runs by `dueMs`, the time of the machine's earliest timer. Undefined cancels the wait.
   * Called after every apply, so it must be cheap.
   */
  watch(dueMs: number | undefined): void {
    if (dueMs === this.#dueMs) return
    if (dueMs === undefined) return this.stop()
    if (this.#cancel !== undefined && dueMs > this.#dueMs) return
    this.#arm(dueMs)
  }

  /** Re-arms the timer in case the clock has jumped. */
  rearm(): void {
    if (this.#cancel !== undefined) this.#arm(this.#dueMs)
  }

  stop(): void {
    this.#cancel?.()
    this.#cancel = undefined
    this.#dueMs = Number.POSITIVE_INFINITY
  }

  #arm(dueMs: number): void {
    this.stop()
    this.#dueMs = dueMs
    const delayMs = Math.max(this.#clock.isVirtual ? 0 : DELAY_MS_MIN, dueMs - this.#now())
    const timerMs = this.#clock.isVirtual ? delayMs : Math.min(delayMs, DELAY_MS_MAX)
    this.#cancel = this.#clock.setTimer(timerMs, () => {
      this.stop()
      if (delayMs > timerMs) this.#arm(dueMs)
      else this.#onDue()
    })
  }
}
