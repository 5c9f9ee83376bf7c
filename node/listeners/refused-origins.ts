/**
 * Logs rejected origins, since browsers do not show the reason to their users. Pages retry, so each origin is logged at
 * most once a minute, with the number of its attempts.
 */
import type { Logger } from '../logging/logger.ts'

const LOG_INTERVAL_MS = 60_000
/**
 * The most rejected origins that are tracked and logged at a time, so that a client that invents origins fills neither
 * the memory nor the log.
 */
const ORIGINS_MAX = 100
const ORIGIN_CHARS_MAX = 200

export class RefusedOrigins {
  readonly #logger: Logger
  readonly #now: () => number
  readonly #refusals = new Map<string, { readonly sinceMs: number; suppressed: number }>()

  /** `now` returns the time of a monotonic clock, in milliseconds. */
  constructor(logger: Logger, now: () => number) {
    this.#logger = logger
    this.#now = now
  }

  add(origin: string): void {
    const nowMs = this.#now()
    const known = this.#refusals.get(origin)
    if (known !== undefined && nowMs - known.sinceMs < LOG_INTERVAL_MS) {
      known.suppressed++
      return
    }
    if (known === undefined && this.#refusals.size >= ORIGINS_MAX && !this.#forgetOld(nowMs)) return
    this.#refusals.set(origin, { sinceMs: nowMs, suppressed: 0 })
    this.#logger.warn('refused a web page: its origin is not listed in the option `origins`', {
      origin: origin.slice(0, ORIGIN_CHARS_MAX),
      times: 1 + (known?.suppressed ?? 0),
    })
  }

  /** Forgets the rejected origins that were last logged over a minute ago. Returns whether another can be tracked. */
  #forgetOld(nowMs: number): boolean {
    for (const [origin, { sinceMs }] of this.#refusals)
      if (nowMs - sinceMs >= LOG_INTERVAL_MS) this.#refusals.delete(origin)
    return this.#refusals.size < ORIGINS_MAX
  }
}
