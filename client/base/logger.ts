/** The client's logger, and what keeps a logger of the user from disturbing the client. */
import { adaptIfPino } from '../../wire/pino-adapter.ts'

/** It has the same shape as a node's logger. `console` and pino fit. */
export interface Logger {
  debug(message: string, fields?: Readonly<Record<string, unknown>>): void
  info(message: string, fields?: Readonly<Record<string, unknown>>): void
  warn(message: string, fields?: Readonly<Record<string, unknown>>): void
  error(message: string, fields?: Readonly<Record<string, unknown>>): void
}

export const silentLogger: Logger = { debug() {}, info() {}, warn() {}, error() {} }

/** Wraps the user's logger. If the logger throws, the line is lost and the client goes on. */
export function guarded(given: Logger): Logger {
  const logger = adaptIfPino(given)
  const at =
    (level: keyof Logger) =>
    (message: string, fields?: Readonly<Record<string, unknown>>): void => {
      try {
        // Without fields the logger gets one argument, since `console` would print a second one.
        if (fields === undefined) logger[level](message)
        else logger[level](message, fields)
      } catch {
        // There is no other place to report this error.
      }
    }
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') }
}
