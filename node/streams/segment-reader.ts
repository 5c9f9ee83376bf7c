/** Finds messages in a segment by offset or time, with a binary search of its pages. */

import { releaseBuffer } from '../../wire/collections/buffer-pool.ts'
import { joinParts } from '../../wire/collections/byte-parts.ts'
import { MeshError } from '../../wire/errors.ts'
import type { StreamSegment, TimeField } from '../machine/index.ts'
import { joinPayloads, PAYLOAD_BYTES, pageBytes, readPage, type SegmentPage } from './page.ts'
import type { PageStore } from './page-store.ts'
import { gapBetween, RecordReader, type StoredRange } from './record.ts'
import type { PlannedRead, Urgency } from './remote-pages.ts'

/**
 * The capacity of the cache of read positions. It remembers the page at which each stream reader will continue, which
 * saves a binary search.
 */
const POSITIONS_MAX = 1_024
/** When a binary search of a segment hits a damaged page, it reads this many pages at a time to find an intact one. */
const PROBE_PAGES_MAX = 64
/**
 * A search for an offset estimates its first pages from the offsets around them. With records of similar sizes, it then
 * reads two or three pages and not a dozen.
 */
const ESTIMATES_MAX = 5
const NO_BYTES: Uint8Array = new Uint8Array(0)

/** The factor by which a read exceeds the expected size of its records, since their sizes vary. */
const SIZE_ALLOWANCE = 1 + 1 / 16
/**
 * The size of a read is rounded to whole records only if the read has at most this many records. In a larger read, an
 * incomplete last record wastes little.
 */
const SMALL_RECORDS_MIN = 16

/**
 * The result of reading a segment: either consecutive ranges of messages, or `lostUntil`, the first offset after lost
 * messages. The messages may be views of `buffer`, so pass `buffer` to `releaseBuffer` only after their last use.
 */
export type SegmentRead =
  { readonly ranges: readonly StoredRange[]; readonly buffer: Uint8Array } | { readonly lostUntil: number }

/** Where a read continues: the page in which its first record begins, and the probable size of its records. */
interface Position {
  readonly page: number
  readonly recordBytes: number
}

/** The result of a binary search of a segment: the last intact page that matches, and the next intact page's offset. */
interface Found {
  readonly page: number | undefined
  readonly offset: number
  readonly nextOffset: number
  /** False if the search skipped damaged pages right after `page` that another member may still supply. */
  readonly isFinal: boolean
}

/** The first intact page of a range, if any. `isFinal` is true if the damaged pages before that page are lost. */
interface Probe {
  readonly probe: (SegmentPage & { readonly number: number }) | undefined
  readonly isFinal: boolean
}

type Pages = Pick<PageStore, 'read'> & Partial<Pick<PageStore, 'prefetch' | 'begin' | 'narrow'>>

/**
 * Reads messages from stream segments. A call rejects with Overloaded if its result depends on a missing page that
 * another member or the bucket may still have.
 */
export class SegmentReader {
  readonly #pages: Pages
  readonly #reach: (segment: StreamSegment) => Promise<void>
  /** Caches the place in a segment file at which a read starts, by file name and message offset. Oldest first. */
  readonly #positions = new Map<string, Position>()

  /** `reach` resolves when the sealer has written all pages of the given segment, or has queued them for repair. */
  constructor(pages: Pages, reach: (segment: StreamSegment) => Promise<void>) {
    this.#pages = pages
    this.#reach = reach
  }

  /**
   * Begins to download what a read at this offset needs from the bucket. Returns undefined if the read would not wait,
   * and otherwise a promise that resolves when the caller should ask again. A caller that serves several readers in turn
   * must ask first, so that a slow bucket delays only the readers of evicted segments.
   */
  prefetch(
    segment: StreamSegment,
    offset: number,
    bytesMax: number,
    urgency: Urgency = 'now',
  ): Promise<void> | undefined {
    return this.#pages.prefetch?.(segment, plannedRead(offset, bytesMax, this.#positionAt(segment, offset)), urgency)
  }

  /**
   * Reads ranges, beginning with the range that contains `offset`, until they have `bytesMax` bytes or `countMax`
   * messages. The offsets that compaction has left without a record are returned as markers.
   */
  async read(segment: StreamSegment, offset: number, bytesMax: number, countMax: number): Promise<SegmentRead> {
    await this.#reach(segment)
    const position = this.#positionAt(segment, offset)
    const turn = this.#pages.begin?.(segment, plannedRead(offset, bytesMax, position))
    const end = turn && (await turn)
    this.#positions.delete(positionKey(segment, offset))
    let last: StoredRange | undefined
    try {
      const read = await this.#read(segment, position, offset, bytesMax, countMax)
      if ('ranges' in read) last = read.ranges.at(-1)
      return read
    } finally {
      const next = last === undefined ? segment.next : last.offset + last.count
      end?.(next < segment.next ? this.#positionAt(segment, next)?.page : undefined)
    }
  }

  #positionAt(segment: StreamSegment, offset: number): Position | undefined {
    return this.#positions.get(positionKey(segment, offset))
  }

  async #read(
    segment: StreamSegment,
    position: Position | undefined,
    offset: number,
    bytesMax: number,
    countMax: number,
  ): Promise<SegmentRead> {
    const known = position && (await this.#readFrom(segment, position, offset, bytesMax, countMax))
    if (known !== undefined) return known
    const { page, nextOffset, isFinal } = await this.#search(segment, (each) => each.offset <= offset, offset)
    const read =
      page === undefined
        ? undefined
        : await this.#readFrom(segment, { page, recordBytes: 1 }, offset, bytesMax, countMax)
    if (read === undefined && !isFinal) throw unavailable(segment)
    return read ?? { lostUntil: nextOffset }
  }

  /**
   * Returns the offset of the first range whose time is at or after `atMs`. The search stops at lost messages, so that
   * a reader who starts at the result learns of the loss.
   */
  async offsetAtTime(segment: StreamSegment, atMs: number, field: TimeField = 'wallMs'): Promise<number> {
    await this.#reach(segment)
    let { offset } = await this.#search(segment, (each) => each[field] < atMs)
    while (offset < segment.next) {
      const read = await this.read(segment, offset, PAYLOAD_BYTES, Number.POSITIVE_INFINITY)
      if (!('ranges' in read)) break
      for (const range of read.ranges) {
        if (range[field] >= atMs) return offset
        offset = range.offset + range.count
      }
    }
    return offset
  }

  /** Given the offset of a lost message, returns the offset at which that range of lost messages begins. */
  async startOfLoss(segment: StreamSegment, lost: number): Promise<number> {
    await this.#reach(segment)
    let { offset } = await this.#search(segment, (each) => each.offset <= lost)
    while (offset < lost) {
      const read = await this.read(segment, offset, PAYLOAD_BYTES, Number.POSITIVE_INFINITY)
      const next = 'ranges' in read ? read.ranges.at(-1)!.offset + read.ranges.at(-1)!.count : read.lostUntil
      if (next > lost) return 'ranges' in read ? lost : offset
      offset = next
    }
    return lost
  }

  /**
   * Reads ranges of messages from the given position in the file. Returns undefined if the range that contains `offset`
   * is partly in a lost page.
   */
  async #readFrom(
    segment: StreamSegment,
    { page: first, recordBytes }: Position,
    offset: number,
    bytesMax: number,
    countMax: number,
  ): Promise<SegmentRead | undefined> {
    const pages: SegmentPage[] = []
    let payloads = NO_BYTES
    for (let missingBytes = wholeRecords(bytesMax, recordBytes); first + pages.length < segment.pages;) {
      const page = first + pages.length
      const count = Math.min(pagesFor(missingBytes), segment.pages - page)
      const { bytes, isIntact, isFinal, problem } = await this.#pages.read(segment, page, count)
      for (let i = 0; isIntact[i] === true; i++) pages.push(readPage(pageBytes(bytes, i)))
      const added = joinPayloads(bytes, pages.slice(page - first))
      payloads = payloads.length === 0 ? added : joinAndRelease(payloads, added)
      const records = recordsIn(pages, payloads)
      while (records.missingBytes === 0 && records.next <= offset) records.skip()
      if (records.missingBytes === 0)
        return this.#collectRanges(segment, records, offset, bytesMax, countMax, { first, pages, buffer: payloads })
      if (!isFinal) throw unavailable(segment, problem)
      if (isIntact.includes(false)) break
      missingBytes = records.missingBytes
    }
    return undefined
  }

  #collectRanges(
    segment: StreamSegment,
    records: RecordReader,
    from: number,
    bytesMax: number,
    countMax: number,
    { first, pages, buffer }: { readonly first: number; readonly pages: SegmentPage[]; readonly buffer: Uint8Array },
  ): SegmentRead {
    const ranges: StoredRange[] = []
    let [next, bytes] = [from, 0]
    for (let count = 0; records.missingBytes === 0 && bytes < bytesMax && count < countMax; records.skip()) {
      const range = records.read()
      if (range.messages === undefined && ranges.length === 0) return { lostUntil: records.next }
      if (range.messages === undefined) break
      if (range.offset > next) ranges.push(gapBetween(next, range.offset, range))
      if (range.count > 0) ranges.push(range)
      bytes += records.length
      count += range.count
      next = records.next
    }
    const page = first + pages.findLastIndex(({ offset }) => offset <= next)
    this.#positions.set(positionKey(segment, next), { page, recordBytes: bytes / ranges.length })
    if (this.#positions.size > POSITIONS_MAX) this.#positions.delete(this.#positions.keys().next().value!)
    return { ranges, buffer }
  }

  /**
   * Finds the last page for which `fits` is true, by a binary search that skips damaged pages. `fits` must be true up
   * to some page, and false for all later pages. A search for an offset also passes that as `sought`.
   */
  async #search(segment: StreamSegment, fits: (page: SegmentPage) => boolean, sought?: number): Promise<Found> {
    let found: Found = { page: undefined, offset: segment.first, nextOffset: segment.next, isFinal: true }
    const narrowing = this.#pages.narrow?.(segment, fits)
    const narrowed = narrowing && (await narrowing)
    let estimates = sought === undefined || narrowed !== undefined ? 0 : ESTIMATES_MAX
    for (let [low, high] = narrowed ?? [0, segment.pages]; low < high;) {
      const middle = estimates-- > 0 ? estimatedPage(sought!, found, low, high) : (low + high) >> 1
      const { probe, isFinal } = await this.#firstIntact(segment, middle, high)
      // A search is narrowed only if the segment has no lost pages, so an operator must have accepted a loss since
      // then. The lost pages may extend beyond the narrowed range, and the search could not find where they end. So
      // fail the read.
      if (probe === undefined && narrowed !== undefined) throw unavailable(segment)
      if (probe !== undefined && fits(probe)) {
        found = { ...found, page: probe.number, offset: probe.offset }
        low = probe.number + 1
      } else {
        if (probe === undefined) found = { ...found, isFinal: isFinal && found.isFinal }
        else found = { ...found, nextOffset: probe.offset, isFinal }
        high = middle
      }
    }
    return found
  }

  async #firstIntact(segment: StreamSegment, from: number, end: number): Promise<Probe> {
    let isFinal = true
    for (let page = from, most = 1; page < end; page += most, most = PROBE_PAGES_MAX) {
      const read = await this.#pages.read(segment, page, Math.min(most, end - page))
      const i = read.isIntact.indexOf(true)
      if (i < 0 && read.problem !== undefined) throw unavailable(segment, read.problem)
      isFinal &&= read.isFinal || i === 0
      if (i >= 0) return { probe: { ...readPage(pageBytes(read.bytes, i)), number: page + i }, isFinal }
    }
    return { probe: undefined, isFinal }
  }
}

/**
 * Returns the size for a read of up to `bytesMax` bytes, adjusted to the expected size of the records. The aim is to
 * end at a record boundary, because an incomplete record is dropped and must be read again.
 */
function wholeRecords(bytesMax: number, recordBytes: number): number {
  const count = Math.max(1, Math.floor(bytesMax / recordBytes))
  return count > SMALL_RECORDS_MIN ? bytesMax : SIZE_ALLOWANCE * count * recordBytes
}

/** The page from `low` to `high` (exclusive) that would have the offset if all records had the same size. */
function estimatedPage(sought: number, { page = 0, offset, nextOffset }: Found, low: number, high: number): number {
  const share = (sought - offset) / Math.max(1, nextOffset - offset)
  return Math.max(low, Math.min(high - 1, page + Math.floor(share * (high - page))))
}

function pagesFor(bytes: number): number {
  return Math.ceil(bytes / PAYLOAD_BYTES) + 1
}

function plannedRead(offset: number, bytesMax: number, position: Position | undefined): PlannedRead {
  return { offset, page: position?.page, pages: pagesFor(wholeRecords(bytesMax, position?.recordBytes ?? 1)) }
}

function joinAndRelease(...parts: Uint8Array[]): Uint8Array {
  const joined = joinParts(parts)
  for (const part of parts) releaseBuffer(part)
  return joined
}

function positionKey({ name }: StreamSegment, offset: number): string {
  return `${name} ${offset}`
}

/** Returns a reader for the records that begin in these consecutive pages, given their joined payloads. */
function recordsIn(pages: readonly SegmentPage[], payloads: Uint8Array): RecordReader {
  let at = 0
  for (const { start, payload } of pages) {
    if (start !== undefined) return new RecordReader(payloads.subarray(at + start))
    at += payload.length
  }
  return new RecordReader(NO_BYTES)
}

function unavailable({ name }: StreamSegment, problem?: string): MeshError {
  if (problem !== undefined)
    return new MeshError('Overloaded', `the segment ${name} cannot be read from the bucket: ${problem}`)
  return new MeshError(
    'Overloaded',
    `a page of the segment ${name} is damaged or missing, and no member has sent it yet`,
  )
}
