/**
 * The port through which a node writes its log. standard-logger.ts writes to standard output. An embedding service
 * passes a logger of its own, or one with the shape of `console`.
 *
 * Logging is best effort: no code waits for a line, and anything essential is also an error or a metric.
 */

/** The structured fields of a log line. An `error` field holds an Error. */
export type LogFields = Readonly<Record<string, unknown>>

export interface Logger {
  debug(message: string, fields?: LogFields): void
  info(message: string, fields?: LogFields): void
  warn(message: string, fields?: LogFields): void
  error(message: string, fields?: LogFields): void
  /** A logger that adds `fields` to each of its lines. If there is no such function, the same logger is used. */
  child?(fields: LogFields): Logger
}

export const logLevels = ['debug', 'info', 'warn', 'error'] as const
export type LogLevel = (typeof logLevels)[number]

export const silentLogger: Logger = {
  debug() {},
  info() {},
  warn() {},
  error() {},
  child: () => silentLogger,
}
