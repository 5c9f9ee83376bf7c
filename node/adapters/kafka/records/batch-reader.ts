/** Parses and validates the record batch of a Produce request. node/record-batches/format.ts has the layout. */
import { crc32c } from '@node-rs/crc32'
import type { BatchProducer } from '../../../../wire/frames/batch.ts'
import { limits } from '../../../../wire/limits.ts'
import { ByteReader } from '../../../record-batches/bytes.ts'
import { CompressionError, decompress } from '../../../record-batches/compression.ts'
import {
  Attribute,
  BATCH_HEADER_BYTES,
  CHECKSUM_END,
  Field,
  isTimestamp,
  MAGIC,
  type ProducedRecord,
  readRecord,
  SIZE_END,
} from '../../../record-batches/format.ts'
import { MESSAGE_BYTES } from '../../../record-batches/message.ts'
import { decompressIfPortable } from '../../../record-batches/portability.ts'
import { Code, KafkaError } from '../errors.ts'
import { normalizeHeader, summarizeRecords } from './stored-form.ts'

/** The most headers in all records of a batch. Headers compress well, so the batch's size does not bound their cost. */
export const HEADERS_MAX = 262_144

/**
 * The limit on the decompressed size of a batch that is stored unconverted. It bounds the time to decode the batch, and
 * ensures that each record fits into a meshmq message, which stores the record's headers twice.
 */
export const STORED_RECORDS_BYTES_MAX = 2 ** 22

export interface StorableBatch {
  readonly bytes: Buffer
  readonly decodedBytes: number
  readonly earliestMs: number
  readonly latestMs: number
}

const compressionCodes = {
  unknownCodec: Code.unsupportedCompressionType,
  corrupt: Code.corruptMessage,
  tooLarge: Code.messageTooLarge,
} as const

/** Returns the record count from the batch header, for the metrics. An implausible count is reported as one record. */
export function recordsIn(bytes: Buffer | null): number {
  const count = bytes !== null && bytes.length >= BATCH_HEADER_BYTES ? bytes.readInt32BE(BATCH_HEADER_BYTES - 4) : 1
  return count >= 1 && count <= limits.batchRecordsMax ? count : 1
}

export class BatchReader {
  readonly codec: number
  readonly count: number
  readonly producer: BatchProducer | undefined
  headers = 0
  readonly #firstTimestampMs: number
  readonly #bytes: Buffer
  readonly #records: Buffer
  /** Caches the decompressed records after `toStored` has failed, so that the conversion to messages can reuse them. */
  #inflated: Buffer | undefined

  /** Validates the batch header. Throws KafkaError. */
  constructor(bytes: Buffer, bytesMax: number, { addsPartition, order }: Partial<BatchProducer> = {}) {
    if (bytes.length < BATCH_HEADER_BYTES) throw invalid('there is no whole record batch')
    const size = SIZE_END + bytes.readInt32BE(Field.size)
    if (bytes[Field.magic]! > MAGIC) throw corrupt(`there is no magic ${bytes[Field.magic]}`)
    if (bytes[Field.magic] !== MAGIC) throw invalid(`only record batches with magic ${MAGIC} are supported`)
    if (size < BATCH_HEADER_BYTES) throw corrupt('the batch is smaller than its header')
    if (size !== bytes.length) throw invalid('a partition must have exactly one record batch')
    if (bytes.readBigInt64BE(0) !== 0n) throw invalid('the first offset of a batch must be 0')
    if (size > bytesMax) {
      throw new KafkaError(Code.messageTooLarge, `the batch has ${size} bytes, and max.message.bytes is ${bytesMax}`)
    }
    if (bytes.readUInt32BE(Field.checksum) !== crc32c(bytes.subarray(CHECKSUM_END)))
      throw corrupt('the batch has a wrong checksum')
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
    this.codec = attributes & Attribute.codec
    this.count = count
    this.producer = id < 0 ? undefined : { id, epoch, sequence, isTransactional, addsPartition, order }
    this.#firstTimestampMs = firstTimestampMs
    this.#bytes = bytes
    this.#records = from.take(from.left)
  }

  /**
   * Validates the records, and rewrites the batch's header for consumers. Returns undefined if the batch must be
   * converted to single messages instead.
   */
  toStored(needsKeys = false): StorableBatch | undefined {
    if (this.count > limits.batchMessagesMax) return undefined
    const inflated = decompressIfPortable(this.codec, this.#records)
    this.#inflated = inflated
    if (inflated === undefined || inflated.length > STORED_RECORDS_BYTES_MAX) return undefined
    const summary = summarizeRecords(inflated, this.count, needsKeys)
    if (summary === undefined || summary.headers > HEADERS_MAX) return undefined
    const [earliestMs, latestMs] = [this.#firstTimestampMs + summary.earliest, this.#firstTimestampMs + summary.latest]
    if (![this.#firstTimestampMs, earliestMs, latestMs].every(isTimestamp)) return undefined
    this.#inflated = undefined
    this.headers = summary.headers
    normalizeHeader(this.#bytes, latestMs)
    return { bytes: this.#bytes, decodedBytes: inflated.length + MESSAGE_BYTES * this.count, earliestMs, latestMs }
  }

  /** Decompresses and parses the records. Throws KafkaError, or DecodeError if a record is malformed. */
  records(hasAppendTime: boolean): ProducedRecord[] {
    const from = new ByteReader(this.#inflated ?? this.#decompress())
    this.headers = 0
    const records: ProducedRecord[] = []
    while (records.length < this.count) {
      const record = readRecord(from, this.#firstTimestampMs, hasAppendTime)
      const { headers } = record
      // Count the record's headers toward the batch's limit. A count that exceeds the record's bytes is capped here,
      // and reported as malformed when the headers are parsed.
      if (headers.length > 1) this.headers += Math.max(0, Math.min(new ByteReader(headers).varint(), headers.length))
      records.push(record)
    }
    if (this.headers > HEADERS_MAX) {
      throw new KafkaError(Code.messageTooLarge, `the batch has more than ${HEADERS_MAX} headers`)
    }
    if (from.left > 0) throw invalid('the batch has more records than it says')
    return records
  }

  #decompress(): Buffer {
    try {
      return decompress(this.codec, this.#records)
    } catch (error) {
      throw error instanceof CompressionError ? new KafkaError(compressionCodes[error.reason], error.message) : error
    }
  }
}

function invalid(message: string): KafkaError {
  return new KafkaError(Code.invalidRecord, message)
}

function corrupt(message: string): KafkaError {
  return new KafkaError(Code.corruptMessage, message)
}
