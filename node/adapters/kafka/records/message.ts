/**
 * Converts between Kafka's records and the messages of the cluster. The value of a record is the body, as bytes or null.
 * The opaque property `kafka` keeps what a message has no exact field for:
 *
 *     u8 flags | f64 timestamp | varint length and bytes of the key, if flagged | the headers as the record had them
 *
 * The message's key is the record's key as a string, or a hash of the key if it is not a valid string. The message's
 * headers are the record's headers, as strings or bytes.
 */
import { isUtf8 } from 'node:buffer'
import { createHash } from 'node:crypto'
import type { DeadLetterNotice, OutgoingDelivery } from '../../../../wire/frames/deliver.ts'
import { limits } from '../../../../wire/limits.ts'
import { historyOf } from '../../../../wire/message/dead-letter-history.ts'
import { COUNTS_BODY_ONLY, HAS_PROPERTIES, PROPERTIES_AT } from '../../../../wire/message/layout.ts'
import { encodeProperties, type MessageProperties } from '../../../../wire/message/message.ts'
import { bodyOffsetOf } from '../../../../wire/message/raw-message.ts'
import { binaryAt, binaryTag, headerBytes, Tag, writeHeader } from '../../../../wire/values/tokens.ts'
import { convertMessage } from '../../shared/body.ts'
import { jsonOf } from '../../shared/json.ts'
import { ByteReader, ByteWriter, DecodeError } from '../codec/bytes.ts'

const HAS_APPEND_TIME = 1
const HAS_KEY_BYTES = 2
const HAS_HEADERS = 4
const FIXED_BYTES = 9

const HASH_PREFIX = 'sha256:'
/**
 * A precomputed start of a message's encoded properties, for records that have no headers and whose key is a valid
 * string or null. Only the flags and the timestamp follow it.
 */
const PROPERTIES_START = Buffer.from(
  encodeProperties({ kafka: new Uint8Array(FIXED_BYTES) } as MessageProperties).subarray(0, -FIXED_BYTES),
)
/**
 * Offsets in the encoded properties of a Kafka message: that of their number of fields, and (`NAME_END`) the end of the
 * field name `kafka`. They serve to recognize such a message without decoding it.
 */
const FIELD_COUNT_AT = 2
const NAME_END = PROPERTIES_START.length - headerBytes(binaryTag(FIXED_BYTES))
const NO_HEADERS = Buffer.of(0)

export interface KafkaRecord {
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  /** The headers in Kafka's encoding: their count, followed by each name and value. */
  readonly headers: Uint8Array
  readonly timestampMs: number
  /** Whether the timestamp is the time at which the cluster accepted the record (LogAppendTime). */
  readonly hasAppendTime: boolean
}

/** A record as it is read from a batch. */
export interface ProducedRecord extends KafkaRecord {
  readonly key: Buffer | null
  readonly headers: Buffer
}

/**
 * Encodes a record as a message into `out`, and returns the message's key. Throws DecodeError for malformed headers.
 */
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
  return keyBytes === undefined ? text : HASH_PREFIX + createHash('sha256').update(keyBytes).digest('base64url')
}

/** Returns the record's key as a string, or undefined if it cannot be used unchanged as the key of a message. */
function textOf(key: Buffer): string | undefined {
  if (key.length === 0 || key.length > limits.nameBytesMax) return undefined
  const text = key.toString()
  const isExact = !text.includes('\ufffd') && !text.includes('\0')
  return isExact && !text.startsWith(HASH_PREFIX) ? text : undefined
}

function writeFixed(out: ByteWriter, flags: number, timestampMs: number): void {
  const at = out.reserve(FIXED_BYTES)
  out.bytes[at] = flags
  out.bytes.writeDoubleLE(timestampMs, at + 1)
}

/** Writes bytes with a varint length, as used for a record's key and value and for a header's name and value. */
export function writeField(out: ByteWriter, bytes: Uint8Array | null): void {
  out.varint(bytes?.length ?? -1)
  if (bytes !== null) out.put(bytes)
}

export function readField(from: ByteReader): Buffer | null {
  const length = from.varint()
  return length < 0 ? null : from.take(length)
}

/** Converts a record's headers to message properties. If a header name repeats, its last value wins. */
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
  for (let i = 0; i < count; i++) yield [from.take(from.varint()).toString(), readField(from)]
  if (count < 0 || from.left > 0) throw new DecodeError('the headers do not end with their record')
}

/**
 * Converts a message to a record. Never throws, whatever the publisher sent. A message without bytes is a tombstone.
 */
export function recordOf(row: Pick<OutgoingDelivery, 'message' | 'key' | 'wallMs'>): KafkaRecord {
  const record = publishedRecordOf(row)
  const death = historyOf(row.message)?.deaths[0]
  return death === undefined ? record : { ...record, headers: withDeadLetterHeaders(record.headers, death) }
}

/** Appends headers that tell which queue a dead letter came from, and why. */
function withDeadLetterHeaders(headers: Uint8Array, { queue, reason, attempts, error }: DeadLetterNotice): Uint8Array {
  const added = Object.entries({ queue, reason, attempts, error }).filter(([, value]) => value !== undefined)
  const from = new ByteReader(Buffer.from(headers.buffer, headers.byteOffset, headers.length))
  const out = new ByteWriter()
  out.varint(from.varint() + added.length)
  out.put(from.take(from.left))
  for (const [name, value] of added) {
    writeField(out, Buffer.from(`meshmq-dead-letter-${name}`))
    writeField(out, Buffer.from(String(value)))
  }
  return out.written
}

function publishedRecordOf(row: Pick<OutgoingDelivery, 'message' | 'key' | 'wallMs'>): KafkaRecord {
  const key = row.key === undefined ? null : Buffer.from(row.key)
  const wallMs = Math.floor(row.wallMs)
  const stored = storedRecordOf(row.message, key, wallMs)
  if (stored !== undefined) return stored
  const { body, properties } = row.message.length === 0 ? { body: null, properties: {} } : convertMessage(row.message)
  return { key, value: body, headers: headersOf(properties), timestampMs: wallMs, hasAppendTime: false }
}

const fixedView = new DataView(new ArrayBuffer(8))

/**
 * Restores the original record of a message that `writeMessage` wrote, and returns undefined for other messages. All
 * fields are validated, because any client can publish a message that looks similar.
 */
function storedRecordOf(message: Uint8Array, key: Uint8Array | null, wallMs: number): KafkaRecord | undefined {
  if ((message[0]! & HAS_PROPERTIES) === 0) return undefined
  for (let i = 0; i < NAME_END; i++) {
    if (message[PROPERTIES_AT + i] !== PROPERTIES_START[i] && i !== FIELD_COUNT_AT) return undefined
  }
  const own = binaryAt(message, PROPERTIES_AT + NAME_END)
  const bodyAt = bodyOffsetOf(message)
  const value = message[bodyAt] === Tag.nil ? null : binaryAt(message, bodyAt)
  if (own === undefined || own.length < FIXED_BYTES || value === undefined) return undefined
  for (let i = 0; i < 8; i++) fixedView.setUint8(i, own[1 + i]!)
  const [flags, hasAppendTime] = [own[0]!, (own[0]! & HAS_APPEND_TIME) !== 0]
  const timestampMs = hasAppendTime ? wallMs : fixedView.getFloat64(0, true)
  if (!isTimestamp(timestampMs)) return undefined
  const record = { key, value, headers: NO_HEADERS, timestampMs, hasAppendTime }
  if (own.length === FIXED_BYTES) return record
  try {
    const from = new ByteReader(Buffer.from(own.buffer, own.byteOffset + FIXED_BYTES, own.length - FIXED_BYTES))
    if (flags & HAS_KEY_BYTES) record.key = readField(from)
    if (flags & HAS_HEADERS) record.headers = checked(from.take(from.left))
    return record
  } catch {
    return undefined
  }
}

/** Validates encoded headers, because malformed ones would make a consumer's library reject the whole batch. */
function checked(headers: Buffer): Buffer<ArrayBuffer> {
  const from = new ByteReader(headers)
  const count = from.varint()
  for (let i = 0; i < count; i++) {
    from.skip(from.varint())
    from.skip(Math.max(0, from.varint()))
  }
  if (count < 0 || from.left > 0) throw new DecodeError('the headers do not end with their record')
  return headers as Buffer<ArrayBuffer>
}

/**
 * Whether a record may have this timestamp (-1 means "none"). The bound of ±2^51 keeps the differences between the
 * timestamps of a batch exact.
 */
export function isTimestamp(ms: number): boolean {
  return Number.isInteger(ms) && Math.abs(ms) < 2 ** 51
}

/** Encodes a message's headers for a record. Bytes stay unchanged, a string becomes UTF-8, and any other value JSON. */
function headersOf({ headers, contentType }: MessageProperties): Uint8Array {
  if (headers === undefined && contentType === undefined) return NO_HEADERS
  const all = { ...(contentType !== undefined && { 'content-type': contentType }), ...headers }
  const entries = Object.entries<unknown>(all).filter(([, value]) => value !== undefined)
  const out = new ByteWriter()
  out.varint(entries.length)
  for (const [name, value] of entries) {
    const isBytes = value === null || value instanceof Uint8Array
    writeField(out, Buffer.from(name))
    writeField(out, isBytes ? value : Buffer.from(typeof value === 'string' ? value : jsonOf(value)))
  }
  return out.written
}
