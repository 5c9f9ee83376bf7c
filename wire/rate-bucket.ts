/** The token bucket of the quotas on rates. Nodes enforce the quotas with it, and the SDK paces itself with it. */
import { counted } from './counted.ts'

/** The quotas on rates. One that is absent does not apply. */
export interface Rates {
  readonly messagesPerSecond?: number
  readonly bytesPerSecond?: number
}

const BURST_MS = 1_000

/** Holds the messages and bytes of one second, and may be in debt. */
export class RateBucket {
  readonly #messages: Rate
  readonly #bytes: Rate

  constructor({ messagesPerSecond, bytesPerSecond }: Rates, nowMs: number) {
    this.#messages = new Rate(messagesPerSecond, nowMs)
    this.#bytes = new Rate(bytesPerSecond, nowMs)
  }

  /** The time until the bucket covers this cost. Without a cost, the time until its debt is paid. */
  waitMs(nowMs: number, messages = 0, bytes = 0): number {
    return Math.max(nowMs, this.#messages.coveredMs(messages), this.#bytes.coveredMs(bytes)) - nowMs
  }

  /** A negative cost gives back what was taken. */
  take(nowMs: number, messages: number, bytes: number): void {
    this.#messages.take(nowMs, messages)
    this.#bytes.take(nowMs, bytes)
  }

  exceedsBurst(messages: number, bytes: number): boolean {
    return this.#messages.exceedsBurst(messages) || this.#bytes.exceedsBurst(bytes)
  }

  emptyUntil(untilMs: number): void {
    this.#messages.emptyUntil(untilMs)
    this.#bytes.emptyUntil(untilMs)
  }

  isFull(nowMs: number): boolean {
    return this.waitMs(nowMs - BURST_MS) === 0
  }
}

/**
 * One rate of a bucket. A single cost above the burst may use all that smaller ones have left unused since the last such
 * cost. So a client can wait for a large message by itself, and send small ones meanwhile.
 */
class Rate {
  readonly #msPerUnit: number
  /** The time at which the bucket was empty. It is in the future while the bucket is in debt. */
  #emptyMs: number
  /** What `#emptyMs` would be if the bucket had no limit. */
  #unusedSinceMs: number

  constructor(perSecond: number | undefined, nowMs: number) {
    this.#msPerUnit = perSecond === undefined ? 0 : 1_000 / perSecond
    this.#emptyMs = this.#unusedSinceMs = nowMs - BURST_MS
  }

  exceedsBurst(units: number): boolean {
    return units * this.#msPerUnit > BURST_MS
  }

  /** The time from which this cost is covered. */
  coveredMs(units: number): number {
    const costMs = units * this.#msPerUnit
    return costMs > BURST_MS ? Math.max(this.#emptyMs, this.#unusedSinceMs + costMs) : this.#emptyMs + costMs
  }

  take(nowMs: number, units: number): void {
    const costMs = units * this.#msPerUnit
    if (costMs > BURST_MS) return this.emptyUntil(Math.max(nowMs, this.coveredMs(units)))
    this.#emptyMs = Math.max(this.#emptyMs, nowMs - BURST_MS) + costMs
    this.#unusedSinceMs += costMs
  }

  emptyUntil(untilMs: number): void {
    this.#emptyMs = this.#unusedSinceMs = Math.max(this.#emptyMs, untilMs)
  }
}

/** Returns undefined if the quotas limit no rate. */
export function ratesOf({ messagesPerSecond, bytesPerSecond }: Rates): Rates | undefined {
  if ((messagesPerSecond ?? bytesPerSecond) === undefined) return undefined
  return { ...(messagesPerSecond && { messagesPerSecond }), ...(bytesPerSecond && { bytesPerSecond }) }
}

export function describeRates({ messagesPerSecond, bytesPerSecond }: Rates): string {
  const parts = [
    messagesPerSecond && counted(messagesPerSecond, 'message'),
    bytesPerSecond && counted(bytesPerSecond, 'byte'),
  ]
  return `${parts.filter(Boolean).join(' and ')} per second`
}
