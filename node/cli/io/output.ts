/**
 * Standard output of the commands: lines, tables, JSON.
 *
 * A command learns from `printLine` whether its line was written, because a message counts as printed only then. When
 * standard output takes nothing more, `printLine` rejects, the command ends in good order, and the program says why
 * (program.ts). If the reader has closed the pipe because it has seen enough (`meshmq sub … | head -1`), this is a
 * normal end and not an error.
 */
import { jsonForm } from '../../../wire/values/json-replacer.ts'

/** Standard output takes nothing more. */
export class OutputError extends Error {
  readonly code: string | undefined

  constructor(cause: NodeJS.ErrnoException) {
    super('standard output cannot be written', { cause })
    this.code = cause.code
  }

  /** The reader has closed the pipe. */
  get isEnd(): boolean {
    return this.code === 'EPIPE'
  }
}

let failure: OutputError | undefined
const failed = new AbortController()

/**
 * From now on an error of standard output is kept, and does not end the process. If standard error fails, a command
 * goes on without its notes.
 */
export function watchOutput(): void {
  process.stdout.on('error', keepFailure)
  process.stderr.on('error', () => {})
}

/** Why standard output takes nothing more; undefined as long as it works. */
export function outputFailure(): OutputError | undefined {
  return failure
}

/** Aborted when standard output takes nothing more. This is for commands that go on without printing. */
export const outputFailed: AbortSignal = failed.signal

/** For a command that does more than print: no error of standard output ends its process. */
export function outliveOutput(): void {
  process.stdout.removeAllListeners('error').on('error', () => {})
}

/** Resolves when the line is written. That takes longer when the reader is slow. Rejects with OutputError. */
export function printLine(line: string): Promise<void> {
  return printBytes(`${line}\n`)
}

/** Like `printLine`, without a line feed. */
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

/** Prints a text that is no result of the command, on standard error. */
export function printNote(text: string): void {
  process.stderr.write(`meshmq: ${text}\n`)
}

/** Like `printNote`, but only for a person at a terminal. A script neither needs hints nor expects them. */
export function printHint(text: string): void {
  if (process.stderr.isTTY) printNote(text)
}

/** After this time a person may wonder what a command waits for, milliseconds. */
const PATIENCE_MS = 1_000

/** Returns the outcome of `work`. If that takes long, a person is told what the command waits for. */
export async function hintWhile<T>(text: string, work: Promise<T>): Promise<T> {
  const timer = setTimeout(() => printHint(text), PATIENCE_MS)
  try {
    return await work
  } finally {
    clearTimeout(timer)
  }
}

/** The example at the end of a command's help. */
export function example(line: string, more = ''): string {
  return `\nExample:\n  $ ${line}${more && `\n\n${more}`}`
}

/** Prints one JSON value on one line. */
export function printJson(value: unknown): Promise<void> {
  return printLine(JSON.stringify(value, jsonForm))
}

/** Prints columns that are as wide as their widest cell. The last one is not padded. */
export function printTable(heads: readonly string[], rows: readonly (readonly (string | number)[])[]): Promise<void> {
  return printLine(tableLines(heads, rows).join('\n'))
}

/** The lines that `printTable` prints. */
export function tableLines(heads: readonly string[], rows: readonly (readonly (string | number)[])[]): string[] {
  const lines = [heads, ...rows.map((row) => row.map(String))]
  const widths = heads.map((_, column) => Math.max(...lines.map((line) => line[column]!.length)))
  const format = (line: readonly string[]) => line.map((cell, column) => cell.padEnd(widths[column]!)).join('  ')
  return lines.map((line) => format(line).trimEnd())
}

/** A message's body as people read it: text as it is, anything else as JSON. */
export function formatBody(body: unknown): string {
  return typeof body === 'string' ? body : (JSON.stringify(body, jsonForm) ?? 'undefined')
}
