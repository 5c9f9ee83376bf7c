/**
 * Converts message bodies to Redis values; node/redis-keyspace/values/message.ts does the reverse. This file parses the
 * MessagePack of Redis values by hand, because the general codec would not preserve them exactly.
 */

import { decodeBody, decodeMessage } from '../../../wire/message/message.ts'
import { bodyOffsetOf } from '../../../wire/message/raw-message.ts'
import { argumentAt, headerEnd, Tag, Token, typeAt } from '../../../wire/values/tokens.ts'
import type { Fields } from '../../redis-keyspace/values/message.ts'
import { convertMessage } from '../shared/body.ts'
import { jsonOf } from '../shared/json.ts'

export { type Fields, messageOfFields, messageOfString } from '../../redis-keyspace/values/message.ts'

/** The field name under which Redis clients see the whole body of a stream message that is not an object. */
const BODY = Buffer.from('body')

/** Returns a message's body as a Redis string. A body from another protocol becomes its bytes, its text, or JSON. */
export function stringOf(message: Uint8Array): Uint8Array {
  return (message[0] === 0 ? readStrings(message, 1, 1)?.[0] : undefined) ?? convertMessage(message).body
}

/**
 * Returns the properties of a message's body as fields, or undefined unless the body is an object with properties.
 * Values that are neither text nor bytes become JSON.
 */
export function hashOf(message: Uint8Array): Fields | undefined {
  // Skip the message's properties. A Redis entry has properties if a link has copied it from another cluster.
  const at = message[0] === 0 ? 1 : bodyOffsetOf(message)
  // The MessagePack tag tells who wrote the body: the SDK encodes objects as map16, but `messageOfFields` never does.
  const isMap = typeAt(message, at) === Token.map && message[at] !== Tag.map16
  const isOwn = isMap || message[at] === Tag.array32
  const own = isOwn && readStrings(message, headerEnd(message, at), (isMap ? 2 : 1) * argumentAt(message, at))
  if (own && own.length > 0 && own.length % 2 === 0) return own
  try {
    const body = decodeBody(decodeMessage(message).body)
    const isObject = typeof body === 'object' && body !== null && Object.getPrototypeOf(body) === Object.prototype
    const fields = isObject ? Object.entries(body).flat() : []
    const bytesOf = (value: unknown) =>
      value instanceof Uint8Array ? value : Buffer.from(typeof value === 'string' ? value : jsonOf(value))
    return fields.length === 0 ? undefined : fields.map(bytesOf)
  } catch {
    return undefined
  }
}

export function fieldsOf(message: Uint8Array): Fields {
  return hashOf(message) ?? [BODY, stringOf(message)]
}

/** Reads `count` MessagePack strings. Returns undefined unless the rest of the message consists of exactly these. */
function readStrings(message: Uint8Array, start: number, count: number): Uint8Array[] | undefined {
  const strings: Uint8Array[] = []
  let at = start
  while (strings.length < count && at < message.length) {
    const type = typeAt(message, at)
    if (type !== Token.string && type !== Token.binary) return undefined
    const first = headerEnd(message, at)
    at = first + argumentAt(message, at)
    strings.push(message.subarray(first, at))
  }
  return at === message.length && strings.length === count ? strings : undefined
}
