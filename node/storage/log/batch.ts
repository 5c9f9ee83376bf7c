/**
 * The batch: what one write and one sync put on disk. It has a header of 40 bytes, then its records without gaps.
 *
 *     0  u32 checksum of the header    8  u64 number            24 u32 bytes of records    32 u32 0
 *     4  u32 magic                     16 u64 syncedThrough     28 u32 count of records    36 u32 count of groups
 *
 * `syncedThrough` is the number of the last batch that was synced when this one was written. So an intact header
 * anywhere after a bad batch proves that the bad one had been synced. This proof distinguishes damage from a torn tail
 * (trap 22). A batch without records is a marker: it records only that everything before it is synced. The count of
 * groups is the number of groups with a record before this batch. It shows when all records of a group are lost.
 *
 * This file does no I/O.
 */
import { crc32 } from 'node:zlib'
import { decodeRecordHeader, RECORD_HEADER_BYTES, type RecordHeader, verifiedBody } from './record.ts'
import { placeSeed } from './segment.ts'
import { readUint64, writeUint64 } from './uint64.ts'

export const BATCH_HEADER_BYTES = 40
/** The magic number in every batch header: the bytes "mqba". */
const MAGIC = 0x61_62_71_6d

export interface BatchHeader {
  /** The batch's sequence number, which counts from 1 across all segments. */
  readonly number: number
  readonly syncedThrough: number
  readonly recordBytes: number
  readonly records: number
  readonly groups: number
}

export function encodeBatchHeader(target: Buffer, header: BatchHeader, seed: number): void {
  target.writeUInt32LE(MAGIC, 4)
  writeUint64(target, 8, header.number)
  writeUint64(target, 16, header.syncedThrough)
  target.writeUInt32LE(header.recordBytes, 24)
  target.writeUInt32LE(header.records, 28)
  target.writeUInt32LE(0, 32)
  target.writeUInt32LE(header.groups, 36)
  target.writeUInt32LE(crc32(target.subarray(4, BATCH_HEADER_BYTES), seed), 0)
}

/** Decodes the batch header at `at`. Returns undefined if it is damaged, or if no batch was ever written there. */
export function decodeBatchHeader(segment: Buffer, at: number, seed: number): BatchHeader | undefined {
  if (at + BATCH_HEADER_BYTES > segment.length || segment.readUInt32LE(at + 4) !== MAGIC) return undefined
  const expected = crc32(segment.subarray(at + 4, at + BATCH_HEADER_BYTES), placeSeed(seed, at))
  if (segment.readUInt32LE(at) !== expected) return undefined
  return {
    number: readUint64(segment, at + 8),
    syncedThrough: readUint64(segment, at + 16),
    recordBytes: segment.readUInt32LE(at + 24),
    records: segment.readUInt32LE(at + 28),
    groups: segment.readUInt32LE(at + 36),
  }
}

export interface PlacedRecord {
  readonly header: RecordHeader
  /** Where the record's header begins in the segment. */
  readonly offset: number
  /** The record's body, or undefined if it fails its checksum. */
  readonly body: Buffer | undefined
}

export interface DecodedRecords {
  /**
   * The records of the batch. The list ends at the first damaged record header, since later records cannot be located.
   */
  readonly records: readonly PlacedRecord[]
  /** The offset of the first damaged record header, or undefined if every header is intact. */
  readonly brokenAt: number | undefined
  /** Whether all records of the batch are present and pass their checksums. */
  readonly isIntact: boolean
}

/** Decodes the records of the batch at offset `at`, whose header is intact, and verifies their checksums. */
export function decodeRecords(segment: Buffer, at: number, batch: BatchHeader, seed: number): DecodedRecords {
  const records: PlacedRecord[] = []
  let offset = at + BATCH_HEADER_BYTES
  const end = offset + batch.recordBytes
  let isIntact = true
  while (offset < end) {
    const header = decodeRecordHeader(segment, offset, placeSeed(seed, offset))
    if (header === undefined) return { records, brokenAt: offset, isIntact: false }
    const body = verifiedBody(segment, offset, header)
    if (body === undefined) isIntact = false
    records.push({ header, offset, body })
    offset += RECORD_HEADER_BYTES + header.bodyBytes
  }
  return { records, brokenAt: undefined, isIntact: isIntact && offset === end && records.length === batch.records }
}
