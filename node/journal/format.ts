/**
 * The format of the journal's blocks (docs/internals/JOURNAL.md). A block is one file with two parts, so that a search
 * for an id reads only the first:
 *
 *     u32 checksum | ids
 *     u32 checksum | u32 words of events | events | table, as JSON
 *
 * The file's name has the block's `Span` and the sizes of its parts. Events refer to the rows of the table by number.
 */
import { crc32 } from '../base/checksum.ts'
import type { Place } from './findings.ts'

/** Begins the name of each file. A node deletes the files of other formats. */
const VERSION = 1

/** An id has two words of a hash, and then its kind below the number of its message among those of the block. */
export const ID_WORDS = 3
export const idKinds = ['correlationId', 'dedupId', 'key'] as const
export const CORRELATION_ID = 0
export const DEDUP_ID = 1
export const KEY = 2
export const ID_KIND_BITS = 2

export const EVENT_WORDS = 10
/** The type in 3 bits and a flag. Above them the topic of a publish, or else an outcome in 4 bits and the attempt. */
export const HEAD = 0
/** Milliseconds since the block's `fromMs`. */
export const TIME = 1
/** The log index of the messages, in two words. */
export const INDEX = 2
export const POSITION = 4
/** The number of messages. Above `COUNT_BITS`, the distance between their positions less one. */
export const COUNT = 5
export const WHO = 6
export const WHERE = 7
/** Of a publish and a copy in the log: the first sequence number, in two words. */
export const SEQUENCE = 8
/** Of an attempt: how long it took. */
export const TOOK_MS = 8
/** Of an attempt: its error, or the client that has ended the stay if that is not the consumer. */
export const DETAIL = 9

export const PUBLISHED = 0
export const RELOGGED = 1
export const ARRIVED = 2
export const ATTEMPTED = 3
export const LEFT = 4
export const CLEARED = 5
export const TYPE_MASK = 7
/** The flag of a publish whose ids were read. Only the messages of these publishes have numbers. */
export const HAS_IDS = 8
export const DETAIL_SHIFT = 4
export const OUTCOME_MASK = 15
export const ATTEMPT_SHIFT = 8
export const COUNT_BITS = 21
export const COUNT_MASK = 2 ** COUNT_BITS - 1
export const STEP_MAX = 1024
export const WORD = 2 ** 32

/** The outcomes of `ATTEMPTED`. `deleted` means that the queue was deleted. */
export const deliveryEnds = [
  'acked',
  'rejected',
  'dropped',
  'failed',
  'released',
  'expired',
  'returned',
  'unhandled',
  'deleted',
] as const
/** The outcomes of `LEFT`. */
export const departures = [
  'completed',
  'removed',
  'rejected',
  'failed',
  'expired',
  'length',
  'moved',
  'purged',
  'cancelled',
] as const
/** The outcome of `CLEARED` has these bits. */
export const DELETES_QUEUE = 1
/** Messages were in flight. A purge has spared them, and a deletion has dropped them without an event of their own. */
export const HAS_IN_FLIGHT = 2
export const SPARES_DELAYED = 4
/** The messages were not purged, but have expired with their Redis key, or have moved into a key in memory. */
export const EXPIRES = 8
export const MOVES = 16

export type ClientRow = readonly [session: number, name: string, user: string, protocol: string]

export interface QueueRow extends Place {
  /** Tells apart the queues that have had one name. */
  readonly id: number
  /** Set for dead letters. */
  readonly origin?: Place
}

export interface StreamRow {
  readonly queue?: undefined
  readonly stream: string
}

/** Row 0 is null. An array of numbers lists the recipients of a publish that has several, or none. */
export type Table = readonly (null | string | ClientRow | QueueRow | StreamRow | readonly number[])[]

/** The log entries that a block covers, without a gap. Times are by the cluster's wall clock. */
export interface Span {
  /** The last entry before the block. It is the previous block's `to`, unless a gap lies between them. */
  readonly after: number
  readonly afterMs: number
  to: number
  /** The times of the first and the last entry. */
  fromMs: number
  toMs: number
  /** The lowest log index of a message that the events may be about. */
  oldest: number
  /** The time in which the ids of some messages were not recorded. Both are 0 if there is none. */
  skippedFromMs: number
  skippedToMs: number
}

export interface Events {
  readonly words: Int32Array
  table(): Table
}

export interface BlockFile {
  readonly name: string
  readonly span: Span
  readonly idBytes: number
  readonly eventBytes: number
}

export function longAt(words: Int32Array, at: number): number {
  return (words[at]! >>> 0) + words[at + 1]! * WORD
}

export function recipientsAt(table: Table, row: number): (QueueRow | StreamRow)[] {
  const rows = Array.isArray(table[row]) ? (table[row] as number[]) : [row]
  return rows.map((each) => table[each] as QueueRow | StreamRow)
}

const encoder = new TextEncoder()
const decoder = new TextDecoder()
const bytesOf = (words: Int32Array) => new Uint8Array(words.buffer, words.byteOffset, words.byteLength)

/** `owner` is a number for the node's incarnation. The parts share their memory with `ids` and `events`. */
export function encodeBlock(
  owner: number,
  span: Span,
  ids: Int32Array,
  events: Events,
): { file: BlockFile; parts: Uint8Array[] } {
  const table = encoder.encode(JSON.stringify(events.table()))
  const [idBytes, eventBytes] = [4 + ids.byteLength, 8 + events.words.byteLength + table.length]
  const { after, afterMs, to, fromMs, toMs, oldest, skippedFromMs, skippedToMs } = span
  const fields = [VERSION, owner, after, to, afterMs, fromMs, toMs, oldest, skippedFromMs, skippedToMs]
  const name = [...fields, idBytes, eventBytes].map((field) => field.toString(36)).join('_')
  const part = (all: Uint8Array[]) => {
    const filled = all.filter(({ length }) => length > 0)
    return [bytesOf(Int32Array.of(checksumOf(name, filled))), ...filled]
  }
  const length = bytesOf(Int32Array.of(events.words.length))
  const parts = [...part([bytesOf(ids)]), ...part([length, bytesOf(events.words), table])]
  return { file: { name, span, idBytes, eventBytes }, parts }
}

/** The checksums cover the name, so that a file cannot stand for another span. */
function checksumOf(name: string, parts: readonly Uint8Array[]): number {
  return parts.reduce((sum, part) => (part.length === 0 ? sum : crc32(part, sum)), crc32(encoder.encode(name))) | 0
}

/** A part above this size is no part of a block, and is not read. */
const PART_BYTES_MAX = 2 ** 28

/** Whether the name is that of a block, of any format and owner. Other files are not the journal's, and are left alone. */
export function isBlockName(name: string): boolean {
  return /^[\da-z]+(_-?[\da-z]+){9,}$/.test(name)
}

/** Undefined unless the name is that of a block of this format and owner. */
export function readName(name: string, owner: number): BlockFile | undefined {
  const fields = name.split('_').map((field) => Number.parseInt(field, 36))
  if (fields.length !== 12 || !fields.every(Number.isSafeInteger) || fields[0] !== VERSION || fields[1] !== owner)
    return undefined
  const [after = 0, to = 0, afterMs = 0, fromMs = 0, toMs = 0, oldest = 0, ...rest] = fields.slice(2)
  const [skippedFromMs = 0, skippedToMs = 0, idBytes = 0, eventBytes = 0] = rest
  if (to <= after || idBytes < 4 || eventBytes < 8 || Math.max(idBytes, eventBytes) > PART_BYTES_MAX) return undefined
  return { name, span: { after, afterMs, to, fromMs, toMs, oldest, skippedFromMs, skippedToMs }, idBytes, eventBytes }
}

/** The words after the checksum of a part. Undefined if the part is damaged. */
function checkedWords(name: string, bytes: Uint8Array, length: number): Int32Array | undefined {
  if (bytes.length !== length) return undefined
  const words = new Int32Array(bytes.buffer, bytes.byteOffset, length >> 2)
  return words[0] === checksumOf(name, [bytes.subarray(4)]) ? words.subarray(1) : undefined
}

export function decodeIds({ name, idBytes }: BlockFile, bytes: Uint8Array): Int32Array | undefined {
  return checkedWords(name, bytes, idBytes)
}

export function decodeEvents({ name, eventBytes }: BlockFile, bytes: Uint8Array): Events | undefined {
  const words = checkedWords(name, bytes, eventBytes)
  if (words === undefined) return undefined
  const length = words[0]!
  let table: Table | undefined
  return {
    words: words.subarray(1, 1 + length),
    table: () => (table ??= JSON.parse(decoder.decode(bytes.subarray(8 + 4 * length))) as Table),
  }
}
