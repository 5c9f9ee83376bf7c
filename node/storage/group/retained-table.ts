/**
 * The locations of a group's retained entries, which are on disk but no longer in its log: chunks of sorted columns,
 * with binary search.
 *
 * There may be tens of millions of these entries, and no turn of the event loop may walk them all. So the log hands its
 * entries over in whole pages. Entries that a compaction drops are gone for every reader at once, and are purged from
 * the chunks in time slices.
 *
 * Invariant: chunks are ascending by index, and none is empty.
 */
import { invariant, type LogIndex } from '../../../raft/index.ts'
import { type LogIndexTable, SEQUENCES_MAX } from '../log/log-index.ts'
import { SegmentBytes } from '../log/segment-bytes.ts'
import { CHUNK_ROWS, RetainedChunk, type RetainedLocation } from './retained-chunk.ts'

/** Returns whether to continue with the next entry. */
export type VisitRetained = (index: LogIndex, sequence: number, offset: number, bodyBytes: number) => boolean

/** Selects the retained entries that a compaction drops: those below the index `before` that are not needed. */
export interface Drop {
  readonly before: LogIndex
  readonly isNeeded: (index: LogIndex, sequence: number) => boolean
}

export class RetainedTable {
  /** The bytes that retained entries take in each segment, including dropped entries that are not purged yet. */
  readonly use = new SegmentBytes()
  #chunks: RetainedChunk[] = []
  /** Where in `#chunks` the last lookup ended. The next lookup tries there first, to save the binary search. */
  #recent = 0
  /**
   * Hides the entries that a compaction has dropped from lookups, until `purge` has freed their memory. `from` is the
   * log index at which `purge` continues.
   */
  #drop: (Drop & { from: LogIndex }) | undefined
  /**
   * The entries that were added or moved after a compaction chose the entries to drop. `purge` must not remove them.
   */
  readonly #spared = new Set<LogIndex>()

  has(index: LogIndex): boolean {
    return this.#find(index) !== undefined
  }

  locationOf(index: LogIndex): RetainedLocation | undefined {
    const chunk = this.#find(index)
    return chunk?.locationAt(chunk.rowOf(index))
  }

  /** Adds the entry, or records its new location. `offset` is where its record begins in the segment `sequence`. */
  put(index: LogIndex, sequence: number, offset: number, bodyBytes: number): void {
    invariant(sequence <= SEQUENCES_MAX, 'the sequence of a segment fits into its column')
    if (this.#drop !== undefined) this.#spared.add(index)
    const chunk = this.#chunks[this.#chunkOf(index)]
    const row = chunk?.rowOf(index) ?? -1
    if (chunk !== undefined && row !== -1) {
      this.use.take(chunk.sequences[row] as number, chunk.bodyBytes[row] as number)
      chunk.move(row, { sequence, offset, bodyBytes })
    } else {
      const target = this.#withCapacity(index)
      target.insert(target.lowerBound(index), index, { sequence, offset, bodyBytes })
    }
    this.use.add(sequence, bodyBytes)
  }

  /**
   * Adds the log's entries from `first` to `last` to this table. Entries that are retained already keep their location,
   * and their indexes are returned.
   */
  takeOver(log: LogIndexTable, first: LogIndex, last: LogIndex): LogIndex[] {
    const had: LogIndex[] = []
    let next = first
    for (const chunk of this.#cutFrom(first)) {
      let row = 0
      for (; row < chunk.count && chunk.indexAt(row) <= last; row++) {
        const index = chunk.indexAt(row)
        this.#appendFromLog(log, next, index - 1)
        this.#appendRows(chunk, row, row + 1)
        had.push(index)
        next = index + 1
      }
      if (row === chunk.count) continue
      this.#appendFromLog(log, next, last)
      this.#appendRows(chunk, row, chunk.count)
      next = last + 1
    }
    this.#appendFromLog(log, next, last)
    return had
  }

  /**
   * Hides the selected entries from every reader at once. To free their memory, the caller then calls `purge` until it
   * returns false.
   */
  drop(drop: Drop): void {
    this.#drop = { ...drop, from: 0 }
    this.#spared.clear()
  }

  /**
   * Frees the memory of entries that a compaction has dropped. Scans about `rowsMax` entries, and returns whether there
   * is more to do.
   */
  purge(rowsMax: number): boolean {
    const drop = this.#drop
    if (drop === undefined) return false
    for (let rows = 0; rows < rowsMax;) {
      const number = this.#chunkFrom(drop.from)
      const chunk = this.#chunks[number]
      if (chunk === undefined || chunk.first >= drop.before) {
        this.#drop = undefined
        this.#spared.clear()
        return false
      }
      rows += chunk.count
      const { last } = chunk
      this.#purgeChunk(chunk)
      drop.from = last + 1
      this.#mergeIntoPrevious(number)
    }
    return true
  }

  /** Visits the retained entries from index `from` on, in ascending order, until `visit` returns false. */
  scan(from: LogIndex, visit: VisitRetained): void {
    for (let number = this.#chunkFrom(from); number < this.#chunks.length; number++) {
      const chunk = this.#chunks[number] as RetainedChunk
      for (let row = chunk.lowerBound(from); row < chunk.count; row++) {
        const index = chunk.indexAt(row)
        const sequence = chunk.sequences[row] as number
        if (this.#isDropped(index, sequence)) continue
        if (!visit(index, sequence, chunk.offsets[row] as number, chunk.bodyBytes[row] as number)) return
      }
    }
  }

  #isDropped(index: LogIndex, sequence: number): boolean {
    const drop = this.#drop
    if (drop === undefined || index < drop.from || index >= drop.before) return false
    return !this.#spared.has(index) && !drop.isNeeded(index, sequence)
  }

  #purgeChunk(chunk: RetainedChunk): void {
    chunk.retain((row) => {
      const sequence = chunk.sequences[row] as number
      if (!this.#isDropped(chunk.indexAt(row), sequence)) return true
      this.use.take(sequence, chunk.bodyBytes[row] as number)
      return false
    })
  }

  /**
   * Removes an empty chunk of the table, or merges a chunk into the previous one if both fit into one. So a purge does
   * not leave many small chunks.
   */
  #mergeIntoPrevious(number: number): void {
    const chunk = this.#chunks[number] as RetainedChunk
    const previous = this.#chunks[number - 1]
    if (chunk.count > 0) {
      if (previous === undefined || previous.freeRows < chunk.count) return
      previous.appendRows(chunk, 0, chunk.count)
    }
    this.#chunks.splice(number, 1)
  }

  #find(index: LogIndex): RetainedChunk | undefined {
    const chunk = this.#chunks[this.#chunkOf(index)]
    if (chunk === undefined) return undefined
    const row = chunk.rowOf(index)
    return row === -1 || this.#isDropped(index, chunk.sequences[row] as number) ? undefined : chunk
  }

  /** Returns where in `#chunks` the entry with this log index is, or would be inserted. */
  #chunkOf(index: LogIndex): number {
    const { length } = this.#chunks
    const recent = this.#chunks[this.#recent]
    if (recent !== undefined && recent.first <= index) {
      const after = this.#chunks[this.#recent + 1]
      if (after === undefined || after.first > index) return this.#recent
    }
    let low = 0
    let high = length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.#chunks[middle] as RetainedChunk).first <= index) low = middle + 1
      else high = middle
    }
    this.#recent = Math.max(0, low - 1)
    return this.#recent
  }

  /** Returns where in `#chunks` a scan of the entries from this log index on must begin. */
  #chunkFrom(index: LogIndex): number {
    const number = this.#chunkOf(index)
    const chunk = this.#chunks[number]
    return chunk !== undefined && chunk.last < index ? number + 1 : number
  }

  #withCapacity(index: LogIndex): RetainedChunk {
    const number = this.#chunkOf(index)
    const chunk = this.#chunks[number]
    if (chunk === undefined) return this.#addChunk()
    if (chunk.freeRows > 0) return chunk
    // Entries mostly arrive in ascending order. So an entry after the last one begins a new chunk, and the full chunk
    // is not split.
    if (number === this.#chunks.length - 1 && index > chunk.last) return this.#addChunk()
    const upper = chunk.splitOff(CHUNK_ROWS / 2)
    this.#chunks.splice(number + 1, 0, upper)
    return index < upper.first ? chunk : upper
  }

  /** Detaches the entries from `index` on, so that the caller can add others in order and then put these back. */
  #cutFrom(index: LogIndex): RetainedChunk[] {
    const number = this.#chunkFrom(index)
    const cut = this.#chunks[number]
    if (cut === undefined) return []
    if (cut.first >= index) return this.#chunks.splice(number)
    return [cut.splitOff(cut.lowerBound(index)), ...this.#chunks.splice(number + 1)]
  }

  #appendRows(from: RetainedChunk, row: number, to: number): void {
    for (let at = row; at < to;) {
      const target = this.#lastWithCapacity()
      const count = Math.min(target.freeRows, to - at)
      target.appendRows(from, at, at + count)
      at += count
    }
  }

  #appendFromLog(log: LogIndexTable, first: LogIndex, last: LogIndex): void {
    for (let index = first; index <= last;) {
      const page = log.wholePage(index, last)
      const chunk = page === undefined ? this.#lastWithCapacity() : this.#addChunk(RetainedChunk.ofPage(page, index))
      const before = page === undefined ? chunk.count : 0
      const count = Math.min(CHUNK_ROWS - before, log.entriesInPage(index), last + 1 - index)
      if (page === undefined) chunk.appendFromLog(log, index, count)
      this.use.addRows(chunk, before, before + count)
      index += count
    }
  }

  #lastWithCapacity(): RetainedChunk {
    const last = this.#chunks.at(-1)
    return last !== undefined && last.freeRows > 0 ? last : this.#addChunk()
  }

  #addChunk(chunk = new RetainedChunk()): RetainedChunk {
    this.#chunks.push(chunk)
    return chunk
  }
}
