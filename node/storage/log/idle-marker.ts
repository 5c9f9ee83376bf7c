/**
 * Writes a marker when a log has been idle for some time after its last batch. The marker proves to recovery that this
 * batch was synced.
 *
 * There is one timer at a time. While the log is busy the timer is not cancelled: when it fires, it is set anew.
 */
import type { Clock } from '../../../raft/index.ts'

export class IdleMarker {
  readonly #clock: Pick<Clock, 'setTimer'>
  readonly #afterMs: number
  readonly #write: () => boolean
  /** Whether a marker is needed, because nothing was written after the last batch that would prove it was synced. */
  #isDue = false
  /** A batch was written since the timer was set. */
  #isBusy = false
  #cancelTimer: (() => void) | undefined

  /** `write` writes a marker, or returns false when the log is not idle. */
  constructor(clock: Pick<Clock, 'setTimer'>, afterMs: number, write: () => boolean) {
    this.#clock = clock
    this.#afterMs = afterMs
    this.#write = write
  }

  get isDue(): boolean {
    return this.#isDue
  }

  /** Called when a batch is on disk. */
  written(): void {
    this.#isDue = true
    this.#isBusy = true
    if (this.#cancelTimer === undefined) this.#setTimer()
  }

  /** Called when a marker is on disk. */
  marked(): void {
    this.#isDue = false
    this.#isBusy = true
  }

  stop(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
  }

  #setTimer(): void {
    this.#isBusy = false
    this.#cancelTimer = this.#clock.setTimer(this.#afterMs, () => {
      this.#cancelTimer = undefined
      if (this.#isDue && (this.#isBusy || !this.#write())) this.#setTimer()
    })
  }
}
