/**
 * Walks over the batches of one segment that was read completely, and over the damaged ranges between them.
 *
 * A batch with an intact header shows where the next one begins, even if some of its records are bad. After a bad
 * header the walk continues at the next intact one. Batches begin at sectors, and their checksums depend on segment,
 * offset and node. So neither old bytes nor the content of a message can be mistaken for a batch.
 *
 * This file does no I/O, and only reports its findings. recovery.ts decides what to do.
 */
import { BATCH_HEADER_BYTES, type BatchHeader, decodeBatchHeader, decodeRecords, type PlacedRecord } from './batch.ts'
import { alignToSector, SECTOR_BYTES, SEGMENT_HEADER_BYTES } from './segment.ts'

export interface FoundBatch {
  readonly header: BatchHeader
  readonly offset: number
  /** The offset in the segment at which the batch's last record ends. The next batch begins at the next sector. */
  readonly end: number
  readonly records: readonly PlacedRecord[]
  /** Where a record's header is bad. The records of this batch from there on are lost. */
  readonly brokenAt: number | undefined
  /** Whether all records of the batch are present and pass their checksums. */
  readonly isIntact: boolean
  /** If the scan skipped damaged bytes to find this batch: the offset at which it had expected a batch. */
  readonly skippedFrom: number | undefined
}

/**
 * A buffer of zeros, for checking that a part of a segment is unused. A new segment is mostly zeros, and comparing
 * whole buffers is fast.
 */
const zeros = Buffer.alloc(64 * 1024)

/** Every batch with an intact header, in order, from the segment's header on. */
export function* walkBatches(segment: Buffer, seed: number): Generator<FoundBatch, void> {
  const contentEnd = endOfContent(segment, SEGMENT_HEADER_BYTES)
  let at = SEGMENT_HEADER_BYTES
  let number = 0
  for (;;) {
    const offset = findBatchHeader(segment, at, contentEnd, seed, number)
    if (offset === undefined) return
    const header = decodeBatchHeader(segment, offset, seed) as BatchHeader
    const end = offset + BATCH_HEADER_BYTES + header.recordBytes
    const decoded = decodeRecords(segment, offset, header, seed)
    yield { header, offset, end, ...decoded, skippedFrom: offset > at ? at : undefined }
    at = alignToSector(end)
    number = header.number
  }
}

/**
 * Searches the offsets from `from` to `to` (exclusive) for an intact batch header whose batch number is above `number`.
 * Returns the offset of the first one, or undefined.
 */
function findBatchHeader(segment: Buffer, from: number, to: number, seed: number, number: number): number | undefined {
  for (let at = from; at < to; at += SECTOR_BYTES) {
    const header = decodeBatchHeader(segment, at, seed)
    if (header !== undefined && header.number > number) return at
  }
  return undefined
}

/**
 * Returns the offset just after the segment's last non-zero byte, or `offset` if there are only zeros from there on.
 */
export function endOfContent(segment: Buffer, offset: number): number {
  let end = segment.length
  const isZero = (from: number) => segment.compare(zeros, 0, end - from, from, end) === 0
  for (let bytes = zeros.length; bytes > 1; bytes /= 2) {
    while (end - bytes >= offset && isZero(end - bytes)) end -= bytes
  }
  while (end > offset && segment[end - 1] === 0) end--
  return end
}
