/**
 * The record: an entry, or metadata of one group's log. It has a header of 48 bytes and a body.
 *
 *     0  u32 checksum of the header    16 u32 group id                       32 u64 term
 *     4  u32 checksum of the body      20 u32 previous term, low 32 bits     40 u64 index
 *     8  u32 body length               24 u64 group incarnation              48 body
 *     12 u8 type, u8 × 3 0
 *
 * The header has a checksum of its own, so that a damaged length is never mistaken for the end of the log (trap 23).
 * The header's checksum starts from the record's location (segment.ts) and covers the body's checksum, so both are tied
 * to the location. The body's checksum alone does not depend on the location. It is the same on every node, so that
 * peers can recognise a body by index and checksum. Every record names its group and group incarnation, so that a new
 * group never reads the records of an older one with the same id (trap 27).
 *
 * `previous term` is the term of the entry before this one in the log. It is the consistency check of AppendEntries
 * (§5.3 of the paper), applied to records. Entries after a damaged location are joined to those before it only if the
 * terms match.
 *
 * This file does no I/O and does not know the order of records.
 */

import { EntryType, type GroupId, isEntryType } from '../../../raft/index.ts'
import { crc32 } from '../../base/checksum.ts'
import { readUint64, writeUint64 } from './uint64.ts'

export const RECORD_HEADER_BYTES = 48

/**
 * The type codes of log records. They are on disk: never renumber. A Raft entry has the code of its `EntryType`, plus
 * `RETAINED` if it is stored outside the Raft log.
 */
export const RecordType = {
  ...EntryType,
  /** A record of Raft's hard state. Its `term` is the current term, its `index` the commit index, its body the vote. */
  hardState: 16,
  /** A group's hard state and the end of its log, so that recovery does not need older segments (group-state.ts). */
  groupState: 17,
  /** A record that resets the group's log: it is empty from here on, and continues after the entry (index, term). */
  base: 18,
  /**
   * Records damage that recovery has reported and accepted, so that later starts do not report it again. The header's
   * `term` field holds the damaged segment's number, and `index` holds the offset. The record belongs to no Raft group.
   */
  acceptedDamage: 19,
} as const
export type RecordType = (typeof RecordType)[keyof typeof RecordType]

/**
 * The flag for retained entries. These entries were compacted out of the Raft log, but messages still refer to them.
 */
const RETAINED = 32
const TWO_32 = 0x1_0000_0000

const otherTypes: ReadonlySet<number> = new Set(Object.values(RecordType).filter((type) => !isEntryType(type)))

export interface RecordHeader {
  readonly group: GroupId
  readonly type: RecordType
  /** Whether the record is an entry that is kept for its messages, outside the Raft log. `type` is the entry's type. */
  readonly isRetained: boolean
  readonly term: number
  readonly index: number
  /** For an entry in the log: the term of the entry before it. 0 for other records. */
  readonly previousTerm: number
  readonly bodyBytes: number
  readonly bodyChecksum: number
}

/** Returns the low 32 bits of a term. A record's `previousTerm` stores only these bits, so only they are compared. */
export function termBits(term: number): number {
  return term % TWO_32
}

/**
 * Writes a record's header into `target` at `at`. `seed` (from `placeSeed`) ties the header's checksum to the record's
 * location on disk.
 */
export function encodeRecordHeader(target: Buffer, at: number, header: RecordHeader, seed: number): void {
  target.writeUInt32LE(header.bodyChecksum, at + 4)
  target.writeUInt32LE(header.bodyBytes, at + 8)
  target.writeUInt32LE(header.isRetained ? header.type + RETAINED : header.type, at + 12)
  target.writeUInt32LE(header.group.id, at + 16)
  target.writeUInt32LE(termBits(header.previousTerm), at + 20)
  writeUint64(target, at + 24, header.group.incarnation)
  writeUint64(target, at + 32, header.term)
  writeUint64(target, at + 40, header.index)
  target.writeUInt32LE(crc32(target.subarray(at + 4, at + RECORD_HEADER_BYTES), seed), at)
}

/** Decodes the record header at `at`. Returns undefined if it is damaged, or if no record was ever written there. */
export function decodeRecordHeader(source: Buffer, at: number, seed: number): RecordHeader | undefined {
  if (at + RECORD_HEADER_BYTES > source.length) return undefined
  if (source.readUInt32LE(at) !== crc32(source.subarray(at + 4, at + RECORD_HEADER_BYTES), seed)) return undefined
  const written = source.readUInt32LE(at + 12)
  const isRetained = isEntryType(written - RETAINED)
  if (!isRetained && !isEntryType(written) && !otherTypes.has(written)) return undefined
  return {
    bodyChecksum: source.readUInt32LE(at + 4),
    bodyBytes: source.readUInt32LE(at + 8),
    type: (isRetained ? written - RETAINED : written) as RecordType,
    isRetained,
    group: { id: source.readUInt32LE(at + 16), incarnation: readUint64(source, at + 24) },
    previousTerm: source.readUInt32LE(at + 20),
    term: readUint64(source, at + 32),
    index: readUint64(source, at + 40),
  }
}

/** The body of the record at `at`, as a view, if it is intact. */
export function verifiedBody(source: Buffer, at: number, header: RecordHeader): Buffer | undefined {
  const bodyAt = at + RECORD_HEADER_BYTES
  if (bodyAt + header.bodyBytes > source.length) return undefined
  const body = source.subarray(bodyAt, bodyAt + header.bodyBytes)
  return crc32(body) === header.bodyChecksum ? body : undefined
}
