/**
 * Limits how many messages of a session may be sent but not yet applied, once the machine has reported a gap in the
 * session's sequence numbers. The machine keeps a limited number of outcomes for a session
 * (node/machine/state/outcomes.ts), and applies no further message until the client has seen them. Frames beyond that
 * limit would be written to the log without effect, again and again. So after a gap the router sends only as many
 * messages as the machine can keep outcomes for.
 */

import type { OutcomeNotice } from '../../wire/frames/session.ts'
import { limits, outcomeFlow } from '../../wire/limits.ts'

export class SendWindow {
  #applied = 0
  #seen = 0
  /** The sequence numbers whose outcomes the machine keeps because the client has not seen them yet, ascending. */
  #kept: number[] = []
  #limitedUntil = 0

  /** The sequence number up to which the client has acknowledged its errors and results. */
  get seen(): number {
    return this.#seen
  }

  /** The sequence number up to which the machine has applied the session's frames. */
  get applied(): number {
    return this.#applied
  }

  get isLimited(): boolean {
    return this.#applied < this.#limitedUntil
  }

  /** Whether the client must now acknowledge outcomes, because the state machine holds too many for its session. */
  get awaitsClient(): boolean {
    return this.#kept.length >= outcomeFlow.reportedFrom
  }

  /**
   * Whether the frame that ends with the sequence `last` may be sent. `isFirst` is true if no other frame is
   * outstanding.
   */
  admits(last: number, isFirst: boolean): boolean {
    if (!this.isLimited) return true
    if (last - this.#applied + this.#kept.length <= limits.outcomesPerSessionMax) return true
    // A frame that is larger than the window must still be sent eventually, so it is sent alone.
    return isFirst && !this.awaitsClient
  }

  /** Records that the client has seen all outcomes up to `seen`. Returns false if it has reported that before. */
  onSeen(seen: number): boolean {
    if (!(seen > this.#seen)) return false
    this.#seen = seen
    if (this.#kept.length > 0) this.#kept = this.#kept.filter((sequence) => sequence > seen)
    return true
  }

  onApplied(upTo: number): void {
    if (this.isLimited && this.awaitsClient) this.#limitedUntil = upTo + outcomeFlow.limitedMessages
    this.#applied = Math.max(this.#applied, upTo)
  }

  onOutcome({ sequence, code, result }: OutcomeNotice): void {
    const isKept = code !== undefined || result !== undefined
    if (isKept && sequence > (this.#kept.at(-1) ?? this.#seen)) this.#kept.push(sequence)
  }

  onGap(expected: number): void {
    this.onApplied(expected - 1)
    this.#limitedUntil = expected + outcomeFlow.limitedMessages
  }
}
