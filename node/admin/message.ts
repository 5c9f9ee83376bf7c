/** Reads a message from an HTTP request: the name in its path, its content and its headers. */
import type { IncomingMessage } from 'node:http'
import { MeshError } from '../../wire/errors.ts'
import { limits } from '../../wire/limits.ts'
import { mayLoseDigits } from '../../wire/values/json-digits.ts'
import { JsonEncoder } from '../../wire/values/json-encoder.ts'
import { systemClock } from '../base/clock.ts'
import { nextTurn, TimeSlice } from '../base/time-slice.ts'

const HEADER_PREFIX = 'meshmq-header-'
const TRACE_HEADERS = ['traceparent', 'tracestate']
/**
 * A JSON body up to this length is read with JSON.parse, which is faster but blocks the event loop. A longer one is
 * converted in time slices.
 */
const PARSED_CHARS_MAX = 64 * 1024
const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Decodes a part of a path. `what` names it in the error. */
export function readName(text: string, what: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw new MeshError('Validation', `the ${what} has a % that begins no encoded character`)
  }
}

export function isJsonType(type: string): boolean {
  return /^application\/(?:[^/;]+\+)?json\s*(?:;|$)/i.test(type)
}

/** The content type of the message. `curl -d` labels any text as a form, so a form counts as text. */
export function messageTypeOf(headers: IncomingMessage['headers']): string {
  const { 'content-type': type = '', 'content-encoding': encoding = 'identity' } = headers
  if (encoding !== 'identity') throw new MeshError('Validation', `the body must not be encoded as ${encoding}`)
  return type.replace(/^application\/x-www-form-urlencoded(?=\s*(?:;|$))/i, 'text/plain')
}

/** Returns the value of JSON, a string for text, and otherwise the bytes. Rejects if the body does not fit its type. */
export async function readContent(headers: IncomingMessage['headers'], bytes: Uint8Array): Promise<unknown> {
  const type = messageTypeOf(headers)
  const [isJson, isText] = [isJsonType(type), /^text\//i.test(type)]
  const unchanged = new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length)
  if (!isJson && !isText) return unchanged
  const charset = otherCharsetOf(type)
  if (charset !== undefined) throw new MeshError('Validation', `the text must be UTF-8, not ${charset}`)
  const text = readText(bytes)
  if (text === undefined) throw new MeshError('Validation', 'the text is not valid UTF-8')
  if (!isJson) return text
  try {
    // Some editors begin a file with a byte order mark.
    const json = text.replace(/^\uFEFF/, '')
    const value: unknown = json.length <= PARSED_CHARS_MAX ? JSON.parse(json) : await encodeInSteps(json)
    return mayLoseDigits(json) ? unchanged : value
  } catch (error) {
    if (error instanceof MeshError) throw error
    throw new MeshError('Validation', `the body is not valid JSON: ${(error as Error).message}`)
  }
}

/** Returns the charset that a content type names, unless it is UTF-8 or ASCII. */
export function otherCharsetOf(type: string): string | undefined {
  const charset = /;\s*charset\s*=\s*"?([^\s;"]+)/i.exec(type)?.[1] ?? 'utf-8'
  return /^(?:utf-?8|us-ascii)$/i.test(charset) ? undefined : charset
}

async function encodeInSteps(json: string): Promise<unknown> {
  const encoder = new JsonEncoder(json, limits.messageBytesMax)
  const slice = new TimeSlice(systemClock)
  for (;;) {
    const value = encoder.step()
    if (value !== undefined) return value
    if (!slice.isOver) continue
    await nextTurn(systemClock)
    slice.begin()
  }
}

export function readHeaders(given: IncomingMessage['headers']): Record<string, string> {
  const headers: Record<string, string> = {}
  for (const [name, value] of Object.entries(given)) {
    const key = name.startsWith(HEADER_PREFIX) ? name.slice(HEADER_PREFIX.length) : name
    if (key === name && !TRACE_HEADERS.includes(name)) continue
    // Node decodes header bytes as Latin-1. Recover the bytes, so that a UTF-8 value is read correctly.
    const bytes = Buffer.from(String(value), 'latin1')
    headers[key] = readText(bytes) ?? String(value)
  }
  return headers
}

function readText(bytes: Uint8Array): string | undefined {
  try {
    return utf8.decode(bytes)
  } catch {
    return undefined
  }
}
