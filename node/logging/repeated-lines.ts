/**
 * A logger that writes identical warnings and errors once and counts the repetitions. Otherwise a persistent fault,
 * such as a wrong secret, would flood the log. The count is logged after a minute, then every five minutes while the
 * line repeats.
 *
 * `debug` and `info` lines are always written: they record a sequence of steps, so a missing line would mislead.
 */

import type { Clock } from '../../raft/index.ts'
import { counted } from '../../wire/counted.ts'
import { isError } from '../../wire/error-text.ts'
import type { LogFields, Logger } from './logger.ts'

const MINUTE_MS = 60_000
const INTERVAL_MS_MAX = 5 * MINUTE_MS
/** The most distinct warnings and errors whose repetitions are counted at a time. Others are logged every time. */
const LINES_MAX = 1_000

interface Line {
  readonly write: (more: LogFields) => void
  repeated: number
  intervalMs: number
  cancel: () => void
}

export class RepeatedLines {
  readonly logger: Logger
  readonly #clock: Pick<Clock, 'setTimer'>
  readonly #lines = new Map<string, Line>()

  /** The timers of `clock` should not keep the process alive. */
  constructor(logger: Logger, clock: Pick<Clock, 'setTimer'>) {
    this.#clock = clock
    this.logger = this.#wrap(logger, '')
  }

  end(): void {
    for (const [key, line] of this.#lines) {
      line.cancel()
      this.#lines.delete(key)
      if (line.repeated > 0) line.write({ repeated: `${counted(line.repeated, 'time')} more` })
    }
  }

  #wrap(logger: Logger, prefix: string): Logger {
    const at = (level: 'warn' | 'error') => (message: string, fields?: LogFields) => {
      const key = `${prefix} ${level} ${message} ${textOf(fields)}`
      this.#log(key, (more) => logger[level](message, more === none ? fields : { ...fields, ...more }))
    }
    return {
      debug: (message, fields) => logger.debug(message, fields),
      info: (message, fields) => logger.info(message, fields),
      warn: at('warn'),
      error: at('error'),
      child: (fields) => this.#wrap(logger.child?.(fields) ?? logger, `${prefix} ${textOf(fields)}`),
    }
  }

  #log(key: string, write: (more: LogFields) => void): void {
    const known = this.#lines.get(key)
    if (known !== undefined) {
      known.repeated += 1
      return
    }
    write(none)
    if (this.#lines.size >= LINES_MAX) return
    const line: Line = { write, repeated: 0, intervalMs: MINUTE_MS, cancel: () => {} }
    this.#lines.set(key, line)
    this.#watch(key, line)
  }

  #watch(key: string, line: Line): void {
    line.cancel = this.#clock.setTimer(line.intervalMs, () => {
      if (line.repeated === 0) {
        this.#lines.delete(key)
        return
      }
      line.write({ repeated: `${counted(line.repeated, 'time')} in ${line.intervalMs / MINUTE_MS} min` })
      line.repeated = 0
      line.intervalMs = INTERVAL_MS_MAX
      this.#watch(key, line)
    })
  }
}

const none: LogFields = {}

/** Returns a log line's fields as text, to recognize repeated lines. The stack of an error is ignored. */
function textOf(fields: LogFields | undefined): string {
  return Object.entries(fields ?? none)
    .map(([name, value]) => `${name}=${isError(value) ? String(value) : jsonOf(value)}`)
    .join(' ')
}

function jsonOf(value: unknown): string {
  try {
    return JSON.stringify(value) ?? String(value)
  } catch {
    return String(value)
  }
}
