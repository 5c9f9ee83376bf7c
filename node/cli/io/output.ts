/**
 * Standard output of the commands: lines, tables, JSON.
 *
 * `printLine` resolves only when its line was written, because a message counts as printed only then. When standard
 * output fails, `printLine` rejects, the command ends gracefully, and program.ts reports the cause. A reader that closes
 * the pipe (`meshmq sub … | head -1`) is a normal end and not an error.
 */
import { restoreDigits } from '../../../wire/values/json-digits.ts'
import { jsonReplacer } from '../../../wire/values/json-replacer.ts'
import { type Rows, tableLines } from './table.ts'
import { escapeControls } from './terminal-text.ts'

export class OutputError extends Error {
  readonly code: string | undefined

  constructor(cause: NodeJS.ErrnoException) {
    super('standard output cannot be written', { cause })
    this.code = cause.code
  }

  /** Whether the write failed because the reader has closed the pipe, which ends a command normally. */
  get isEnd(): boolean {
    return this.code === 'EPIPE'
  }
}

let failure: OutputError | undefined
const failed = new AbortController()

/**
 * From this call on, an error of standard output is recorded and does not end the process. Errors of standard error are
 * ignored.
 */
export function watchOutput(): void {
  process.stdout.on('error', keepFailure)
  process.stderr.on('error', () => {})
}

export function outputFailure(): OutputError | undefined {
  return failure
}

/** Aborted by the first error of standard output. For commands that do not await their writes. */
export const outputFailed: AbortSignal = failed.signal

/** Ignores all errors of standard output from now on, so that a command such as `start` keeps running without it. */
export function outliveOutput(): void {
  process.stdout.removeAllListeners('error').on('error', () => {})
}

/** Resolves when the line is written. That takes longer when the reader is slow. Rejects with OutputError. */
export function printLine(line: string): Promise<void> {
  return printBytes(`${textFor(process.stdout, line)}\n`)
}

/** Escapes control characters if the stream is a terminal, since bodies, names and errors come from other programs. */
function textFor(stream: NodeJS.WriteStream, text: string): string {
  return stream.isTTY ? escapeControls(text, '\n\t') : text
}

/** Like `printLine`, but adds no line feed and escapes nothing. */
export function printBytes(bytes: string | Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    if (failure !== undefined) return reject(failure)
    process.stdout.write(bytes, (error) => {
      if (error) reject(keepFailure(error))
      else resolve()
    })
  })
}

function keepFailure(error: NodeJS.ErrnoException): OutputError {
  failure ??= new OutputError(error)
  failed.abort(failure)
  return failure
}

export function printNote(text: string): void {
  process.stderr.write(`meshmq: ${textFor(process.stderr, text)}\n`)
}

/** Like `printNote`, but only if standard error is a terminal: scripts do not expect hints. */
export function printHint(text: string): void {
  if (process.stderr.isTTY) printNote(text)
}

const HINT_DELAY_MS = 1_000

export async function hintWhile<T>(text: string, work: Promise<T>): Promise<T> {
  const timer = setTimeout(() => printHint(text), HINT_DELAY_MS)
  try {
    return await work
  } finally {
    clearTimeout(timer)
  }
}

export function example(line: string, more = ''): string {
  return `\nExample:\n  $ ${line}${more && `\n\n${more}`}`
}

export function printJson(value: unknown): Promise<void> {
  return printLine(jsonOf(value))
}

/** Prints a table. On a terminal long cells are shortened, except in the columns whose headers are in `whole`. */
export async function printTable(headers: readonly string[], rows: Rows, whole?: readonly string[]): Promise<void> {
  const { isTTY, columns } = process.stdout
  // A terminal of unknown size has 0 columns.
  if (!isTTY || !columns) return printLine(tableLines(headers, rows).join('\n'))
  const { terminalTable } = await import('./terminal-table.ts')
  const { lines, isShortened } = terminalTable(headers, rows, columns, whole)
  await printLine(lines.join('\n'))
  if (isShortened) printHint('long values are shortened; --json or a pipe prints them in full')
}

export function formatBody(body: unknown): string {
  return typeof body === 'string' ? body : jsonOf(body)
}

export function jsonOf(value: unknown): string {
  return restoreDigits(JSON.stringify(value, jsonReplacer) ?? 'undefined')
}
