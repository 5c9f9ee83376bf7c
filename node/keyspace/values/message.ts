/**
 * Encodes Redis values as messages. A Redis string becomes a string if it is UTF-8, and bytes otherwise. The fields of
 * an entry or a hash become an object of such values, which keeps their order and repeated names. If a field's name is
 * not UTF-8, the fields become an array of bytes.
 *
 * This file writes these forms itself, because the MessagePack codec would not preserve them exactly.
 */
import { Buffer, isUtf8 } from 'node:buffer'
import { binaryTag, HEADER_BYTES_MAX, stringTag, Tag, writeHeader } from '../../../wire/values/tokens.ts'
import { bytesOfLatin1 } from '../base/bytes.ts'
import type { Value } from './value.ts'

/** The fields of a hash or of a stream entry, as alternating names and values. */
export type Fields = readonly Uint8Array[]

/** Encodes a string or a hash. The other types have no form as a message. */
export function messageOfValue(value: Value): Uint8Array | undefined {
  if (typeof value === 'string') return messageOfString(bytesOfLatin1(value))
  if (value.type !== 'hash') return undefined
  const fields: Uint8Array[] = []
  for (const [name, content] of value.entries()) fields.push(bytesOfLatin1(name), bytesOfLatin1(content))
  return messageOfFields(fields)
}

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
