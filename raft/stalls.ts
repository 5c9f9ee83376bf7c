/**
 * Tells when members are expected to be silent (ADR 67). Each member blocks while it applies a *long* entry. So from the
 * append of such an entry until a while after applying it, the silence of a peer is no sign of a failure.
 */
import type { Clock } from './base/ports.ts'
import type { LogIndex } from './base/types.ts'

/** After a stall, silence is excused for this many times its duration, since other members may be slower or later. */
const AFTERMATH_FACTOR = 2

export class ExpectedStalls {
  readonly #clock: Pick<Clock, 'now'>
  /** The last long entry that was appended, and until when it excuses silence if it is not applied. */
  #pendingIndex: LogIndex = 0
  #pendingUntilMs = 0
  /** 0 once it has passed, so that the usual check needs no clock. */
  #aftermathUntilMs = 0

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  expect(index: LogIndex, stallMsMax: number): void {
    this.#pendingIndex = Math.max(this.#pendingIndex, index)
    this.#pendingUntilMs = Math.max(this.#pendingUntilMs, this.#clock.now() + stallMsMax)
  }

  /** A resent frame is applied at once, and must not shorten the excuse of the original. */
  applied(stallMs: number): void {
    this.#aftermathUntilMs = Math.max(this.#aftermathUntilMs, this.#clock.now() + AFTERMATH_FACTOR * stallMs)
  }

  excusesSilence(appliedIndex: LogIndex): boolean {
    if (appliedIndex < this.#pendingIndex && this.#clock.now() < this.#pendingUntilMs) return true
    if (this.#aftermathUntilMs > 0 && this.#clock.now() >= this.#aftermathUntilMs) this.#aftermathUntilMs = 0
    return this.#aftermathUntilMs > 0
  }
}
