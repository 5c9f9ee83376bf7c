/** Formats the body and the headers of a message as text. */

import type { StoredMessage } from '../../client/browser.ts'
import { mayLoseDigits } from '../../wire/values/json-digits.ts'
import { counted } from '../format.ts'

/** The most characters of a body that are shown. Longer texts would make the page slow. */
const CHARS_MAX = 20_000
const BYTES_SHOWN = 256
/** A row of a list shows this much of a body. */
const PREVIEW_CHARS = 200
const UNPRINTABLE = /\uFFFD|[^\P{Control}\t\r\n]/u

type Content = Pick<StoredMessage, 'body' | 'raw' | 'contentType' | 'kafka'>

export function bodyText(message: Content): string {
  const text = textOf(message, 2)
  return text.length <= CHARS_MAX ? text : `${text.slice(0, CHARS_MAX)}\n… ${text.length - CHARS_MAX} more characters`
}

/** The start of the body, on one line. */
export function bodyPreview(message: Content): string {
  return textOf(message, 0).slice(0, PREVIEW_CHARS).replace(/\s+/g, ' ')
}

export function valueText(value: unknown, indent = 0): string {
  if (typeof value === 'string') return value
  if (value instanceof Uint8Array) return bytesText(value)
  return JSON.stringify(value, plain, indent) ?? 'undefined'
}

/** The error if not even the properties of the message can be decoded. Reading any of its content then throws. */
export function decodingError(message: Content): Error | undefined {
  try {
    void message.raw
    return undefined
  } catch (error) {
    return error as Error
  }
}

export function textOf(message: Content, indent: number): string {
  const unreadable = decodingError(message)
  if (unreadable !== undefined) return unreadable.message
  if (message.kafka?.isTombstone) return '(tombstone)'
  try {
    // `JSON.parse` rounds long numbers, such as 64-bit ids. Such a body is shown as it was sent.
    const sent = message.contentType?.includes('json') ? bytesText(message.raw) : ''
    return mayLoseDigits(sent) ? sent : valueText(message.body, indent)
  } catch (error) {
    return `${(error as Error).message}\n${bytesText(message.raw)}`
  }
}

/** Whether the body is bytes that are shown in hex. */
export function isBinary(message: Content): boolean {
  try {
    return message.body instanceof Uint8Array && UNPRINTABLE.test(new TextDecoder().decode(message.body))
  } catch {
    return false
  }
}

/** A replacer for `JSON.stringify` that converts BigInts, bytes, Maps and Sets, which JSON cannot represent. */
function plain(_: string, value: unknown): unknown {
  if (typeof value === 'bigint') return `${value}n`
  if (value instanceof Uint8Array) return bytesText(value)
  if (value instanceof Map) return Object.fromEntries(value)
  if (value instanceof Set) return [...value]
  return value
}

/** Bytes that are printable UTF-8 are shown as text, since many AMQP clients name no content type. */
function bytesText(bytes: Uint8Array): string {
  const text = new TextDecoder().decode(bytes)
  if (!UNPRINTABLE.test(text)) return text
  const shown = [...bytes.subarray(0, BYTES_SHOWN)].map((byte) => byte.toString(16).padStart(2, '0')).join(' ')
  return `${counted(bytes.length, 'byte')}: ${shown}${bytes.length > BYTES_SHOWN ? ' …' : ''}`
}
