/** The built-in loggers: JSON lines (pino) and human-readable lines, on standard output. */

import { type DestinationStream, pino } from 'pino'
import { isError } from '../../wire/error-text.ts'
import { type DescribeLoss, standardOutput } from './log-output.ts'
import { type LogFields, type Logger, type LogLevel, logLevels } from './logger.ts'

type Write = (line: string) => void

/** A logger on standard output that never blocks the process (log-output.ts). `edit` may change each line. */
export function standardLogger(
  level: LogLevel,
  format: 'json' | 'text',
  edit: (line: string) => string = (line) => line,
): Logger {
  const loggerOn = (write: Write) => (format === 'json' ? jsonLogger(level, { write }) : textLogger(level, write))
  const describeLoss: DescribeLoss = (lines, why) => {
    const written: string[] = []
    loggerOn((line) => void written.push(line)).error('lines of this log were lost', { lines, why })
    return written.join('')
  }
  return loggerOn((line) => standardOutput().write(edit(line), describeLoss))
}

export function jsonLogger(level: LogLevel, destination: DestinationStream): Logger {
  return adapt(pino({ level, base: null, serializers: { error: pino.stdSerializers.err } }, destination))
}

interface PinoLike {
  debug(fields: object, message: string): void
  info(fields: object, message: string): void
  warn(fields: object, message: string): void
  error(fields: object, message: string): void
  child(fields: object): PinoLike
}

function adapt(lines: PinoLike): Logger {
  return {
    debug: (message, fields = {}) => lines.debug(fields, message),
    info: (message, fields = {}) => lines.info(fields, message),
    warn: (message, fields = {}) => lines.warn(fields, message),
    error: (message, fields = {}) => lines.error(fields, message),
    child: (fields) => adapt(lines.child(fields)),
  }
}

/** Human-readable lines: `12:00:01.234 warn  text key=value`. `write` gets each line with its line feed. */
export function textLogger(level: LogLevel, write: (line: string) => void, bound: LogFields = {}): Logger {
  const lowest = logLevels.indexOf(level)
  const at = (lineLevel: LogLevel) => (message: string, fields?: LogFields) => {
    if (logLevels.indexOf(lineLevel) < lowest) return
    const time = new Date().toISOString().slice(11, 23)
    write(`${time} ${lineLevel.padEnd(5)} ${message}${formatFields({ ...bound, ...fields })}\n`)
  }
  return {
    debug: at('debug'),
    info: at('info'),
    warn: at('warn'),
    error: at('error'),
    child: (fields) => textLogger(level, write, { ...bound, ...fields }),
  }
}

function formatFields(fields: LogFields): string {
  let text = ''
  for (const [key, value] of Object.entries(fields)) if (value !== undefined) text += ` ${key}=${formatValue(value)}`
  return text
}

function formatValue(value: unknown): string {
  if (isError(value)) return JSON.stringify(value.stack ?? value.message)
  if (typeof value === 'string') return /^[\w.:/@+-]+$/.test(value) ? value : JSON.stringify(value)
  if (typeof value === 'object' && value !== null) return JSON.stringify(value)
  return String(value)
}
