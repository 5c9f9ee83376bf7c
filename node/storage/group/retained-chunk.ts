/**
 * The disk locations of a few thousand retained entries (entries that have left the Raft log but are still needed).
 * Each entry is a row of 20 bytes in parallel typed arrays, sorted by log index. A chunk is so small that a row can be
 * inserted by moving the others, several times in one turn of the event loop.
 *
 * A whole page of the log becomes a chunk as it is. It needs no column of indexes, since these are consecutive, and its
 * memory is neither copied nor touched. With the first change to its rows the chunk gets columns of its own.
 *
 * Invariant: indexes are strictly ascending.
 */
import type { LogIndex } from '../../../raft/index.ts'
import { type IndexPage, type LogIndexTable, PAGE_ENTRIES } from '../log/log-index.ts'

export const CHUNK_ROWS = PAGE_ENTRIES
const CAPACITY_AT_FIRST = 64
const ROW_BYTES = 20

export interface RetainedLocation {
  readonly sequence: number
  readonly offset: number
  readonly bodyBytes: number
}

export class RetainedChunk {
  sequences: Uint32Array = new Uint32Array()
  offsets: Uint32Array = new Uint32Array()
  bodyBytes: Uint32Array = new Uint32Array()
  count = 0
  /** The Raft log index of each entry. Undefined after `ofPage`, whose consecutive indexes need not be stored. */
  #indexes: Float64Array | undefined = new Float64Array()
  /** The first entry's log index, from which the others are computed while `#indexes` is undefined. */
  #firstOfPage: LogIndex = 0

  /**
   * Takes over the disk locations of consecutive entries that are leaving the Raft log, without copying the arrays.
   * `first` is the log index of the first entry.
   */
  static ofPage({ sequences, offsets, bodyBytes }: IndexPage, first: LogIndex): RetainedChunk {
    const chunk = new RetainedChunk()
    chunk.sequences = sequences
    chunk.offsets = offsets
    chunk.bodyBytes = bodyBytes
    chunk.count = PAGE_ENTRIES
    chunk.#indexes = undefined
    chunk.#firstOfPage = first
    return chunk
  }

  indexAt(row: number): LogIndex {
    return this.#indexes === undefined ? this.#firstOfPage + row : (this.#indexes[row] as LogIndex)
  }

  /** The chunk must not be empty. */
  get first(): LogIndex {
    return this.indexAt(0)
  }

  get last(): LogIndex {
    return this.indexAt(this.count - 1)
  }

  get freeRows(): number {
    return CHUNK_ROWS - this.count
  }

  /** Returns the array position of the first entry whose log index is at least `index`, or `count` if none is. */
  lowerBound(index: LogIndex): number {
    if (this.#indexes === undefined) return Math.max(0, Math.min(this.count, index - this.#firstOfPage))
    let low = 0
    let high = this.count
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.#indexes[middle] as number) < index) low = middle + 1
      else high = middle
    }
    return low
  }

  /** Returns the array position of the entry with this log index, or −1 if there is none. */
  rowOf(index: LogIndex): number {
    const row = this.lowerBound(index)
    return row < this.count && this.indexAt(row) === index ? row : -1
  }

  locationAt(row: number): RetainedLocation {
    return {
      sequence: this.sequences[row] as number,
      offset: this.offsets[row] as number,
      bodyBytes: this.bodyBytes[row] as number,
    }
  }

  move(row: number, { sequence, offset, bodyBytes }: RetainedLocation): void {
    this.sequences[row] = sequence
    this.offsets[row] = offset
    this.bodyBytes[row] = bodyBytes
  }

  /** Inserts a log entry's disk location at the array position `row`. The chunk must not be full. */
  insert(row: number, index: LogIndex, location: RetainedLocation): void {
    const indexes = this.#own(this.count + 1)
    if (row < this.count) {
      for (const column of [indexes, this.sequences, this.offsets, this.bodyBytes]) {
        column.copyWithin(row + 1, row, this.count)
      }
    }
    this.count++
    indexes[row] = index
    this.move(row, location)
  }

  /** Appends the disk locations of `count` log entries, beginning with index `from`. They must fit into the chunk. */
  appendFromLog(log: LogIndexTable, from: LogIndex, count: number): void {
    const indexes = this.#own(this.count + count)
    for (let i = 0; i < count; i++) indexes[this.count + i] = from + i
    log.copy(from, count, this, this.count)
    this.count += count
  }

  /** Appends another chunk's entries at the array positions `row` to `to` (exclusive). They must fit. */
  appendRows(from: RetainedChunk, row: number, to: number): void {
    const indexes = this.#own(this.count + to - row)
    from.#copyIndexes(row, to, indexes, this.count)
    this.sequences.set(from.sequences.subarray(row, to), this.count)
    this.offsets.set(from.offsets.subarray(row, to), this.count)
    this.bodyBytes.set(from.bodyBytes.subarray(row, to), this.count)
    this.count += to - row
  }

  splitOff(row: number): RetainedChunk {
    const rest = new RetainedChunk()
    rest.appendRows(this, row, this.count)
    this.count = row
    return rest
  }

  retain(passes: (row: number) => boolean): void {
    const indexes = this.#own(this.count)
    let kept = 0
    for (let row = 0; row < this.count; row++) {
      if (!passes(row)) continue
      if (row !== kept) {
        indexes[kept] = indexes[row] as LogIndex
        this.sequences[kept] = this.sequences[row] as number
        this.offsets[kept] = this.offsets[row] as number
        this.bodyBytes[kept] = this.bodyBytes[row] as number
      }
      kept++
    }
    this.count = kept
  }

  #copyIndexes(row: number, to: number, target: Float64Array, at: number): void {
    if (this.#indexes !== undefined) target.set(this.#indexes.subarray(row, to), at)
    else for (let i = row; i < to; i++) target[at + i - row] = this.#firstOfPage + i
  }

  /**
   * Makes the chunk's arrays writable, with room for `rows` entries. Arrays that `ofPage` took over from the log's
   * index table are copied first. Returns the array of log indexes.
   */
  #own(rows: number): Float64Array {
    const capacity = this.#indexes?.length ?? 0
    if (this.#indexes !== undefined && rows <= capacity) return this.#indexes
    return this.#resize(Math.min(CHUNK_ROWS, Math.max(CAPACITY_AT_FIRST, rows, 2 * capacity)))
  }

  /** The four arrays share one buffer, because four allocations take ten times as long. Returns the log indexes. */
  #resize(capacity: number): Float64Array {
    const { sequences, offsets, bodyBytes, count } = this
    const buffer = new ArrayBuffer(capacity * ROW_BYTES)
    const indexes = new Float64Array(buffer, 0, capacity)
    this.#copyIndexes(0, count, indexes, 0)
    this.#indexes = indexes
    this.sequences = columnAt(buffer, 8, capacity)
    this.offsets = columnAt(buffer, 12, capacity)
    this.bodyBytes = columnAt(buffer, 16, capacity)
    this.sequences.set(sequences.subarray(0, count))
    this.offsets.set(offsets.subarray(0, count))
    this.bodyBytes.set(bodyBytes.subarray(0, count))
    return indexes
  }
}

function columnAt(buffer: ArrayBuffer, bytesBefore: number, capacity: number): Uint32Array {
  return new Uint32Array(buffer, capacity * bytesBefore, capacity)
}
