/**
 * The layout of Kafka's record batches (magic 2), and of their records:
 *
 *      0 i64 first offset   8 i32 size of the rest   12 i32 leader epoch   16 i8 magic   17 u32 CRC-32C of the rest
 *     21 i16 attributes   23 i32 last offset delta   27 i64 first timestamp   35 i64 latest timestamp
 *     43 i64 producer id   51 i16 producer epoch   53 i32 first sequence   57 i32 records   61 the records
 *
 *     varint size of the rest | i8 attributes | varint timestamp delta | varint offset delta | key | value | headers
 *
 * If the attributes name a codec, all records are compressed together.
 */
import type { ByteReader, ByteWriter } from './bytes.ts'

export const BATCH_HEADER_BYTES = 61
/** The byte positions in a record batch's header at which the size field and the checksum field end. */
export const SIZE_END = 12
export const CHECKSUM_END = 21
export const MAGIC = 2
export const Attribute = { codec: 7, appendTime: 8, transactional: 16, control: 32 } as const

/** The byte positions of the header's fields that are read or written one by one. */
export const Field = {
  size: 8,
  leaderEpoch: 12,
  magic: 16,
  checksum: 17,
  attributes: 21,
  lastOffsetDelta: 23,
  firstTimestamp: 27,
  latestTimestamp: 35,
  producer: 43,
  sequence: 53,
  count: 57,
} as const

/** Returns the number of the codec with which the batch's records are compressed, or 0 if they are not. */
export function codecOf(batch: Uint8Array): number {
  return batch[Field.attributes + 1]! & Attribute.codec
}

export interface KafkaRecord {
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  /** The headers in Kafka's encoding: their count, followed by each name and value. */
  readonly headers: Uint8Array
  readonly timestampMs: number
  /** Whether the timestamp is the time at which the cluster accepted the record (LogAppendTime). */
  readonly hasAppendTime: boolean
}

export interface ProducedRecord extends KafkaRecord {
  readonly key: Buffer | null
  readonly headers: Buffer
}

/** Parses the next record of a batch. Throws DecodeError if it is malformed. Its headers are not checked. */
export function readRecord(from: ByteReader, firstTimestampMs: number, hasAppendTime: boolean): ProducedRecord {
  const end = from.varint() + from.at
  // The attributes of a record are unused.
  from.skip(1)
  const timestampMs = firstTimestampMs + from.varint()
  // Skip the offset delta, which follows from the record's position in the batch.
  from.varint()
  const [key, value] = [from.field(), from.field()]
  return { key, value, headers: from.take(end - from.at), timestampMs, hasAppendTime }
}

/** Writes bytes with a varint length, as used for a record's key and value and for a header's name and value. */
export function writeField(out: ByteWriter, bytes: Uint8Array | null): void {
  out.varint(bytes?.length ?? -1)
  if (bytes !== null) out.put(bytes)
}

/**
 * Whether a record may have this timestamp (-1 means "none"). The bound of ±2^51 keeps the differences between the
 * timestamps of a batch exact.
 */
export function isTimestamp(ms: number): boolean {
  return Number.isInteger(ms) && Math.abs(ms) < 2 ** 51
}
