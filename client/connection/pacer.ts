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
/** A call that was held back is not sent with less time left, since its outcome would be unknown at its deadline. */
const LEFT_MS_MIN = 250
/** The part of the quotas that the watches of jobs may use together. The rest stays for the application's own calls. */
const WATCH_SHARE = 0.5
const WATCH_QUERY_BYTES = 160

export class Pacer {
  readonly #clock: Clock
  readonly #rates: Rates
  readonly #bucket: RateBucket
  readonly #watchBucket: RateBucket
  readonly #scheduleFlush: () => void
  /** The sender that goes first in the next flush. Senders take turns, so that a flood of one does not starve the others. */
  #first = 0
  #hasAdmitted = false
  /** Whether the latest flush admits nothing more. */
  #isExhausted = false
  /** True during a flush if the previous one has held something back. */
  #hasBacklog = false
  /** Set once the latest flush has held something back. */
  #cancelTimer: (() => void) | undefined
  #reportedMs = Number.NEGATIVE_INFINITY

  constructor(rates: Rates, clock: Clock, scheduleFlush: () => void) {
    this.#clock = clock
    this.#rates = rates
    this.#bucket = new RateBucket(rates, clock.now())
    const { messagesPerSecond, bytesPerSecond } = rates
    const share = {
      ...(messagesPerSecond && { messagesPerSecond: WATCH_SHARE * messagesPerSecond }),
      ...(bytesPerSecond && { bytesPerSecond: WATCH_SHARE * bytesPerSecond }),
    }
    this.#watchBucket = new RateBucket(share, clock.now())
    this.#scheduleFlush = scheduleFlush
  }

  /** Why calls are not sent, if that is because of the quotas. */
  get problem(): string | undefined {
    if (this.#cancelTimer === undefined && !this.#hasBacklog) return undefined
    return `the user has a quota of ${describeRates(this.#rates)}`
  }

  /** Whether a call has waited so long that it must fail unsent. */
  isTooLate(deadlineMs: number): boolean {
    return this.#hasBacklog && deadlineMs - this.#clock.now() < LEFT_MS_MIN
  }

  /**
   * Counts a call and returns true if the quotas cover it. After one refusal, the whole flush admits nothing more. The
   * exception is a call above the burst: it may wait for long, so the other senders go on meanwhile.
   */
  admits(messages: number, contentBytes: number): boolean {
    if (this.#isExhausted) return false
    const [nowMs, bytes] = [this.#clock.now(), contentBytes + OVERHEAD_BYTES]
    const waitMs = this.#bucket.waitMs(nowMs, messages, bytes)
    if (waitMs === 0) {
      this.#bucket.take(nowMs, messages, bytes)
      this.#hasAdmitted = true
    } else {
      const delayMs = Math.min(WAIT_MS_MAX, Math.max(WAIT_MS_MIN, Math.ceil(waitMs)))
      this.#isExhausted = !this.#bucket.exceedsBurst(messages, bytes)
      this.#cancelTimer?.()
      this.#cancelTimer = this.#clock.setTimer(delayMs, this.#scheduleFlush)
    }
    return waitMs === 0
  }

  /** Reserves a turn for the next query of a job's watch, and returns the milliseconds until then. */
  reserveForWatch(): number {
    const nowMs = this.#clock.now()
    this.#watchBucket.take(nowMs, 1, WATCH_QUERY_BYTES)
    return Math.ceil(this.#watchBucket.waitMs(nowMs))
  }

  /** Runs the flush of each sender, which calls `admits`. */
  flush(senders: readonly (() => void)[], send: (frame: Uint8Array) => void): void {
    this.#hasBacklog = this.#cancelTimer !== undefined
    this.stop()
    let next: number | undefined
    for (let i = this.#first; i < this.#first + senders.length; i++) {
      this.#hasAdmitted = false
      senders[i % senders.length]!()
      if (this.#isExhausted) next ??= i + Number(this.#hasAdmitted)
    }
    this.#hasBacklog = false
    this.#first = (next ?? 0) % senders.length
    if (this.#cancelTimer === undefined || this.#clock.now() - this.#reportedMs < WAIT_MS_MAX) return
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
    this.#isExhausted = false
  }
}
