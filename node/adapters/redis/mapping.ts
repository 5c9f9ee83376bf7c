/**
 * Converts between Redis values and message bodies. A Redis string becomes a string if it is UTF-8, and bytes
 * otherwise. The fields of an entry or a hash become an object of such values, which keeps their order and repeated
 * names. If a field's name is not UTF-8, the fields become an array of bytes.
 *
 * This file writes and reads these forms itself, because the MessagePack codec would not preserve them exactly.
 */
import { isUtf8 } from 'node:buffer'
import { decodeBody, decodeMessage } from '../../../wire/message/message.ts'
import { bodyOffsetOf } from '../../../wire/message/raw-message.ts'
import {
  argumentAt,
  binaryTag,
  HEADER_BYTES_MAX,
  headerEnd,
  stringTag,
  Tag,
  Token,
  typeAt,
  writeHeader,
} from '../../../wire/values/tokens.ts'
import { convertMessage } from '../shared/body.ts'
import { jsonOf } from '../shared/json.ts'

/** The fields of a hash or of a stream entry, as alternating names and values. */
export type Fields = readonly Uint8Array[]

/** The field name under which Redis clients see the whole body of a stream message that is not an object. */
const BODY = Buffer.from('body')

export function messageOfString(value: Uint8Array): Uint8Array {
  const message = Buffer.allocUnsafe(1 + HEADER_BYTES_MAX + value.length)
  message[0] = 0
  return message.subarray(0, writeString(message, 1, value, isText(value)))
}

/** Encodes the fields of a hash or a stream entry as a message. The items of `fields` before `first` are skipped. */
export function messageOfFields(fields: Fields, first = 0): Uint8Array {
  const count = fields.length - first
  let [size, isMap] = [1 + HEADER_BYTES_MAX, true]
  for (let i = first; i < fields.length; i++) size += HEADER_BYTES_MAX + fields[i]!.length
  for (let i = first; i < fields.length; i += 2) isMap &&= isText(fields[i]!)
  const message = Buffer.allocUnsafe(size)
  message[0] = 0
  const tag = !isMap ? Tag.array32 : count < 32 ? Tag.fixmap + count / 2 : Tag.map32
  let at = writeHeader(message, 1, tag, isMap ? count / 2 : count)
  for (let i = 0; i < count; i++) {
    const field = fields[first + i]!
    at = writeString(message, at, field, isMap && (i % 2 === 0 || isText(field)))
  }
  return message.subarray(0, at)
}

/** Whether the bytes are valid UTF-8. For a few ASCII bytes, a loop is faster than Node's `isUtf8`. */
function isText(bytes: Uint8Array): boolean {
  let bits = bytes.length > 16 ? 0x80 : 0
  for (let i = 0; i < bytes.length && bits < 0x80; i++) bits |= bytes[i]!
  return bits < 0x80 || isUtf8(bytes)
}

function writeString(message: Buffer, start: number, value: Uint8Array, asText: boolean): number {
  const { length } = value
  const at = writeHeader(message, start, asText ? stringTag(length) : binaryTag(length), length)
  message.set(value, at)
  return at + length
}

/** Returns a message's body as a Redis string. A body from another protocol becomes its bytes, its text, or JSON. */
export function stringOf(message: Uint8Array): Uint8Array {
  return (message[0] === 0 ? readStrings(message, 1, 1)?.[0] : undefined) ?? convertMessage(message).body
}

/**
 * Returns the properties of a message's body as fields, or undefined unless the body is an object with properties.
 * Values that are neither text nor bytes become JSON.
 */
export function hashOf(message: Uint8Array): Fields | undefined {
  // Skip the message's properties to reach its body. An entry has one if a link has copied it into this cluster.
  const at = message[0] === 0 ? 1 : bodyOffsetOf(message)
  // The SDK writes its objects with the tag map16, which `messageOfFields` never uses.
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

/** Returns a message as the fields of a Redis stream entry. A body that is not an object becomes the field `body`. */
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
