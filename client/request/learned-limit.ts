/**
 * The limit on the running handlers of a responder that has no `concurrency`. Usually there is none. But handlers that
 * queue for something, such as a pool of connections, all end too late once more requests arrive than that can serve.
 * So when many handlers in a row miss their deadlines, the limit becomes half of what ran then. Handlers that end in
 * time raise it again, as long as that does not slow them down (ADR 79).
 */

/** This many handlers in a row must end late. A few fast answers among slow ones thus keep the limit off. */
const LATE_IN_A_ROW = 16
/** The limit ends when no handler has ended for this long, so that hung handlers cannot keep all others out. */
const LIMIT_MS = 1_000
const LIMIT_MIN = 4

export class LearnedLimit {
  #limit = Number.POSITIVE_INFINITY
  #untilMs = 0
  /** When the limit was last lowered. Handlers that began earlier say nothing about it. */
  #loweredMs = Number.NEGATIVE_INFINITY
  #late = 0
  /** The shortest time in which a handler has ended since then. */
  #fastestMs = Number.POSITIVE_INFINITY

  at(nowMs: number): number {
    if (nowMs >= this.#untilMs) this.#limit = Number.POSITIVE_INFINITY
    return this.#limit
  }

  /** `running` is the number of handlers that ran when this one began. */
  ended(startMs: number, running: number, deadlineMs: number, nowMs: number): void {
    if (deadlineMs === Number.POSITIVE_INFINITY) return
    const tookMs = nowMs - startMs
    const limit = this.at(nowMs)
    // The limit lasts while it is in use.
    if (2 * running >= limit) this.#untilMs = Math.max(this.#untilMs, nowMs + Math.max(LIMIT_MS, tookMs))
    if (startMs < this.#loweredMs) return
    if (nowMs < deadlineMs) {
      this.#late = 0
      this.#fastestMs = Math.min(this.#fastestMs, tookMs)
      // If handlers queue, their time grows in proportion to their number. This many would then take `allowedMs`.
      const allowedMs = Math.max((deadlineMs - startMs) / 2, 1.25 * this.#fastestMs)
      this.#limit = Math.max(limit, Math.round(running * (allowedMs >= 2 * tookMs ? 2 : allowedMs / tookMs)))
    } else if (++this.#late >= LATE_IN_A_ROW) {
      this.#limit = Math.max(LIMIT_MIN, Math.ceil(Math.min(limit, running) / 2))
      this.#untilMs = nowMs + Math.max(LIMIT_MS, 2 * tookMs)
      this.#loweredMs = nowMs
      this.#late = 0
      this.#fastestMs = Number.POSITIVE_INFINITY
    }
  }
}
