/**
 * Describes a failure in words: its code, its message, and the causes behind it. A full disk, for example, shows only
 * at the end of the chain of causes.
 *
 * Stacks are printed only if MESHMQ_DEBUG is set (program.ts).
 */
import { errorText } from '../../../wire/error-text.ts'
import { MeshError } from '../../../wire/errors.ts'

/** How many causes are followed. Nobody reads longer chains, and a chain may also be a circle. */
const CAUSES_MAX = 5

/**
 * A code of the registry or of the operating system (ENOENT). For errors that should not happen it is the error's name.
 */
export function codeOf(error: unknown): string {
  if (error instanceof MeshError) return error.code
  if (!(error instanceof Error)) return 'Error'
  return systemCodeOf(error) ?? error.name
}

/** The message, and the messages of the causes that it does not quote already. */
export function explain(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  // Messages of the operating system begin with the code, which is printed before the message anyway.
  let told = withoutPrefix(errorText(error), `${codeOf(error)}: `)
  let cause = error.cause
  for (let depth = 0; cause !== undefined && depth < CAUSES_MAX; depth++) {
    const words = cause instanceof Error ? errorText(cause) || (systemCodeOf(cause) ?? cause.name) : String(cause)
    if (!told.includes(words)) told += `: because ${words}`
    cause = cause instanceof Error ? cause.cause : undefined
  }
  return told
}

function systemCodeOf(error: Error): string | undefined {
  return 'code' in error && typeof error.code === 'string' ? error.code : undefined
}

function withoutPrefix(text: string, prefix: string): string {
  return text.startsWith(prefix) ? text.slice(prefix.length) : text
}
