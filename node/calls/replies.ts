/** Converts a responder's reply into an HTTP response, and a chunk of a streamed reply into a line of JSON. */
import type { OutgoingHttpHeaders } from 'node:http'
import { decodeTyped } from '../../wire/message/content-type.ts'
import { convertMessage } from '../adapters/shared/body.ts'
import { jsonOf } from '../adapters/shared/json.ts'
import { isJsonType } from '../admin/index.ts'

const utf8 = new TextDecoder('utf-8', { fatal: true })

export function responseOf(reply: Uint8Array): { readonly body: Uint8Array; readonly headers: OutgoingHttpHeaders } {
  const { body, bodyType, properties } = convertMessage(reply)
  const declared = /^[ -~]+$/.exec(typeOf(properties) ?? '')?.[0]
  const type = bodyType === undefined ? (declared ?? 'application/octet-stream') : `${bodyType}; charset=utf-8`
  const headers: OutgoingHttpHeaders = { 'Content-Type': type }
  for (const [name, value] of Object.entries(headersOf(properties) ?? {}))
    headers[`Meshmq-Header-${name.replace(/[^\w!#$&'*+.^`|~-]/gu, percentEncoded)}`] = headerValueOf(value)
  return { body, headers }
}

export function lineOf(chunk: Uint8Array): string {
  const { body, bodyType, properties } = convertMessage(chunk)
  const contentType = typeOf(properties)
  const json =
    bodyType === 'application/json' ? new TextDecoder().decode(body) : jsonIn(body, bodyType ?? contentType ?? '')
  const headers = headersOf(properties)
  if (json === undefined) return jsonOf({ body, encoding: 'base64', contentType, headers })
  const rest = jsonOf({ contentType, headers })
  return `{"body":${json}${rest === '{}' ? '}' : `,${rest.slice(1)}`}`
}

/** Returns JSON as it is written, so that numbers keep their digits, and text as a string. Undefined for other bytes. */
function jsonIn(bytes: Uint8Array, type: string): string | undefined {
  try {
    if (/^text\//i.test(type)) return JSON.stringify(decodeTyped(bytes, type))
    if (!isJsonType(type)) return undefined
    const text = utf8.decode(bytes)
    JSON.parse(text)
    // Valid JSON has line breaks only between its tokens.
    return text.replace(/[\r\n]/g, ' ')
  } catch {
    return undefined
  }
}

/** A responder in another language may have set any value for this property, and for the next one. */
function headersOf({ headers }: { readonly headers?: unknown }): object | undefined {
  return headers instanceof Object && Object.getPrototypeOf(headers) === Object.prototype ? headers : undefined
}

function typeOf({ contentType }: { readonly contentType?: unknown }): string | undefined {
  return typeof contentType === 'string' ? contentType : undefined
}

/** Text stays as it is, unless it has control characters. Node writes headers as Latin-1, and so gets the UTF-8 bytes. */
function headerValueOf(value: unknown): string {
  const text = typeof value === 'string' && !/\p{Cc}/u.test(value) ? value : jsonOf(value).replaceAll('\x7f', '\\u007f')
  return Buffer.from(text).toString('latin1')
}

function percentEncoded(character: string): string {
  return Buffer.from(character).toString('hex').replace(/../g, '%$&')
}
