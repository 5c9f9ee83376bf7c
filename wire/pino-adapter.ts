/**
 * Lets the client and the node write to a pino logger. They call `warn(message, fields)`, as with `console`. Pino
 * expects the fields first, and silently drops a second argument.
 */

type Fields = Readonly<Record<string, unknown>>
type Write = (message: string, fields?: Fields) => void
type Level = 'debug' | 'info' | 'warn' | 'error'

interface Pino extends Record<Level, (fields: Fields, message: string) => void> {
  readonly levels?: { readonly values?: unknown }
  child(fields: Fields): Pino
  readonly [SERIALIZERS]?: Fields
}

export interface AdaptedLogger extends Record<Level, Write> {
  child(fields: Fields): AdaptedLogger
}

const SERIALIZERS = Symbol.for('pino.serializers')

/** Wraps a pino logger, which expects the fields before the message. Returns any other logger as it is. */
export function adaptIfPino<L extends object>(logger: L): L | AdaptedLogger {
  const { levels, child } = logger as Partial<Pino>
  return typeof levels?.values === 'object' && typeof child === 'function' ? adapt(logger as unknown as Pino) : logger
}

function adapt(pino: Pino): AdaptedLogger {
  // Pino writes an error as `{}` unless its field has a serializer. By default only `err` has one.
  const errorField = pino[SERIALIZERS]?.error === undefined ? 'err' : 'error'
  const at =
    (level: Level): Write =>
    (message, { error, ...fields } = {}) =>
      pino[level](error === undefined ? fields : { ...fields, [errorField]: error }, message)
  return {
    debug: at('debug'),
    info: at('info'),
    warn: at('warn'),
    error: at('error'),
    child: (fields) => adapt(pino.child(fields)),
  }
}
