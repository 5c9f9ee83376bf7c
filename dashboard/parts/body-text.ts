/** Formats the body of a message as text. */
import type { StoredMessage } from '../../client/browser.ts'

/** Longer texts would make the page slow. */
const CHARS_MAX = 20_000
const BYTES_SHOWN = 256

export function bodyText(message: StoredMessage): string {
  const text = textOf(message)
  return text.length <= CHARS_MAX ? text : `${text.slice(0, CHARS_MAX)}\n… ${text.length - CHARS_MAX} more characters`
}

function textOf(message: StoredMessage): string {
  try {
    const { body } = message
    if (typeof body === 'string') return body
    if (body === undefined) return 'undefined'
    if (body instanceof Uint8Array) return hexOf(body)
    return JSON.stringify(body, plain, 2)
  } catch (error) {
    return `${(error as Error).message}\n${hexOf(message.raw)}`
  }
}

/** Replaces values that JSON does not have. */
function plain(_: string, value: unknown): unknown {
  if (typeof value === 'bigint') return `${value}n`
  if (value instanceof Uint8Array) return hexOf(value)
  if (value instanceof Map) return Object.fromEntries(value)
  if (value instanceof Set) return [...value]
  return value
}

function hexOf(bytes: Uint8Array): string {
  const shown = [...bytes.subarray(0, BYTES_SHOWN)].map((byte) => byte.toString(16).padStart(2, '0')).join(' ')
  return `${bytes.length} bytes: ${shown}${bytes.length > BYTES_SHOWN ? ' …' : ''}`
}
