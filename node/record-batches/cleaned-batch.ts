/** Removes records from a stored batch. As after Kafka's compaction, the others keep their offset deltas. */
import { writeInt64 } from './bytes.ts'
import { Codec } from './compression.ts'
import { BATCH_HEADER_BYTES, CHECKSUM_END, codecOf, Field, SIZE_END } from './format.ts'
import { gzip } from './gzip.ts'
import { MESSAGE_BYTES } from './message.ts'
import { decodeBatch } from './stored-batch.ts'

export interface CleanedBatch {
  readonly batch: Uint8Array
  /** The number of offsets that the batch spans, including those of removed records before its last record. */
  readonly count: number
  readonly decodedBytes: number
}

/** Builds a batch of the records with the numbers `kept`, of which there is at least one. Yields between short steps. */
export function* cleanBatch(stored: Uint8Array, kept: readonly number[]): Generator<undefined, CleanedBatch> {
  const decoded = decodeBatch(stored)
  const records = Buffer.concat(kept.map((number) => decoded.encoded(number, number + 1)))
  const compressed = codecOf(stored) === Codec.uncompressed ? records : yield* gzip(records)
  const isSmaller = compressed.length < records.length
  const batch = Buffer.concat([stored.subarray(0, BATCH_HEADER_BYTES), isSmaller ? compressed : records])
  const lastDelta = decoded.offsetDelta(kept.at(-1)!)
  const latestMs = kept.reduce(
    (ms, number) => Math.max(ms, decoded.record(number).timestampMs),
    Number.NEGATIVE_INFINITY,
  )
  batch.writeInt32BE(batch.length - SIZE_END, Field.size)
  batch.writeInt16BE(isSmaller ? Codec.gzip : Codec.uncompressed, Field.attributes)
  batch.writeInt32BE(lastDelta, Field.lastOffsetDelta)
  writeInt64(batch, Field.latestTimestamp, latestMs)
  batch.writeInt32BE(kept.length, Field.count)
  batch.writeUInt32BE(crc32c(batch.subarray(CHECKSUM_END)), Field.checksum)
  return { batch, count: lastDelta + 1, decodedBytes: records.length + MESSAGE_BYTES * kept.length }
}

const CRC_TABLE = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0)
  return crc
})

/** Computes CRC-32C in JavaScript, since nodes without the Kafka adapter's native addon must rewrite batches too. */
function crc32c(bytes: Uint8Array): number {
  let crc = -1
  for (let i = 0; i < bytes.length; i++) crc = (crc >>> 8) ^ CRC_TABLE[(crc ^ bytes[i]!) & 255]!
  return ~crc >>> 0
}
