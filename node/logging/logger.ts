/**
 * The port through which a node writes its log. standard-logger.ts writes to standard output. An embedding service
 * passes a logger of its own, or one with the shape of `console`.
 *
 * Logging is best effort: no code waits for a line, and anything essential is also an error or a metric.
 */

/** The structured fields of a log line. An `error` field holds an Error. */
export type LogFields = Readonly<Record<string, unknown>>

/** The logger of a node. Each method gets a message and structured fields. A pino logger also works. */
export interface Logger {
  /** Logs details for diagnosis. */
  debug(message: string, fields?: LogFields): void
  /** Logs a normal event. */
  info(message: string, fields?: LogFields): void
  /** Logs a problem that the node continues after, or an audit record. */
  warn(message: string, fields?: LogFields): void
  /** Logs a failure. */
  error(message: string, fields?: LogFields): void
  /** Returns a logger that adds `fields` to each of its lines. If this method is absent, the node uses this logger. */
  child?(fields: LogFields): Logger
}

export const logLevels = ['debug', 'info', 'warn', 'error'] as const
/** The severity of a log line. */
export type LogLevel = (typeof logLevels)[number]

export function isLogger(value: unknown): value is Logger {
  return (
    typeof value === 'object' && logLevels.every((level) => typeof (value as Logger | null)?.[level] === 'function')
  )
}

export const silentLogger: Logger = {
  debug() {},
  info() {},
  warn() {},
  error() {},
  child: () => silentLogger,
}
