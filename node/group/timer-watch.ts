/**
 * Waits until a clock shows the time at which the machine has something to do. The leader has one for the machine's time
 * and one for the wall clock.
 */
import type { NodeClock } from '../base/clock.ts'

/** The shortest pause, milliseconds. So timers cost at most 100 entries a second, whatever clients ask for. */
const PAUSE_MS_MIN = 10

/**
 * The longest pause before the timer is armed anew, milliseconds. `setTimeout` cannot wait for more than 24 days: it
 * takes a longer time for 1 ms.
 */
const PAUSE_MS_MAX = 3_600_000

export class TimerWatch {
  readonly #clock: NodeClock
  readonly #now: () => number
  readonly #onDue: () => void
  #cancel: (() => void) | undefined
  /** The time that the armed timer waits for. */
  #dueMs = Number.POSITIVE_INFINITY

  /** `now` is the clock that counts. */
  constructor(clock: NodeClock, now: () => number, onDue: () => void) {
    this.#clock = clock
    this.#now = now
    this.#onDue = onDue
  }

  /** `dueMs` is the time of the machine's earliest timer. Called after every apply, so it is cheap. */
  watch(dueMs: number | undefined): void {
    if (dueMs === this.#dueMs) return
    if (dueMs === undefined) return this.stop()
    if (this.#cancel !== undefined && dueMs > this.#dueMs) return
    this.#arm(dueMs)
  }

  /** The clock may have jumped. */
  look(): void {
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
    const pauseMs = Math.max(this.#clock.isVirtual ? 0 : PAUSE_MS_MIN, dueMs - this.#now())
    const timerMs = this.#clock.isVirtual ? pauseMs : Math.min(pauseMs, PAUSE_MS_MAX)
    this.#cancel = this.#clock.setTimer(timerMs, () => {
      this.stop()
      if (pauseMs > timerMs) this.#arm(dueMs)
      else this.#onDue()
    })
  }
}
