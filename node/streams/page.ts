/**
 * The pages of a segment file. Their payloads, one after the other, are the records of the segment (record.ts).
 *
 *     0 u32 checksum   4 u16 bytes of the payload   6 u16 start   8 f64 offset   16 f64 wallMs
 *     24 f64 timestampMs   32 payload
 *
 * `start` is where the first record begins in the payload, or NO_START. `offset` and the times are the end offset and
 * the times of the last record that began in an earlier page. So a search needs no index, and a reader can resume
 * after a lost page. The checksum is seeded with the file's name and the page's number.
 *
 * Each seal begins a new page, so a page is written once and never changes.
 */

import { takeBuffer } from '../../wire/collections/buffer-pool.ts'
import { viewOf } from '../../wire/frame.ts'
import { crc32 } from '../base/checksum.ts'
import { PAGE_BYTES, PAGE_HEADER_BYTES, type StreamSegment } from '../machine/index.ts'

export const PAYLOAD_BYTES = PAGE_BYTES - PAGE_HEADER_BYTES
const NO_START = 0xffff

export interface PageRange {
  readonly name: string
  readonly page: number
  readonly count: number
  /** The content of the pages. Undefined if this node does not have it. */
  readonly bytes: Uint8Array | undefined
}

export interface SegmentPage {
  readonly start: number | undefined
  readonly offset: number
  readonly wallMs: number
  readonly timestampMs: number
  readonly payload: Uint8Array
}

export function pageBytes(bytes: Uint8Array, i: number, count = 1): Uint8Array {
  return bytes.subarray(i * PAGE_BYTES, (i + count) * PAGE_BYTES)
}

/** Parses a page, which must have passed `checkPages`. */
export function readPage(bytes: Uint8Array): SegmentPage {
  const view = viewOf(bytes)
  const start = view.getUint16(6, true)
  return {
    start: start === NO_START ? undefined : start,
    offset: view.getFloat64(8, true),
    wallMs: view.getFloat64(16, true),
    timestampMs: view.getFloat64(24, true),
    payload: bytes.subarray(PAGE_HEADER_BYTES, PAGE_HEADER_BYTES + view.getUint16(4, true)),
  }
}

/**
 * Moves the payloads of these pages together at the start of `bytes`, which holds the pages, and returns them as one
 * view. That overwrites the pages, and saves a second buffer of their size.
 */
export function joinPayloads(bytes: Uint8Array, pages: readonly SegmentPage[]): Uint8Array {
  let end = 0
  for (const { payload } of pages) {
    const from = payload.byteOffset - bytes.byteOffset
    bytes.copyWithin(end, from, from + payload.length)
    end += payload.length
  }
  return bytes.subarray(0, end)
}

/** Verifies the checksums of `count` pages in `bytes`, the first of which has the number `page` in its file. */
export function checkPages(name: string, page: number, count: number, bytes: Uint8Array): boolean[] {
  const [seed, view] = [seedOf(name), viewOf(bytes)]
  return Array.from({ length: count }, (_, i) => {
    const at = i * PAGE_BYTES
    // No valid page has an empty payload, so a page of zeros is never accepted.
    if (at + PAGE_BYTES > bytes.length || view.getUint16(at + 4, true) === 0) return false
    return view.getUint32(at, true) === checksumOf(pageBytes(bytes, i), seed, page + i)
  })
}

/**
 * Splits pages into ranges of consecutive pages that this node either has or lacks, according to `isHeld`. A range of
 * missing pages has no `bytes`.
 */
export function rangesOf(name: string, page: number, bytes: Uint8Array, isHeld: readonly boolean[]): PageRange[] {
  const ranges: PageRange[] = []
  for (let from = 0, to = 0; from < isHeld.length; from = to) {
    while (to < isHeld.length && isHeld[to] === isHeld[from]) to++
    const count = to - from
    ranges.push({ name, page: page + from, count, bytes: isHeld[from] ? pageBytes(bytes, from, count) : undefined })
  }
  return ranges
}

function seedOf(name: string): number {
  return crc32(Buffer.from(name))
}

function checksumOf(bytes: Uint8Array, seed: number, page: number): number {
  return crc32(bytes.subarray(4), (seed + page) >>> 0)
}

/** Distributes the records of one seal over pages. */
export class PageWriter {
  readonly #name: string
  readonly #seed: number
  readonly #bufferPages: number
  /** The page number in the segment file of the first page that is still buffered. */
  #first: number
  /** The number of pages that the file has after the seal. */
  readonly #end: number
  #buffer: Uint8Array = new Uint8Array(0)
  #view = viewOf(this.#buffer)
  /**
   * For each buffered page, whether its whole content is known. False if the page holds messages that the log has lost.
   */
  #isWhole: boolean[] = []
  #used = PAYLOAD_BYTES
  #offset: number
  #wallMs: number
  #timestampMs: number
  #done: PageRange[] = []

  constructor(before: StreamSegment, endPages: number, bufferPages: number) {
    this.#name = before.name
    this.#seed = seedOf(before.name)
    this.#first = before.pages
    this.#end = endPages
    this.#bufferPages = bufferPages
    this.#offset = before.next
    this.#wallMs = before.lastWallMs
    this.#timestampMs = before.timestampMs
  }

  /** Begins a record. `next` is the offset after the record's last message. */
  begin(next: number, wallMs: number, timestampMs = wallMs): void {
    if (this.#used === PAYLOAD_BYTES) this.#nextPage()
    if (this.#view.getUint16(this.#pageAt + 6, true) === NO_START) {
      this.#view.setUint16(this.#pageAt + 6, this.#used, true)
    }
    this.#offset = next
    this.#wallMs = wallMs
    this.#timestampMs = timestampMs
  }

  /**
   * Appends `length` bytes to the current record. If `bytes` is undefined, the content is unknown, and the affected
   * pages are later returned without bytes.
   */
  put(length: number, bytes?: Uint8Array): void {
    for (let at = 0; at < length;) {
      if (this.#used === PAYLOAD_BYTES) this.#nextPage()
      const part = Math.min(length - at, PAYLOAD_BYTES - this.#used)
      const to = this.#pageAt + PAGE_HEADER_BYTES + this.#used
      if (bytes === undefined) this.#isWhole[this.#isWhole.length - 1] = false
      else this.#buffer.set(part === bytes.length ? bytes : bytes.subarray(at, at + part), to)
      this.#used += part
      at += part
    }
  }

  /** Call it after the last record. */
  finish(): void {
    this.#closePage()
    this.#flush()
  }

  /** Returns the pages that were completed since the last call. The caller may pass their bytes to `releaseBuffer`. */
  drain(): readonly PageRange[] {
    return this.#done.length === 0 ? this.#done : this.#done.splice(0)
  }

  get #pageAt(): number {
    return (this.#isWhole.length - 1) * PAGE_BYTES
  }

  #nextPage(): void {
    if (this.#isWhole.length > 0) this.#closePage()
    if (this.#isWhole.length * PAGE_BYTES === this.#buffer.length) {
      this.#flush()
      this.#buffer = takeBuffer(PAGE_BYTES * Math.min(this.#bufferPages, this.#end - this.#first))
      this.#view = viewOf(this.#buffer)
    }
    this.#isWhole.push(true)
    this.#used = 0
    this.#view.setUint16(this.#pageAt + 6, NO_START, true)
    this.#view.setFloat64(this.#pageAt + 8, this.#offset, true)
    this.#view.setFloat64(this.#pageAt + 16, this.#wallMs, true)
    this.#view.setFloat64(this.#pageAt + 24, this.#timestampMs, true)
  }

  #closePage(): void {
    const i = this.#isWhole.length - 1
    this.#view.setUint16(this.#pageAt + 4, this.#used, true)
    this.#buffer.fill(0, this.#pageAt + PAGE_HEADER_BYTES + this.#used, this.#pageAt + PAGE_BYTES)
    this.#view.setUint32(this.#pageAt, checksumOf(pageBytes(this.#buffer, i), this.#seed, this.#first + i), true)
  }

  #flush(): void {
    // If some pages are missing, the other pages are written as separate ranges that share one buffer. Use a copy that
    // does not belong to the buffer pool, so that releasing one range cannot corrupt the others.
    const bytes = this.#isWhole.includes(false) ? this.#buffer.slice() : this.#buffer
    this.#done.push(...rangesOf(this.#name, this.#first, bytes, this.#isWhole))
    this.#first += this.#isWhole.length
    this.#isWhole = []
  }
}
