/** The token bucket of the quotas on rates. Nodes enforce the quotas with it, and the SDK paces itself with it. */

/** The quotas on rates. One that is absent does not apply. */
export interface Rates {
  readonly messagesPerSecond?: number
  readonly bytesPerSecond?: number
}

const BURST_MS = 1_000

/**
 * Holds the messages and bytes of one second, and may be in debt. A single cost above that burst may also use the time
 * for which the bucket has been full. Otherwise a client could not wait for a large message by itself.
 */
export class RateBucket {
  readonly #msPerMessage: number
  readonly #msPerByte: number
  /** The times at which the messages and the bytes were used up. They are in the future while the bucket is in debt. */
  #messagesEmptyMs: number
  #bytesEmptyMs: number

  constructor({ messagesPerSecond, bytesPerSecond }: Rates, nowMs: number) {
    this.#msPerMessage = messagesPerSecond === undefined ? 0 : 1_000 / messagesPerSecond
    this.#msPerByte = bytesPerSecond === undefined ? 0 : 1_000 / bytesPerSecond
    this.#messagesEmptyMs = this.#bytesEmptyMs = nowMs - BURST_MS
  }

  /** The time until the bucket covers this cost. Without a cost, the time until its debt is paid. */
  waitMs(nowMs: number, messages = 0, bytes = 0): number {
    const forMessages = this.#messagesEmptyMs + messages * this.#msPerMessage
    return Math.max(0, Math.max(forMessages, this.#bytesEmptyMs + bytes * this.#msPerByte) - nowMs)
  }

  /** A negative cost gives back what was taken. */
  take(nowMs: number, messages: number, bytes: number): void {
    this.#messagesEmptyMs = emptyAfter(this.#messagesEmptyMs, messages * this.#msPerMessage, nowMs)
    this.#bytesEmptyMs = emptyAfter(this.#bytesEmptyMs, bytes * this.#msPerByte, nowMs)
  }

  emptyUntil(untilMs: number): void {
    this.#messagesEmptyMs = Math.max(this.#messagesEmptyMs, untilMs)
    this.#bytesEmptyMs = Math.max(this.#bytesEmptyMs, untilMs)
  }

  isFull(nowMs: number): boolean {
    return this.waitMs(nowMs - BURST_MS) === 0
  }
}

function emptyAfter(emptyMs: number, costMs: number, nowMs: number): number {
  return Math.max(emptyMs, nowMs - Math.max(BURST_MS, costMs)) + costMs
}

/** Returns undefined if the quotas limit no rate. */
export function ratesOf({ messagesPerSecond, bytesPerSecond }: Rates): Rates | undefined {
  if ((messagesPerSecond ?? bytesPerSecond) === undefined) return undefined
  return { ...(messagesPerSecond && { messagesPerSecond }), ...(bytesPerSecond && { bytesPerSecond }) }
}

export function describeRates({ messagesPerSecond, bytesPerSecond }: Rates): string {
  const parts = [messagesPerSecond && `${messagesPerSecond} messages`, bytesPerSecond && `${bytesPerSecond} bytes`]
  return `${parts.filter(Boolean).join(' and ')} per second`
}
