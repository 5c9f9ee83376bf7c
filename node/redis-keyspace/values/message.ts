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
import type { HashValue, Value } from './value.ts'

const FIELDS_PER_SLICE = 4096

/** The fields of a hash or of a stream entry, as alternating names and values. */
export type Fields = readonly Uint8Array[]

/** Encodes a string or a hash. The other types have no form as a message. */
export function messageOfValue(value: Value): Uint8Array | undefined {
  const steps = encodeValue(value)
  for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value
}

/** Like `messageOfValue`, but yields between the slices of a large hash. */
export function* encodeValue(value: Value): Generator<undefined, Uint8Array | undefined> {
  if (typeof value === 'string') return messageOfString(bytesOfLatin1(value))
  if (value.type !== 'hash') return undefined
  let isMap = true
  yield* forEachField(value, (name) => {
    isMap &&= isText(bytesOfLatin1(name))
  })
  const message = Buffer.allocUnsafe(1 + HEADER_BYTES_MAX * (1 + 2 * value.size) + value.bytes)
  let at = beginFields(message, 2 * value.size, isMap)
  yield* forEachField(value, (name, content) => {
    const bytes = bytesOfLatin1(content)
    at = writeString(message, at, bytesOfLatin1(name), isMap)
    at = writeString(message, at, bytes, isMap && isText(bytes))
  })
  return message.subarray(0, at)
}

function* forEachField(hash: HashValue, visit: (name: string, content: string) => void): Generator<undefined, void> {
  for (let start = 0; start < hash.size; start += FIELDS_PER_SLICE) {
    if (start > 0) yield
    for (const [name, content] of hash.slice(start, Math.min(hash.size, start + FIELDS_PER_SLICE))) visit(name, content)
  }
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
  let at = beginFields(message, count, isMap)
  for (let i = 0; i < count; i++) {
    const field = fields[first + i]!
    at = writeString(message, at, field, isMap && (i % 2 === 0 || isText(field)))
  }
  return message.subarray(0, at)
}

/**
 * Writes the header of a message that holds fields. `count` counts both names and values. Returns the offset after the
 * header.
 */
function beginFields(message: Buffer, count: number, isMap: boolean): number {
  message[0] = 0
  const tag = !isMap ? Tag.array32 : count < 32 ? Tag.fixmap + count / 2 : Tag.map32
  return writeHeader(message, 1, tag, isMap ? count / 2 : count)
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
