/**
 * The default logger, which writes warnings and errors to the console. A handler with a bug fails with every message,
 * so repeated lines are only counted. The count is written with the first line after the suppression period, or when
 * the client closes.
 */
import type { Clock } from './clock.ts'
import type { Logger } from './logger.ts'

/** How long repeats of a line are suppressed, milliseconds. */
const QUIET_MS = 10_000
/** The maximum number of distinct log lines per `QUIET_MS`. All further lines count as repeats of one line. */
const LINES_MAX = 20

interface Line {
  readonly write: (suffix: string) => void
  readonly untilMs: number
  repeats: number
}

export class ConsoleLogger implements Logger {
  readonly #clock: Pick<Clock, 'now'>
  readonly #lines = new Map<string, Line>()

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  debug(): void {}

  info(): void {}

  warn(message: string, fields?: Readonly<Record<string, unknown>>): void {
    this.#log('warn', message, fields)
  }

  error(message: string, fields?: Readonly<Record<string, unknown>>): void {
    this.#log('error', message, fields)
  }

  /** Logs how often each suppressed line was repeated, without waiting for the end of its suppression period. */
  flush(): void {
    this.#endLines(Number.POSITIVE_INFINITY)
  }

  #log(level: 'warn' | 'error', message: string, fields: Readonly<Record<string, unknown>> = {}): void {
    const nowMs = this.#clock.now()
    this.#endLines(nowMs)
    const key = `${level} ${message} ${sameFields(fields).map(textOf).join(' ')}`
    if (this.#repeat(key)) return
    const isFull = this.#lines.size >= LINES_MAX
    if (isFull && this.#repeat('')) return
    const given = Object.keys(fields).length === 0 || isFull ? [] : [fields]
    const text = isFull ? 'there are more warnings than are shown' : message
    const write = (suffix: string) => console[level](`meshmq: ${text}${suffix}`, ...given)
    this.#lines.set(isFull ? '' : key, { write, untilMs: nowMs + QUIET_MS, repeats: 0 })
    write('')
  }

  #repeat(key: string): boolean {
    const line = this.#lines.get(key)
    if (line !== undefined) line.repeats++
    return line !== undefined
  }

  #endLines(nowMs: number): void {
    for (const [key, { write, untilMs, repeats }] of this.#lines) {
      if (untilMs > nowMs) continue
      this.#lines.delete(key)
      if (repeats > 0) write(` (${repeats} more ${repeats === 1 ? 'time' : 'times'})`)
    }
  }
}

/** Returns the field values that are compared to detect a repeated log line. Ids and numbers are not compared. */
function sameFields(fields: Readonly<Record<string, unknown>>): unknown[] {
  return Object.entries(fields).flatMap(([name, value]) => (name === 'id' || typeof value === 'number' ? [] : [value]))
}

/** Converts any value to a string, without throwing. */
function textOf(value: unknown): string {
  try {
    return String(value)
  } catch {
    return typeof value
  }
}
