/**
 * The format of a backup file: a head of 12 bytes, then records without gaps (docs/PROTOCOL.md).
 *
 *     head     "meshmqBK" | u32 format
 *     record   u32 checksum | u32 bytes of the body | u32 type | body
 *
 * The checksum covers all that follows it in the record, and is seeded with the record's number. So a record that is
 * damaged, missing or out of order is detected. The last record marks the file as complete.
 */
import { crc32 } from 'node:zlib'
import type { Entry, EntryType, SnapshotMark } from '../../raft/index.ts'

/**
 * The newest version of the backup format. Format 1 has no stream segments. Format 2 contains the pages of all
 * segments. Format 3 refers to the bucket for all offloaded segments. Format 4 contains some offloaded segments, and
 * refers to the bucket for the rest. A backup uses the lowest format that it can.
 */
export const BACKUP_FORMAT = 4
export const HEAD_BYTES = 12
export const RECORD_HEAD_BYTES = 12
const MAGIC = Buffer.from('meshmqBK')
const ENTRY_HEAD_BYTES = 17
const PAGES_HEAD_BYTES = 5

export const RecordType = {
  /** The backup's metadata: `BackupInfo` in JSON. The first record. */
  facts: 1,
  /** The record holds one chunk of the checkpoint. These records are in the order of the chunks. */
  chunk: 2,
  /** A log entry with bodies of messages: u8 type, f64 index, f64 term, data. Indexes increase. */
  entry: 3,
  /** The last record of a complete file. The record has no body. */
  end: 4,
  /** Intact pages of a segment: u32 number of the first one, u8 length of the file's name, name, pages. Since format 2. */
  pages: 5,
  /**
   * The record names a segment whose bucket object is missing or damaged. The pages of the segment that are still
   * available follow. Since format 4.
   */
  faultyObject: 6,
} as const
export type RecordType = (typeof RecordType)[keyof typeof RecordType]

/** The metadata of a backup, which is the first record of its file. */
export interface BackupInfo {
  /** The index and term of the checkpoint, which holds the state of the cluster right after that log entry. */
  readonly index: number
  readonly term: number
  /** The cluster's encoded Raft membership at the time of the checkpoint, in base64. */
  readonly membership: string
  readonly chunks: number
  /** When the backup was made, by the wall clock, milliseconds. */
  readonly madeAtMs: number
  readonly release: string
  /** Tells apart the clusters that were restored from one backup, which have the same id. Since machine version 10. */
  readonly restoredAtMs?: number | undefined
  /**
   * Set if the backup refers to objects in the bucket instead of containing the offloaded segments. Since backup format
   * 3. Format 4 may still contain some of those segments.
   */
  readonly refers?: true
  /**
   * Set if the objects that the backup refers to were checked against a listing of the bucket. Each missing or damaged
   * object then has a `faultyObject` record.
   */
  readonly objectsChecked?: true
  /** Set if the backup is from a stopped node, and ends where the log of that node is damaged. */
  readonly logCut?: true
}

export interface BackupRecord {
  readonly type: RecordType
  readonly body: Uint8Array
}

export function encodeInfo(mark: SnapshotMark, rest: Omit<BackupInfo, 'index' | 'term' | 'membership'>): Uint8Array {
  const membership = Buffer.from(mark.membership.data).toString('base64')
  const info: BackupInfo = { index: mark.index, term: mark.term, membership, ...rest }
  return Buffer.from(JSON.stringify(info))
}

export function encodeHead(hasSegments: boolean, refers = false, includesOffloaded = false): Uint8Array {
  const head = Buffer.alloc(HEAD_BYTES)
  MAGIC.copy(head)
  head.writeUInt32LE(refers ? (includesOffloaded ? 4 : 3) : hasSegments ? 2 : 1, MAGIC.length)
  return head
}

/** Returns the format of the file; undefined if it is not a backup. */
export function readHead(head: Buffer): number | undefined {
  return head.length === HEAD_BYTES && head.subarray(0, MAGIC.length).equals(MAGIC)
    ? head.readUInt32LE(MAGIC.length)
    : undefined
}

export function encodeRecordHead(number: number, type: RecordType, body: readonly Uint8Array[]): Uint8Array {
  const head = Buffer.allocUnsafe(RECORD_HEAD_BYTES)
  head.writeUInt32LE(
    body.reduce((sum, { length }) => sum + length, 0),
    4,
  )
  head.writeUInt32LE(type, 8)
  const checksum = body.reduce((sum, part) => crc32(part, sum), crc32(head.subarray(4), number))
  head.writeUInt32LE(checksum, 0)
  return head
}

/** The checksum is seeded with the record's `number` in the file, so it also detects a record in the wrong place. */
export function isIntact(number: number, head: Buffer, body: Uint8Array): boolean {
  return head.readUInt32LE(0) === crc32(body, crc32(head.subarray(4), number))
}

/** Returns the body of an entry's record as a list of buffers, so that the entry's data is not copied. */
export function encodeEntryBody({ type, index, term, data }: Entry): Uint8Array[] {
  const head = Buffer.allocUnsafe(ENTRY_HEAD_BYTES)
  head.writeUInt8(type, 0)
  head.writeDoubleLE(index, 1)
  head.writeDoubleLE(term, 9)
  return [head, data]
}

export function decodeEntryBody(body: Buffer): Entry {
  const type = body.readUInt8(0) as EntryType
  return { type, index: body.readDoubleLE(1), term: body.readDoubleLE(9), data: body.subarray(ENTRY_HEAD_BYTES) }
}

export interface BackupPages {
  readonly name: string
  readonly page: number
  readonly bytes: Uint8Array
}

export function encodePagesBody({ name, page, bytes }: BackupPages): Uint8Array[] {
  const head = Buffer.allocUnsafe(PAGES_HEAD_BYTES + name.length)
  head.writeUInt32LE(page, 0)
  head.writeUInt8(name.length, 4)
  head.write(name, PAGES_HEAD_BYTES, 'latin1')
  return [head, bytes]
}

export function decodePagesBody(body: Buffer): BackupPages {
  const end = PAGES_HEAD_BYTES + body.readUInt8(4)
  return { name: body.toString('latin1', PAGES_HEAD_BYTES, end), page: body.readUInt32LE(0), bytes: body.subarray(end) }
}
