/** The logger interface, and a wrapper that keeps the errors of an application's logger away from the client. */
import { adaptIfPino } from '../../wire/pino-adapter.ts'

/**
 * A logger for the client or a node. `console` fits. A pino logger is recognized, and gets the fields first and the
 * error as `err`.
 */
export interface Logger {
  /** Routine events, such as a handler that postponed a message. */
  debug(message: string, fields?: Readonly<Record<string, unknown>>): void
  /** Notable events, such as a node that is stopping. */
  info(message: string, fields?: Readonly<Record<string, unknown>>): void
  /** Problems from which the client recovers, such as a lost connection or lease. */
  warn(message: string, fields?: Readonly<Record<string, unknown>>): void
  /** Failures, such as a handler that threw or a subscription that has ended. */
  error(message: string, fields?: Readonly<Record<string, unknown>>): void
}

export const silentLogger: Logger = { debug() {}, info() {}, warn() {}, error() {} }

/** Wraps the application's logger. If the logger throws, the line is lost and the client continues. */
export function guarded(given: Logger): Logger {
  const logger = adaptIfPino(given)
  const at =
    (level: keyof Logger) =>
    (message: string, fields?: Readonly<Record<string, unknown>>): void => {
      try {
        // Omit the second argument if there are no fields, because `console` would print `undefined`.
        if (fields === undefined) logger[level](message)
        else logger[level](message, fields)
      } catch {
        // The logger itself has thrown, so there is nowhere to report the error.
      }
    }
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') }
}
