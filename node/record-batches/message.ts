/**
 * Converts Kafka's records to messages of the cluster. The value of a record is the body, as bytes or null.
 * The opaque property `kafka` keeps what a message has no exact field for (wire/message/kafka-properties.ts).
 *
 * The message's key is the record's key as a string, or a hash of the key if it is not a valid string. The message's
 * headers are the record's headers, as strings or bytes.
 */
import { isUtf8 } from 'node:buffer'
import { createHash } from 'node:crypto'
import { limits } from '../../wire/limits.ts'
import { FIXED_BYTES, HAS_APPEND_TIME, HAS_HEADERS, HAS_KEY_BYTES } from '../../wire/message/kafka-properties.ts'
import { COUNTS_BODY_ONLY, HAS_PROPERTIES, PROPERTIES_AT } from '../../wire/message/layout.ts'
import { encodeProperties, type MessageProperties } from '../../wire/message/message.ts'
import { binaryAt, binaryTag, headerBytes, Tag, writeHeader } from '../../wire/values/tokens.ts'
import { ByteReader, ByteWriter, DecodeError } from './bytes.ts'
import { type ProducedRecord, writeField } from './format.ts'

/** Roughly how many bytes a converted message needs in addition to the Kafka record's value. */
export const MESSAGE_BYTES = 32

const HASH_PREFIX = 'sha256:'
/**
 * The precomputed first bytes of a message's encoded properties, up to the flags and the timestamp. They apply to the
 * common case: a record without headers, whose key is a valid string or null.
 */
const PROPERTIES_START = Buffer.from(
  encodeProperties({ kafka: new Uint8Array(FIXED_BYTES) } as MessageProperties).subarray(0, -FIXED_BYTES),
)
/**
 * Two byte positions in encoded properties, used to recognize a Kafka message without decoding it. The number of fields
 * is at `FIELD_COUNT_AT`, and the field name `kafka` ends at `NAME_END`.
 */
const FIELD_COUNT_AT = 2
export const NAME_END = PROPERTIES_START.length - headerBytes(binaryTag(FIXED_BYTES))

/** Returns the message's key. Throws DecodeError for malformed headers. */
export function writeMessage(out: ByteWriter, record: ProducedRecord): string | undefined {
  const { key, value, headers } = record
  const text = key === null ? undefined : textOf(key)
  const keyBytes = key !== null && text === undefined ? key : undefined
  const hasHeaders = headers.length !== 1 || headers[0] !== 0
  const flags =
    (record.hasAppendTime ? HAS_APPEND_TIME : 0) + (keyBytes ? HAS_KEY_BYTES : 0) + (hasHeaders ? HAS_HEADERS : 0)
  const start = out.reserve(PROPERTIES_AT)
  if (keyBytes === undefined && !hasHeaders) {
    out.put(PROPERTIES_START)
    writeFixed(out, flags, record.timestampMs)
  } else {
    const own = new ByteWriter(FIXED_BYTES + 10 + (keyBytes?.length ?? 0) + headers.length)
    writeFixed(own, flags, record.timestampMs)
    if (keyBytes !== undefined) writeField(own, keyBytes)
    if (hasHeaders) own.put(headers)
    out.put(encodeProperties({ kafka: own.written, ...(hasHeaders && propertiesOf(headers)) } as MessageProperties))
  }
  out.bytes[start] = HAS_PROPERTIES | COUNTS_BODY_ONLY
  out.bytes.writeUInt32LE(out.at - start - PROPERTIES_AT, start + 1)
  if (value === null) out.byte(Tag.nil)
  else {
    const tag = binaryTag(value.length)
    const at = out.reserve(headerBytes(tag))
    writeHeader(out.bytes, at, tag, value.length)
    out.put(value)
  }
  return keyBytes === undefined ? text : messageKeyOf(keyBytes)
}

export function messageKeyOf(key: Buffer): string {
  return textOf(key) ?? HASH_PREFIX + createHash('sha256').update(key).digest('base64url')
}

/**
 * Returns the key that identifies this message for Kafka consumers. A binary Kafka key is stored as its hash. A key
 * from another protocol might look like such a hash. That key is hashed too, so that it cannot collide with a binary
 * key.
 */
export function recordKeyOf(key: string, message: Uint8Array): string {
  if (isUsableAsKey(key)) return key
  const flags = isKafkaMessage(message) ? (binaryAt(message, PROPERTIES_AT + NAME_END)?.[0] ?? 0) : 0
  return flags & HAS_KEY_BYTES ? key : messageKeyOf(Buffer.from(key))
}

/** Whether the message was converted from a Kafka record, judging by the first bytes of its properties. */
export function isKafkaMessage(message: Uint8Array): boolean {
  if ((message[0]! & HAS_PROPERTIES) === 0) return false
  for (let i = 0; i < NAME_END; i++) {
    if (message[PROPERTIES_AT + i] !== PROPERTIES_START[i] && i !== FIELD_COUNT_AT) return false
  }
  return true
}

/** Returns the record's key as a string, or undefined if it cannot be used unchanged as the key of a message. */
function textOf(key: Buffer): string | undefined {
  if (key.length === 0 || key.length > limits.nameBytesMax) return undefined
  const text = key.toString()
  return isUsableAsKey(text) ? text : undefined
}

function isUsableAsKey(text: string): boolean {
  return !text.includes('\ufffd') && !text.includes('\0') && !text.startsWith(HASH_PREFIX)
}

function writeFixed(out: ByteWriter, flags: number, timestampMs: number): void {
  const at = out.reserve(FIXED_BYTES)
  out.bytes[at] = flags
  out.bytes.writeDoubleLE(timestampMs, at + 1)
}

/** If a header name repeats, its last value wins. */
function propertiesOf(bytes: Buffer): MessageProperties {
  const headers: Record<string, unknown> = {}
  for (const [name, value] of readHeaders(bytes)) {
    if (name !== '__proto__') headers[name] = value !== null && isUtf8(value) ? value.toString() : value
  }
  const contentType = headers['content-type'] ?? headers['Content-Type'] ?? headers.contentType
  return { headers, ...(typeof contentType === 'string' && { contentType }) }
}

function* readHeaders(bytes: Buffer): Iterable<readonly [string, Buffer | null]> {
  const from = new ByteReader(bytes)
  const count = from.varint()
  for (let i = 0; i < count; i++) yield [from.take(from.varint()).toString(), from.field()]
  if (count < 0 || from.left > 0) throw new DecodeError('the headers do not end with their record')
}
