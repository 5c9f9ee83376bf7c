/**
 * The audit log: lines of the node's log about what operators have changed or copied, and about failed logins. Each has the message `audit`, by which tools
 * find them, and a number, so that equal lines are not taken for a repetition.
 *
 * The level is that of warnings, since nodes log nothing below by default.
 */
import type { Logger } from './logger.ts'

export interface AuditEntry {
  /** The name of the user, or how the caller has logged in without one. */
  readonly by: string
  /** The IP address. Undefined: the caller is in the node's process. */
  readonly from: string | undefined
  readonly action: string
  /** The queue, user or member. */
  readonly subject: string
  /** Which binding of the subject. */
  readonly detail?: string
  /** How many failed logins before this one have no line. */
  readonly omitted?: number
  /** `done`, or the code of the error. */
  readonly result: string
}

let last = 0

export function tellAudit(logger: Logger, entry: AuditEntry): void {
  logger.warn('audit', { ...entry, from: entry.from ?? 'this process', number: ++last })
}

/** Anybody who reaches a node can fail to log in, so only this many attempts of a minute get a line. */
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

  /** `by` is the name that the caller has given. */
  add(by: string, from: string | undefined, subject: 'password' | 'token'): void {
    const nowMs = this.#now()
    if (nowMs >= this.#minuteEndMs) [this.#minuteEndMs, this.#lines] = [nowMs + MINUTE_MS, 0]
    if (++this.#lines > FAILED_LOGIN_LINES_MAX) {
      this.#omitted++
      return
    }
    const omitted = this.#omitted > 0 && { omitted: this.#omitted }
    this.#omitted = 0
    tellAudit(this.#logger, { by, from, action: 'login', subject, result: 'Unauthorized', ...omitted })
  }
}
