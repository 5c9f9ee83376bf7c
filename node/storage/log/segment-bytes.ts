/**
 * Counts the bytes of records in each segment. The counts are updated incrementally, so finding the needed segments
 * does not take a blocking scan of millions of entries.
 *
 * Invariant: a segment is listed exactly as long as a record is stored in it.
 */
import { invariant } from '../../../raft/index.ts'
import { RECORD_HEADER_BYTES } from './record.ts'

export interface RecordColumns {
  readonly sequences: Uint32Array
  readonly bodyBytes: Uint32Array
}

interface SegmentSize {
  readonly sequence: number
  bytes: number
}

export class SegmentBytes {
  readonly #segments = new Map<number, SegmentSize>()
  /** Caches the count that was changed last. That saves a lookup, since consecutive records mostly share a segment. */
  #recent: SegmentSize | undefined

  add(sequence: number, bodyBytes: number): void {
    this.#add(sequence, RECORD_HEADER_BYTES + bodyBytes)
  }

  take(sequence: number, bodyBytes: number): void {
    this.#take(sequence, RECORD_HEADER_BYTES + bodyBytes)
  }

  addRows(columns: RecordColumns, from: number, to: number): void {
    for (let row = from; row < to;) {
      const end = endOfRange(columns, row, to)
      this.#add(columns.sequences[row] as number, bytesOf(columns, row, end))
      row = end
    }
  }

  takeRows(columns: RecordColumns, from: number, to: number): void {
    for (let row = from; row < to;) {
      const end = endOfRange(columns, row, to)
      this.#take(columns.sequences[row] as number, bytesOf(columns, row, end))
      row = end
    }
  }

  clear(): void {
    this.#segments.clear()
    this.#recent = undefined
  }

  *[Symbol.iterator](): IterableIterator<[sequence: number, bytes: number]> {
    for (const { sequence, bytes } of this.#segments.values()) yield [sequence, bytes]
  }

  #add(sequence: number, bytes: number): void {
    const segment = this.#find(sequence) ?? { sequence, bytes: 0 }
    if (segment.bytes === 0) this.#segments.set(sequence, segment)
    segment.bytes += bytes
    this.#recent = segment
  }

  #take(sequence: number, bytes: number): void {
    const segment = this.#find(sequence)
    invariant(segment !== undefined, 'only records that lie in a segment are taken out of its count')
    segment.bytes -= bytes
    this.#recent = segment.bytes > 0 ? segment : undefined
    if (segment.bytes === 0) this.#segments.delete(sequence)
  }

  #find(sequence: number): SegmentSize | undefined {
    return this.#recent?.sequence === sequence ? this.#recent : this.#segments.get(sequence)
  }
}

/** Returns the end of the consecutive records that are in the same segment as the record `from`. */
function endOfRange({ sequences }: RecordColumns, from: number, to: number): number {
  const sequence = sequences[from]
  let row = from + 1
  while (row < to && sequences[row] === sequence) row++
  return row
}

function bytesOf({ bodyBytes }: RecordColumns, from: number, to: number): number {
  let bytes = (to - from) * RECORD_HEADER_BYTES
  for (let row = from; row < to; row++) bytes += bodyBytes[row] as number
  return bytes
}
