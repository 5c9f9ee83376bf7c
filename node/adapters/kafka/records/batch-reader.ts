/**
 * Parses the record batch of a Produce request (magic 2):
 *
 *      0 i64 first offset   8 i32 size of the rest   12 i32 leader epoch   16 i8 magic   17 u32 CRC-32C of the rest
 *     21 i16 attributes   23 i32 last offset delta   27 i64 first timestamp   35 i64 latest timestamp
 *     43 i64 producer id   51 i16 producer epoch   53 i32 first sequence   57 i32 records   61 the records
 */
import { crc32c } from '@node-rs/crc32'
import type { BatchProducer } from '../../../../wire/frames/batch.ts'
import { limits } from '../../../../wire/limits.ts'
import { ByteReader } from '../codec/bytes.ts'
import { Code, KafkaError } from '../errors.ts'
import { decompress } from './compression.ts'
import { type ProducedRecord, readField } from './message.ts'

export const BATCH_HEADER_BYTES = 61
/** The byte positions in a record batch's header at which the size field and the checksum field end. */
export const SIZE_END = 12
export const CHECKSUM_END = 21
export const MAGIC = 2
export const Attribute = { codec: 7, appendTime: 8, transactional: 16, control: 32 } as const

/** The most headers in all records of a batch. Headers compress well, so the batch's size does not bound their cost. */
export const HEADERS_MAX = 262_144

/** Returns the record count from the batch header, for the metrics. An implausible count is reported as one record. */
export function recordsIn(bytes: Buffer | null): number {
  const count = bytes !== null && bytes.length >= BATCH_HEADER_BYTES ? bytes.readInt32BE(BATCH_HEADER_BYTES - 4) : 1
  return count >= 1 && count <= limits.batchMessagesMax ? count : 1
}

export class BatchReader {
  readonly codec: number
  readonly count: number
  readonly producer: BatchProducer | undefined
  /** The number of headers in the records that have been read. */
  headers = 0
  readonly #firstTimestampMs: number
  readonly #records: Buffer

  /** Parses and validates the batch header. Throws KafkaError. */
  constructor(bytes: Buffer, bytesMax: number) {
    if (bytes.length < BATCH_HEADER_BYTES) throw invalid('there is no whole record batch')
    const size = SIZE_END + bytes.readInt32BE(8)
    if (bytes[16]! > MAGIC) throw corrupt(`there is no magic ${bytes[16]}`)
    if (bytes[16] !== MAGIC) throw invalid(`only record batches with magic ${MAGIC} are supported`)
    if (size < BATCH_HEADER_BYTES) throw corrupt('the batch is smaller than its header')
    if (size !== bytes.length) throw invalid('a partition must have exactly one record batch')
    if (bytes.readBigInt64BE(0) !== 0n) throw invalid('the first offset of a batch must be 0')
    if (size > bytesMax) {
      throw new KafkaError(Code.messageTooLarge, `the batch has ${size} bytes, and max.message.bytes is ${bytesMax}`)
    }
    if (bytes.readUInt32BE(17) !== crc32c(bytes.subarray(CHECKSUM_END))) throw corrupt('the batch has a wrong checksum')
    const from = new ByteReader(bytes)
    from.skip(CHECKSUM_END)
    const [attributes, lastDelta, firstTimestampMs] = [from.int(2), from.int(4), from.int64(), from.int64()]
    const [id, epoch, sequence, count] = [from.int64(), from.int(2), from.int(4), from.int(4)]
    const isTransactional = (attributes & Attribute.transactional) !== 0
    if (count < 1 || lastDelta !== count - 1)
      throw invalid('the number of records does not fit the offsets of the batch')
    if (attributes & Attribute.control) throw invalid('a client may not write control records')
    if (attributes & Attribute.appendTime) {
      throw new KafkaError(Code.invalidTimestamp, 'a producer may not set the timestamp type LogAppendTime')
    }
    if (id < 0 ? isTransactional : sequence < 0 || epoch < 0 || !Number.isSafeInteger(id)) {
      throw invalid('the batch has no valid producer id, epoch or sequence')
    }
    if (count > limits.batchMessagesMax) {
      throw new KafkaError(Code.messageTooLarge, `the batch has more than ${limits.batchMessagesMax} records`)
    }
    this.codec = attributes & Attribute.codec
    this.count = count
    this.producer = id < 0 ? undefined : { id, epoch, sequence, isTransactional }
    this.#firstTimestampMs = firstTimestampMs
    this.#records = from.take(from.left)
  }

  /** Decompresses and parses the records. Throws KafkaError, or DecodeError if a record is malformed. */
  records(hasAppendTime: boolean): ProducedRecord[] {
    const from = new ByteReader(decompress(this.codec, this.#records))
    const records: ProducedRecord[] = []
    while (records.length < this.count) {
      const end = from.varint() + from.at
      // The attributes of a record are unused.
      from.skip(1)
      const timestampMs = this.#firstTimestampMs + from.varint()
      // Skip the offset delta, which follows from the record's position in the batch.
      from.varint()
      const [key, value] = [readField(from), readField(from)]
      const headers = from.take(end - from.at)
      // Count the record's headers toward the batch's limit. A count that exceeds the record's bytes is capped here,
      // and reported as malformed when the headers are parsed.
      if (headers.length > 1) this.headers += Math.max(0, Math.min(new ByteReader(headers).varint(), headers.length))
      records.push({ key, value, headers, timestampMs, hasAppendTime })
    }
    if (this.headers > HEADERS_MAX) {
      throw new KafkaError(Code.messageTooLarge, `the batch has more than ${HEADERS_MAX} headers`)
    }
    if (from.left > 0) throw invalid('the batch has more records than it says')
    return records
  }
}

function invalid(message: string): KafkaError {
  return new KafkaError(Code.invalidRecord, message)
}

function corrupt(message: string): KafkaError {
  return new KafkaError(Code.corruptMessage, message)
}
