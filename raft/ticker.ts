/**
 * Counts time in ticks for the driver, and wakes the driver when a tick is due. Ticks at which nothing is due need no
 * timer. They are counted together, at the driver's next input or when the timer fires.
 */
import type { Clock } from './base/ports.ts'

export class Ticker {
  readonly #clock: Clock
  readonly #tickMs: number
  readonly #onDue: (ticks: number) => void
  #isRunning = false
  /** When the last counted tick ended, in monotonic milliseconds. */
  #countedMs = 0
  /** The number of ticks from #countedMs until the timer is due. Infinity while no timer is set. */
  #timerTicks = Number.POSITIVE_INFINITY
  /** True between the firing of the timer and the deferred call of `onDue`. No new timer is set meanwhile. */
  #isFired = false
  #cancelTimer: (() => void) | undefined

  /** `onDue` gets the number of elapsed ticks that are not counted yet. */
  constructor(clock: Clock, tickMs: number, onDue: (ticks: number) => void) {
    this.#clock = clock
    this.#tickMs = tickMs
    this.#onDue = onDue
  }

  start(): void {
    this.#isRunning = true
    this.#countedMs = this.#clock.now()
  }

  stop(): void {
    this.#isRunning = false
    this.#cancelTimer?.()
  }

  /**
   * Returns the number of ticks that have elapsed since they were last counted. The count stops before the tick for
   * which the timer is set, even if that tick is overdue. So after a stall, the driver handles the waiting messages
   * before any timeout expires.
   */
  count(): number {
    if (!this.#isRunning) return 0
    const passed = Math.floor((this.#clock.now() - this.#countedMs) / this.#tickMs)
    const ticks = Math.min(passed, this.#timerTicks - 1)
    if (ticks <= 0) return 0
    this.#countedMs += ticks * this.#tickMs
    this.#timerTicks -= ticks
    return ticks
  }

  /** Makes sure that `onDue` is called after at most this many ticks. */
  wakeIn(ticks: number): void {
    if (!this.#isRunning || this.#isFired || ticks >= this.#timerTicks) return
    this.#cancelTimer?.()
    this.#timerTicks = ticks
    const dueMs = this.#countedMs + ticks * this.#tickMs
    this.#cancelTimer = this.#clock.setTimer(Math.max(0, dueMs - this.#clock.now()), this.#onTimer)
  }

  /**
   * Called when the timer fires. It defers the ticks until after pending I/O, so that the messages that arrived during
   * a stall are read before an election can begin (trap 46).
   */
  readonly #onTimer = (): void => {
    this.#isFired = true
    this.#clock.defer(this.#wake)
  }

  /** A stall of the process counts only as the ticks for which the timer was set, however long the stall was. */
  readonly #wake = (): void => {
    if (!this.#isRunning) return
    const ticks = this.#timerTicks
    this.#isFired = false
    this.#timerTicks = Number.POSITIVE_INFINITY
    this.#countedMs = this.#clock.now()
    this.#onDue(ticks)
  }
}
