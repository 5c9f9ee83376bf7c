/**
 * Converts the messages of the cluster to Kafka's records. node/record-batches/message.ts has the opposite direction, and
 * describes how a message keeps the fields of a record.
 */

import type { DeadLetterNotice, OutgoingDelivery } from '../../../../wire/frames/deliver.ts'
import { historyOf } from '../../../../wire/message/dead-letter-history.ts'
import { FIXED_BYTES, HAS_APPEND_TIME, HAS_HEADERS, HAS_KEY_BYTES } from '../../../../wire/message/kafka-properties.ts'
import { PROPERTIES_AT } from '../../../../wire/message/layout.ts'
import type { MessageProperties } from '../../../../wire/message/message.ts'
import { bodyOffsetOf } from '../../../../wire/message/raw-message.ts'
import { binaryAt, Tag } from '../../../../wire/values/tokens.ts'
import { ByteReader, ByteWriter, DecodeError } from '../../../record-batches/bytes.ts'
import { isTimestamp, type KafkaRecord, writeField } from '../../../record-batches/format.ts'
import { isKafkaMessage, NAME_END } from '../../../record-batches/message.ts'
import { convertMessage } from '../../shared/body.ts'
import { jsonOf } from '../../shared/json.ts'

const NO_HEADERS = Buffer.of(0)

/** Never throws, whatever the publisher sent. A message without bytes is a tombstone. */
export function recordOf(row: Pick<OutgoingDelivery, 'message' | 'key' | 'wallMs'>): KafkaRecord {
  const record = publishedRecordOf(row)
  const death = historyOf(row.message)?.deaths[0]
  return death === undefined ? record : { ...record, headers: withDeadLetterHeaders(record.headers, death) }
}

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
 * Restores the original Kafka record from a message that `writeMessage` created. Returns undefined for other messages.
 * All fields are validated, because any client can publish a message that imitates this format.
 */
function storedRecordOf(message: Uint8Array, key: Uint8Array | null, wallMs: number): KafkaRecord | undefined {
  if (!isKafkaMessage(message)) return undefined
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
    if (flags & HAS_KEY_BYTES) record.key = from.field()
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
