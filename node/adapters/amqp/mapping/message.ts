/**
 * Messages on their way between AMQP and the cluster. What a client of AMQP sent keeps the bytes of its properties, and
 * clients of AMQP get these very bytes. Programs with the SDK get its headers and its body as values. Clients of AMQP get
 * what the SDK sent as JSON, text or bytes.
 */

import type { IncomingDelivery } from '../../../../wire/frames/deliver.ts'
import {
  decodeBody,
  decodeMessage,
  encodeProperties,
  type MessageProperties,
} from '../../../../wire/message/message.ts'
import { encodeBytes, protocolPartsOf } from '../../../../wire/message/raw-message.ts'
import { noProperties, readProperties, writeProperties } from '../codec/properties.ts'
import type { Content, Properties } from '../codec/types.ts'
import { headersOf, tableOf } from './headers.ts'
import { jsonOf } from './json.ts'
import { largeJsonOf } from './large-json.ts'
import { decodeName, encodeName } from './names.ts'
import { withDeaths } from './x-death.ts'

/** A message of the cluster, as `DirectDelivery` has it. */
export interface Delivered {
  readonly id: string
  readonly row: Pick<IncomingDelivery, 'message' | 'topic' | 'wallMs' | 'priority' | 'deaths'>
}

/** The name of the opaque property that holds the AMQP properties (wire/message/raw-message.ts). */
const PROTOCOL = 'amqp'
/** The most bytes of a short text in AMQP. */
const SHORT_BYTES_MAX = 255
/** Encodings that leave the bytes of a body as they are. Some clients name the charset of a text here. */
const plainEncodings: ReadonlySet<string> = new Set(['identity', 'binary', '8bit', '7bit', 'utf-8', 'utf8', 'us-ascii'])

/** The latest properties of AMQP, and what the cluster keeps of them. Many messages in a row have the same. */
let latest: { readonly properties: Uint8Array; readonly kept: Uint8Array } = {
  properties: noProperties,
  kept: keptOf(noProperties),
}

/** Returns the message for the cluster. Throws AmqpError, or MeshError PayloadTooLarge. */
export function messageOf({ properties, body }: Content): Uint8Array {
  if (!isEqual(latest.properties, properties)) latest = { properties, kept: keptOf(properties) }
  return encodeBytes(latest.kept, body, Buffer.allocUnsafe)
}

function isEqual(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && Buffer.compare(a, b) === 0
}

function keptOf(properties: Uint8Array): Uint8Array {
  const { contentType, contentEncoding, headers, correlationId, replyTo } = readProperties(properties)
  const values = headers && headersOf(headers)
  // The SDK cannot decode a body that is compressed, so its handler gets the bytes.
  const isPlain = contentEncoding === undefined || plainEncodings.has(contentEncoding.toLowerCase())
  // The reader expects the bytes of AMQP in front.
  const kept: Mutable<MessageProperties> & { [PROTOCOL]: Uint8Array } = { [PROTOCOL]: properties }
  if (contentType !== undefined && isPlain) kept.contentType = contentType
  if (correlationId !== undefined) kept.correlationId = correlationId
  // A handler passes this name to `client.queue`.
  if (replyTo !== undefined) kept.replyTo = encodeName(replyTo)
  if (values !== undefined && Object.keys(values).length > 0) kept.headers = values
  return encodeProperties(kept)
}

type Mutable<T> = { -readonly [K in keyof T]: T[K] }

/** Returns the message for a client of AMQP. Never throws, whatever the publisher sent. */
export function contentOf(delivered: Delivered): Content {
  const { deaths, message, topic } = delivered.row
  const content = protocolPartsOf(PROTOCOL, message) ?? converted(delivered)
  return deaths === undefined ? content : { ...content, properties: withDeaths(content.properties, deaths, topic) }
}

/** The body is the bytes as they are if nobody can decode them. */
function partsOf(message: Uint8Array): { readonly body: unknown; readonly properties: MessageProperties } {
  let encoded = message
  try {
    const { body, properties = {} } = decodeMessage(message)
    encoded = body
    const json = largeJsonOf(body)
    if (json === undefined) return { body: decodeBody(body), properties }
    return { body: json, properties: { contentType: 'application/json', ...properties } }
  } catch {
    return { body: encoded, properties: {} }
  }
}

/** Converts what the SDK sent. Texts that are too long for AMQP are left out. */
function converted({ id, row }: Delivered): Content {
  const { body, properties: given } = partsOf(row.message)
  const headers = tableOf(given.headers ?? {})
  const properties: Properties = {
    contentType: short(given.contentType) ?? typeOf(body),
    headers: Object.keys(headers).length === 0 ? undefined : headers,
    priority: row.priority,
    correlationId: short(given.correlationId),
    replyTo: typeof given.replyTo === 'string' ? short(decodeName(given.replyTo)) : undefined,
    messageId: id,
    timestamp: Math.floor(row.wallMs / 1000),
  }
  return { properties: writeProperties(properties), body: bytesOf(body) }
}

/** Undefined for bytes, since only their publisher knows what they are. */
function typeOf(body: unknown): string | undefined {
  if (body instanceof Uint8Array) return undefined
  return typeof body === 'string' ? 'text/plain' : 'application/json'
}

function bytesOf(body: unknown): Uint8Array {
  if (body instanceof Uint8Array) return body
  return Buffer.from(typeof body === 'string' ? body : jsonOf(body))
}

/** The first release could send any value in place of a text. */
function short(text: unknown): string | undefined {
  return typeof text === 'string' && Buffer.byteLength(text) <= SHORT_BYTES_MAX ? text : undefined
}
