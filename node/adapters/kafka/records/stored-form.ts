/**
 * Prepares a record batch to be stored unchanged (ADR 43). Consumers then get the producer's own bytes, so the records
 * are checked strictly. A batch that fails these checks is not rejected here, but converted to single messages. The
 * conversion is more lenient, and either repairs the batch or reports what is wrong.
 */
import { crc32c } from '@node-rs/crc32'
import { writeInt64 } from '../../../record-batches/bytes.ts'
import { CHECKSUM_END, codecOf, Field } from '../../../record-batches/format.ts'

/** The size limits of varints in a record: consumers read lengths as 32 bits, and timestamps must fit a double. */
const INT_BYTES_MAX = 5
const TIMESTAMP_BYTES_MAX = 7

export interface RecordsSummary {
  /** The lowest and the highest timestamp delta. */
  readonly earliest: number
  readonly latest: number
  readonly headers: number
}

/**
 * Validates the decompressed records of a batch, with no allocation per record. Returns undefined unless there are
 * exactly `count` well-formed records with the offset deltas 0, 1, 2 and so on. With `needsKeys`, every record must
 * also have a key.
 */
export function summarizeRecords(bytes: Uint8Array, count: number, needsKeys = false): RecordsSummary | undefined {
  const from = new StrictReader(bytes)
  let [earliest, latest, headers] = [Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY, 0]
  for (let number = 0; number < count; number++) {
    const end = from.varint(INT_BYTES_MAX) + from.at
    // Refuse a record with attributes: the field is unused, and some consumers read it as a varint.
    if (bytes[from.at++] !== 0) return undefined
    const delta = from.varint(TIMESTAMP_BYTES_MAX)
    if (from.varint(INT_BYTES_MAX) !== number || !from.skipField(needsKeys ? 0 : -1) || !from.skipField(-1))
      return undefined
    const ownHeaders = from.varint(INT_BYTES_MAX)
    for (let i = 0; i < ownHeaders; i++) if (!from.skipField(0) || !from.skipField(-1)) return undefined
    if (Number.isNaN(delta) || !(ownHeaders >= 0) || from.at !== end) return undefined
    earliest = Math.min(earliest, delta)
    latest = Math.max(latest, delta)
    headers += ownHeaders
  }
  return from.at === bytes.length ? { earliest, latest, headers } : undefined
}

/**
 * Rewrites the batch's header in place, so that a Fetch only has to set its first offset. The producer and the
 * transactional flag are removed, because the node itself detects duplicates and leaves out aborted records. The latest
 * timestamp is filled in, because some producers omit it.
 */
export function normalizeHeader(batch: Buffer, latestTimestampMs: number): void {
  batch.writeInt32BE(-1, Field.leaderEpoch)
  batch.writeInt16BE(codecOf(batch), Field.attributes)
  writeInt64(batch, Field.latestTimestamp, latestTimestampMs)
  batch.fill(0xff, Field.producer, Field.count)
  batch.writeUInt32BE(crc32c(batch.subarray(CHECKSUM_END)), Field.checksum)
}

class StrictReader {
  at = 0
  readonly #bytes: Uint8Array

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  /** Reads a signed varint. Returns NaN if it is cut short, or has more than `bytesMax` bytes. */
  varint(bytesMax: number): number {
    const bytes = this.#bytes
    const end = Math.min(bytes.length, this.at + bytesMax)
    for (let value = 0, factor = 1; this.at < end; factor *= 128) {
      const byte = bytes[this.at++]!
      value += (byte & 0x7f) * factor
      if (byte < 0x80) return value & 1 ? -(value + 1) / 2 : value / 2
    }
    return Number.NaN
  }

  /** Skips bytes with a varint length, and returns whether that length is valid. `lengthMin` is -1 if null is allowed. */
  skipField(lengthMin: number): boolean {
    const length = this.varint(INT_BYTES_MAX)
    if (!(length >= lengthMin && length <= this.#bytes.length - this.at)) return false
    if (length > 0) this.at += length
    return true
  }
}
