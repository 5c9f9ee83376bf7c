/**
 * Writes a marker (an empty batch) when the log has been idle for some time. The marker proves to recovery that the
 * batch before it was synced.
 *
 * There is one timer at a time. While the log is busy the timer is not cancelled: when it fires, it is set anew.
 */
import type { Clock } from '../../../raft/index.ts'

export class IdleMarker {
  readonly #clock: Pick<Clock, 'setTimer'>
  readonly #afterMs: number
  readonly #write: () => boolean
  /** Whether an empty batch (a marker) must still be written, to prove to recovery that the last batch was synced. */
  #isDue = false
  /** Whether the log was written to since the idle timer was set. If so, the timer is set again when it fires. */
  #isBusy = false
  #cancelTimer: (() => void) | undefined

  /**
   * The callback `write` writes an empty batch, which proves that the previous batch was synced. It returns false
   * without writing if the log is not idle.
   */
  constructor(clock: Pick<Clock, 'setTimer'>, afterMs: number, write: () => boolean) {
    this.#clock = clock
    this.#afterMs = afterMs
    this.#write = write
  }

  get isDue(): boolean {
    return this.#isDue
  }

  /** Called when a batch of records is synced. */
  written(): void {
    this.#isDue = true
    this.#isBusy = true
    if (this.#cancelTimer === undefined) this.#setTimer()
  }

  /** Called when the marker is on disk. The marker is an empty batch that proves that the previous batch was synced. */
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
