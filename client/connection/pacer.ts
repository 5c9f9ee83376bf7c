/**
 * Holds publishes, commands, requests, queries and broadcasts back until the user's quotas on rates cover them. The node
 * would otherwise stop reading the socket, and settlements and renewals would wait behind those frames.
 */
import { pacedHeartbeatFrame } from '../../wire/frames/session.ts'
import { describeRates, RateBucket, type Rates } from '../../wire/rate-bucket.ts'
import type { Clock } from '../base/clock.ts'

/** About what a message takes in a frame besides its topic and content. The node's notices correct the estimate. */
const OVERHEAD_BYTES = 48
/** At high rates, messages are sent in batches at this interval, milliseconds. */
const WAIT_MS_MIN = 10
/** The call that waits may time out or be aborted, so the pacer looks again at least this often, milliseconds. */
const WAIT_MS_MAX = 1_000

export class Pacer {
  readonly #clock: Clock
  readonly #rates: Rates
  readonly #bucket: RateBucket
  readonly #scheduleFlush: () => void
  /** The sender that goes first in the next flush. Senders take turns, so that a flood of one does not starve the others. */
  #first = 0
  #hasAdmitted = false
  /** Set once the latest flush has held something back. */
  #cancelTimer: (() => void) | undefined
  #reportedMs = Number.NEGATIVE_INFINITY

  constructor(rates: Rates, clock: Clock, scheduleFlush: () => void) {
    this.#clock = clock
    this.#rates = rates
    this.#bucket = new RateBucket(rates, clock.now())
    this.#scheduleFlush = scheduleFlush
  }

  /** Why calls are not sent, if that is because of the quotas. */
  get problem(): string | undefined {
    return this.#cancelTimer && `the user has a quota of ${describeRates(this.#rates)}`
  }

  /** Counts a call and returns true if the quotas cover it. After one refusal, the whole flush admits nothing more. */
  admits(messages: number, contentBytes: number): boolean {
    if (this.#cancelTimer !== undefined) return false
    const [nowMs, bytes] = [this.#clock.now(), contentBytes + OVERHEAD_BYTES]
    const waitMs = this.#bucket.waitMs(nowMs, messages, bytes)
    if (waitMs === 0) {
      this.#bucket.take(nowMs, messages, bytes)
      this.#hasAdmitted = true
    } else {
      const delayMs = Math.min(WAIT_MS_MAX, Math.max(WAIT_MS_MIN, Math.ceil(waitMs)))
      this.#cancelTimer = this.#clock.setTimer(delayMs, this.#scheduleFlush)
    }
    return waitMs === 0
  }

  /** Runs the flush of each sender, which calls `admits`. */
  flush(senders: readonly (() => void)[], send: (frame: Uint8Array) => void): void {
    this.stop()
    let next: number | undefined
    for (let i = this.#first; i < this.#first + senders.length; i++) {
      this.#hasAdmitted = false
      senders[i % senders.length]!()
      if (this.#cancelTimer !== undefined) next ??= i + Number(this.#hasAdmitted)
    }
    this.#first = (next ?? 0) % senders.length
    if (next === undefined || this.#clock.now() - this.#reportedMs < WAIT_MS_MAX) return
    this.#reportedMs = this.#clock.now()
    send(pacedHeartbeatFrame)
  }

  /** Called when the node has made a frame wait, because other connections of the identity use the quotas too. */
  backOff(waitMs: number): void {
    this.#bucket.emptyUntil(this.#clock.now() + waitMs)
  }

  stop(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
  }
}
