/**
 * Where the entries of one group's log are stored on disk: the sequence of a segment, and an offset in it. An entry
 * takes 12 bytes of memory, in pages of typed arrays that the garbage collector does not walk. Thanks to the pages the
 * log can grow at its end and be dropped at its front without being copied.
 *
 * Entries that are not on disk yet are not in this table; group-log.ts holds them.
 */
import { invariant, type LogIndex } from '../../../raft/index.ts'
import { SegmentBytes } from './segment-bytes.ts'

/** The highest segment number that the index's 32-bit arrays can store. With the usual segment size that is 128 PiB. */
export const SEQUENCES_MAX = 0xffff_ffff

/** The number of entries in one page of the in-memory index table. It is a power of two. */
export const PAGE_ENTRIES = 4096

export interface RecordLocation {
  readonly sequence: number
  /** Where the record's header begins in the segment. */
  readonly offset: number
}

/** The locations of some entries. This is a copy, so it stays valid while the log changes. */
export interface Placement {
  readonly indexes: readonly LogIndex[]
  /** For each entry, the sequence number of the segment that stores it. */
  readonly sequences: readonly number[]
  /** Where the records' headers begin in their segments. */
  readonly offsets: readonly number[]
  readonly bodyBytes: readonly number[]
}

/** One page of the in-memory index table: the segment, offset and body size of each entry, in parallel arrays. */
export interface IndexPage {
  readonly sequences: Uint32Array
  readonly offsets: Uint32Array
  readonly bodyBytes: Uint32Array
}

export class LogIndexTable {
  /** The bytes that the records of the table's entries take in each segment. */
  readonly use = new SegmentBytes()
  #firstIndex: LogIndex
  #pages: IndexPage[] = []
  /** The array position of the oldest entry in `#pages[0]`. Dropping entries advances it, so that no data is moved. */
  #skipped = 0
  #count = 0
  /** Entries whose repaired copy was written to a newer segment. All other entries are on disk in index order. */
  readonly #moved = new Set<LogIndex>()

  constructor(firstIndex: LogIndex = 1) {
    this.#firstIndex = firstIndex
  }

  /** The log index of the table's first entry. If the table is empty, the index of the next entry to be added. */
  get firstIndex(): LogIndex {
    return this.#firstIndex
  }

  get lastIndex(): LogIndex {
    return this.#firstIndex + this.#count - 1
  }

  has(index: LogIndex): boolean {
    return index >= this.#firstIndex && index <= this.lastIndex
  }

  /** Adds the location of the next entry. `offset` is where its record begins in the segment `sequence`. */
  push(sequence: number, offset: number, bodyBytes: number): void {
    const row = this.#skipped + this.#count
    if (row === this.#pages.length * PAGE_ENTRIES) {
      this.#pages.push({
        sequences: new Uint32Array(PAGE_ENTRIES),
        offsets: new Uint32Array(PAGE_ENTRIES),
        bodyBytes: new Uint32Array(PAGE_ENTRIES),
      })
    }
    this.#count++
    this.use.add(sequence, bodyBytes)
    this.#put(row, sequence, offset, bodyBytes)
  }

  /** Records that the entry is now stored at another location on disk, as after a repair. */
  move(index: LogIndex, sequence: number, offset: number, bodyBytes: number): void {
    invariant(this.has(index), 'only an entry of the log is moved')
    this.#release(index, index + 1)
    this.use.add(sequence, bodyBytes)
    this.#put(this.#rowOf(index), sequence, offset, bodyBytes)
    this.#moved.add(index)
  }

  truncate(index: LogIndex): void {
    invariant(index >= this.#firstIndex, 'a log is never cut before its first entry')
    this.#release(index, this.lastIndex + 1)
    for (const moved of this.#moved) if (moved >= index) this.#moved.delete(moved)
    this.#count = Math.min(this.#count, index - this.#firstIndex)
    const pages = Math.ceil((this.#skipped + this.#count) / PAGE_ENTRIES)
    if (pages < this.#pages.length) this.#pages.length = pages
  }

  /** Forgets the entries before `index`, which may be at most one above the last index. */
  dropBefore(index: LogIndex): void {
    invariant(index <= this.lastIndex + 1, 'a log is dropped at most up to its end')
    const dropped = index - this.#firstIndex
    if (dropped <= 0) return
    this.#release(this.#firstIndex, index)
    for (const moved of this.#moved) if (moved < index) this.#moved.delete(moved)
    this.#firstIndex = index
    this.#count -= dropped
    this.#skipped += dropped
    const pages = Math.floor(this.#skipped / PAGE_ENTRIES)
    this.#pages.splice(0, pages)
    this.#skipped -= pages * PAGE_ENTRIES
  }

  restart(firstIndex: LogIndex): void {
    this.use.clear()
    this.#moved.clear()
    this.#pages = []
    this.#skipped = 0
    this.#count = 0
    this.#firstIndex = firstIndex
  }

  /** Returns the sequence number of the segment that stores the entry. The entry must be in the table. */
  sequenceOf(index: LogIndex): number {
    const row = this.#rowOf(index)
    return this.#pageOf(row).sequences[row % PAGE_ENTRIES] as number
  }

  /** The entry must be in the table. */
  offsetOf(index: LogIndex): number {
    const row = this.#rowOf(index)
    return this.#pageOf(row).offsets[row % PAGE_ENTRIES] as number
  }

  /** The entry must be in the table. */
  bodyBytesOf(index: LogIndex): number {
    const row = this.#rowOf(index)
    return this.#pageOf(row).bodyBytes[row % PAGE_ENTRIES] as number
  }

  /** The lowest segment that holds an entry from `index` on; undefined when there is none. */
  lowestSegmentFrom(index: LogIndex): number | undefined {
    let lowest: number | undefined
    for (let at = Math.max(index, this.#firstIndex); at <= this.lastIndex; at++) {
      const sequence = this.sequenceOf(at)
      if (lowest === undefined || sequence < lowest) lowest = sequence
      if (!this.#moved.has(at)) break
    }
    return lowest
  }

  /**
   * Returns the table's page that begins with the entry `index`, without copying it. Returns undefined if no page
   * begins there, or if the page extends beyond the entry `last`. A caller that keeps the page must drop the page's
   * entries from this table at once.
   */
  wholePage(index: LogIndex, last: LogIndex): IndexPage | undefined {
    const row = this.#rowOf(index)
    return row % PAGE_ENTRIES === 0 && index + PAGE_ENTRIES - 1 <= last ? this.#pageOf(row) : undefined
  }

  /** Returns how many entries lie between `index` (inclusive) and the next page boundary. */
  entriesInPage(index: LogIndex): number {
    return PAGE_ENTRIES - (this.#rowOf(index) % PAGE_ENTRIES)
  }

  /**
   * Copies the disk locations of `count` entries from index `from` on into the arrays of `target`, starting at `to`.
   */
  copy(from: LogIndex, count: number, target: IndexPage, to: number): void {
    this.#eachPage(from, from + count, (page, row, end, index) => {
      const at = to + index - from
      target.sequences.set(page.sequences.subarray(row, end), at)
      target.offsets.set(page.offsets.subarray(row, end), at)
      target.bodyBytes.set(page.bodyBytes.subarray(row, end), at)
    })
  }

  #release(from: LogIndex, to: LogIndex): void {
    this.#eachPage(from, to, (page, row, end) => this.use.takeRows(page, row, end))
  }

  /**
   * Splits the log indexes `from` to `to` (exclusive) at page boundaries, for bulk operations on the arrays. `visit`
   * gets each page, the start and the exclusive end within its arrays, and the log index at that start.
   */
  #eachPage(
    from: LogIndex,
    to: LogIndex,
    visit: (page: IndexPage, row: number, end: number, index: LogIndex) => void,
  ): void {
    for (let index = from; index < to;) {
      const at = this.#rowOf(index)
      const row = at % PAGE_ENTRIES
      const end = Math.min(PAGE_ENTRIES, row + to - index)
      visit(this.#pageOf(at), row, end, index)
      index += end - row
    }
  }

  #rowOf(index: LogIndex): number {
    return this.#skipped + index - this.#firstIndex
  }

  #pageOf(row: number): IndexPage {
    return this.#pages[Math.floor(row / PAGE_ENTRIES)] as IndexPage
  }

  #put(row: number, sequence: number, offset: number, bodyBytes: number): void {
    invariant(sequence <= SEQUENCES_MAX, 'the sequence of a segment fits into its column')
    const page = this.#pageOf(row)
    page.sequences[row % PAGE_ENTRIES] = sequence
    page.offsets[row % PAGE_ENTRIES] = offset
    page.bodyBytes[row % PAGE_ENTRIES] = bodyBytes
  }
}

/** Collects the disk locations of log entries, which `LogReader.read` then reads together. */
export class PlacementBuilder implements Placement {
  readonly indexes: LogIndex[] = []
  readonly sequences: number[] = []
  readonly offsets: number[] = []
  readonly bodyBytes: number[] = []

  add(index: LogIndex, sequence: number, offset: number, bodyBytes: number): void {
    this.indexes.push(index)
    this.sequences.push(sequence)
    this.offsets.push(offset)
    this.bodyBytes.push(bodyBytes)
  }
}
