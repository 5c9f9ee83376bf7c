/** The audit log: lines in the node's log for operators' changes and exports, and for failed logins. */
import type { Logger } from './logger.ts'

export interface AuditEntry {
  /** The user name, or the kind of login if the caller has no user. */
  readonly by: string
  /** The IP address. Undefined: the caller is in the node's process. */
  readonly from: string | undefined
  readonly action: string
  /** The queue, user or member. */
  readonly subject: string
  /** Which binding or access keys of the subject. */
  readonly detail?: string
  /** Number of failed logins before this one that were not logged. */
  readonly omitted?: number
  /** `done`, or the code of the error. */
  readonly result: string
}

let last = 0

/**
 * Tools find audit lines by the message `audit`. The number keeps equal lines from being merged as repetitions.
 * The level is `warn`, since nodes log nothing below it by default.
 */
export function logAudit(logger: Logger, entry: AuditEntry): void {
  logger.warn('audit', { ...entry, from: entry.from ?? 'this process', number: ++last })
}

/** Failed logins that are logged per minute. Any client that reaches the node can cause one. */
const FAILED_LOGIN_LINES_MAX = 120
const MINUTE_MS = 60_000

export class FailedLoginLog {
  readonly #logger: Logger
  readonly #now: () => number
  #minuteEndMs = Number.NEGATIVE_INFINITY
  #lines = 0
  #omitted = 0

  constructor(logger: Logger, now: () => number) {
    this.#logger = logger
    this.#now = now
  }

  /** `by` is the user name that the caller claimed. */
  add(by: string, from: string | undefined, subject: 'password' | 'token' | 'accessKey'): void {
    const nowMs = this.#now()
    if (nowMs >= this.#minuteEndMs) [this.#minuteEndMs, this.#lines] = [nowMs + MINUTE_MS, 0]
    if (++this.#lines > FAILED_LOGIN_LINES_MAX) {
      this.#omitted++
      return
    }
    const omitted = this.#omitted > 0 && { omitted: this.#omitted }
    this.#omitted = 0
    logAudit(this.#logger, { by, from, action: 'login', subject, result: 'Unauthorized', ...omitted })
  }
}
