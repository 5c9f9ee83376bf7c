/**
 * The schedule of an open-loop publisher: each message is due at a fixed time, independent of earlier confirmations.
 * Latencies count from that time, which avoids coordinated omission: a stall counts for every message due during it.
 */
export class PublishSchedule {
  readonly #perMs: number
  readonly #startedAt: number

  /** Message 0 is due at `startedAt`, milliseconds. */
  constructor(perSecond: number, startedAt: number) {
    this.#perMs = perSecond / 1000
    this.#startedAt = startedAt
  }

  /** When the message with this number is due. */
  dueAt(id: number): number {
    return this.#startedAt + id / this.#perMs
  }

  /** The number of messages that are due by `now`. */
  dueBy(now: number): number {
    return now < this.#startedAt ? 0 : Math.floor((now - this.#startedAt) * this.#perMs) + 1
  }
}
