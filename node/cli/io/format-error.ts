/**
 * Formats an error as one line: its code, its message, and its causes. A full disk, for example, shows only at the end
 * of the chain of causes.
 *
 * Stacks are printed only if MESHMQ_DEBUG is set (program.ts).
 */
import { errorText } from '../../../wire/error-text.ts'
import { MeshError } from '../../../wire/errors.ts'
import { jsonOf } from './output.ts'

/** How many causes are followed. The limit also ends a circular chain. */
const CAUSES_MAX = 5

export function codeOf(error: unknown): string {
  if (error instanceof MeshError) return error.code
  if (!(error instanceof Error)) return 'Error'
  return systemCodeOf(error) ?? error.name
}

/** Returns an error's message, followed by the messages of any causes that it does not quote already. */
export function explain(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  // Messages of the operating system begin with the error code. Remove it, since the caller prints the code itself.
  let text = withoutPrefix(errorText(error), `${codeOf(error)}: `)
  let cause = error.cause
  for (let depth = 0; cause !== undefined && depth < CAUSES_MAX; depth++) {
    const words = cause instanceof Error ? errorText(cause) || (systemCodeOf(cause) ?? cause.name) : String(cause)
    if (!text.includes(words)) text += `: because ${words}`
    cause = cause instanceof Error ? cause.cause : undefined
  }
  const { code, data } = thrownBy(error) ?? {}
  const details = Object.entries({ code, data }).filter(([, value]) => value !== undefined)
  if (details.length === 0) return text
  return `${text} (${details.map(([name, value]) => `${name} ${jsonOf(value)}`).join(', ')})`
}

/** Returns the error that a responder's handler has thrown, if that is why a request has failed. */
export function thrownBy(error: unknown): (Error & { readonly code?: unknown; readonly data?: unknown }) | undefined {
  return error instanceof MeshError && error.code === 'Remote' && error.cause instanceof Error ? error.cause : undefined
}

function systemCodeOf(error: Error): string | undefined {
  return 'code' in error && typeof error.code === 'string' ? error.code : undefined
}

function withoutPrefix(text: string, prefix: string): string {
  return text.startsWith(prefix) ? text.slice(prefix.length) : text
}
