/**
 * Converts messages between AMQP and the cluster. A message from an AMQP client keeps its encoded properties, and AMQP
 * consumers get exactly those bytes. SDK consumers get its headers and body as values. AMQP consumers get a message
 * from the SDK as JSON, text or bytes.
 */

import type { IncomingDelivery } from '../../../../wire/frames/deliver.ts'
import { encodeProperties, type MessageProperties } from '../../../../wire/message/message.ts'
import { encodeBytes, isUnchecked, protocolPartsOf } from '../../../../wire/message/raw-message.ts'
import type { Namespace } from '../../../../wire/model/virtual-host.ts'
import { convertMessage } from '../../shared/body.ts'
import { editProperties, hasProperty, readProperties, writeProperties } from '../codec/properties.ts'
import type { Content, Properties } from '../codec/types.ts'
import { headersOf, tableOf } from './headers.ts'
import { withDeadLetterRecords } from './x-death.ts'

export interface Delivered {
  readonly id?: string
  /** A request or a reply has no `wallMs`, since it was never stored. */
  readonly row: Pick<IncomingDelivery, 'message' | 'topic' | 'priority' | 'deaths'> & { readonly wallMs?: number }
}

/** The name of the opaque property that holds the AMQP properties (wire/message/raw-message.ts). */
const PROTOCOL = 'amqp'
const SHORT_BYTES_MAX = 255
/** Content encodings that leave the body unchanged. Some clients put the charset in this property. */
const plainEncodings: ReadonlySet<string> = new Set(['identity', 'binary', '8bit', '7bit', 'utf-8', 'utf8', 'us-ascii'])

/** Caches the stored form of the last AMQP properties, since consecutive messages often have the same ones. */
let cached: { readonly host: Namespace; readonly properties: Uint8Array; readonly kept: Uint8Array } | undefined

/** Encodes the message for the cluster. Throws AmqpError, or MeshError `PayloadTooLarge`. */
export function messageOf(host: Namespace, { properties, body }: Content): Uint8Array {
  if (cached?.host !== host || !isEqual(cached.properties, properties)) {
    cached = { host, properties, kept: keptOf(host, properties) }
  }
  return encodeBytes(cached.kept, body, Buffer.allocUnsafe)
}

function isEqual(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && Buffer.compare(a, b) === 0
}

function keptOf(host: Namespace, properties: Uint8Array): Uint8Array {
  const given = readProperties(properties)
  const { headers, correlationId, replyTo } = given
  const values = headers && headersOf(headers)
  const contentType = plainContentTypeOf(given)
  // The encoded AMQP properties must be the first field of the stored properties, where `protocolPartsOf` reads them.
  const kept: Mutable<MessageProperties> & { [PROTOCOL]: Uint8Array } = { [PROTOCOL]: properties }
  if (contentType !== undefined) kept.contentType = contentType
  if (correlationId !== undefined) kept.correlationId = correlationId
  // The reply queue's full name is stored, because an SDK handler passes `replyTo` to `client.queue`.
  if (replyTo !== undefined) kept.replyTo = host.fullName(replyTo)
  if (values !== undefined && Object.keys(values).length > 0) kept.headers = values
  return encodeProperties(kept)
}

/** Undefined if the body has a content encoding such as gzip, which the SDK cannot decode. It then gets the raw bytes. */
export function plainContentTypeOf({ contentType, contentEncoding }: Properties): string | undefined {
  return contentEncoding === undefined || plainEncodings.has(contentEncoding.toLowerCase()) ? contentType : undefined
}

type Mutable<T> = { -readonly [K in keyof T]: T[K] }

/** Returns the message for an AMQP consumer. Never throws, whatever the publisher sent. */
export function contentOf(host: Namespace, delivered: Delivered): Content {
  const { deaths, message, topic } = delivered.row
  const content = originalOf(message) ?? converted(host, delivered)
  return deaths === undefined
    ? content
    : { ...content, properties: withDeadLetterRecords(host, content.properties, deaths, topic) }
}

/** The content as an AMQP client has sent it, but without a `user_id` that no AMQP port has checked. */
function originalOf(message: Uint8Array): Content | undefined {
  const content = protocolPartsOf(PROTOCOL, message)
  if (content === undefined || !isUnchecked(message) || !hasProperty(content.properties, 'userId')) return content
  try {
    return { ...content, properties: editProperties(content.properties, { userId: undefined }) }
  } catch {
    return undefined
  }
}

/** Converts a message from the SDK. Strings that are too long for AMQP are omitted. */
function converted(host: Namespace, { id, row }: Delivered): Content {
  const { body, bodyType, properties: given } = convertMessage(row.message)
  const headers = tableOf(given.headers ?? {})
  const properties: Properties = {
    contentType: short(given.contentType) ?? bodyType,
    headers: Object.keys(headers).length === 0 ? undefined : headers,
    priority: row.priority,
    correlationId: short(given.correlationId),
    replyTo: typeof given.replyTo === 'string' ? short(host.localName(given.replyTo)) : undefined,
    messageId: id,
    timestamp: row.wallMs === undefined ? undefined : Math.floor(row.wallMs / 1000),
  }
  return { properties: writeProperties(properties), body }
}

/** A message that release 0.1.0 has stored may have values of any type here. */
function short(text: unknown): string | undefined {
  return typeof text === 'string' && Buffer.byteLength(text) <= SHORT_BYTES_MAX ? text : undefined
}
