/**
 * The object of an offloaded segment: a table, and then the segment's unchanged pages in compressed blocks.
 *
 *     table   u32 checksum | u32 format | u32 pages | one row for each block
 *     row     u32 bytes | u32 checksum of these bytes | u8 codec | the header of the block's first page
 *
 * The table's checksum is seeded with the segment's name. Its size follows from the number of pages, which the state
 * has, so one request reads it. It comes first, so that the remaining blocks of a truncated object can still be read.
 */
import { createRequire } from 'node:module'
import type * as Lz4 from 'lz4-napi'
import { viewOf } from '../../wire/frame.ts'
import { crc32 } from '../base/checksum.ts'
import { type OffloadedSegment, PAGE_BYTES, PAGE_HEADER_BYTES, type StreamSegment } from '../machine/index.ts'
import { checkPages, readPage, type SegmentPage } from '../streams/page.ts'
import { BucketError } from './store.ts'

const OBJECT_FORMAT = 1
export const BLOCK_PAGES = 64
export const BLOCK_BYTES = BLOCK_PAGES * PAGE_BYTES
const HEAD_BYTES = 12
const ROW_HEAD_BYTES = 9
const ROW_BYTES = ROW_HEAD_BYTES + PAGE_HEADER_BYTES
const Codec = { none: 0, lz4: 1 } as const

let library: typeof Lz4 | undefined

/** Loads the LZ4 library on first use. It is a native addon, which a node without a bucket does not need. */
function lz4(): typeof Lz4 {
  library ??= createRequire(import.meta.url)('lz4-napi') as typeof Lz4
  return library
}

export function blocksOf({ pages }: StreamSegment): number {
  return Math.ceil(pages / BLOCK_PAGES)
}

export function tableBytesOf(segment: StreamSegment): number {
  return rowAt(blocksOf(segment))
}

export function pagesInBlock({ pages }: StreamSegment, block: number): number {
  return Math.min(BLOCK_PAGES, pages - block * BLOCK_PAGES)
}

function rowAt(block: number): number {
  return HEAD_BYTES + block * ROW_BYTES
}

function tableChecksum({ name }: StreamSegment, table: Uint8Array): number {
  return crc32(table.subarray(4), crc32(Buffer.from(name)))
}

export class ObjectWriter {
  readonly #segment: StreamSegment
  readonly #table: Buffer
  readonly #blocks: Uint8Array[] = []

  constructor(segment: StreamSegment) {
    this.#segment = segment
    this.#table = Buffer.alloc(tableBytesOf(segment))
  }

  /**
   * Compresses `pages` and adds them as the next block. The caller may reuse the buffer afterwards. Compression is
   * synchronous, to keep the thread pool free for the log.
   */
  add(pages: Uint8Array): void {
    const compressed = lz4().compressSync(Buffer.from(pages.buffer, pages.byteOffset, pages.length))
    const isSmaller = compressed.length < pages.length
    // Always copy the block. Even the compressed bytes would keep a larger buffer alive, since the library sizes its
    // output for the worst case.
    const stored = new Uint8Array(isSmaller ? compressed : pages)
    const at = rowAt(this.#blocks.length)
    this.#table.writeUInt32LE(stored.length, at)
    this.#table.writeUInt32LE(crc32(stored), at + 4)
    this.#table[at + 8] = isSmaller ? Codec.lz4 : Codec.none
    this.#table.set(pages.subarray(0, PAGE_HEADER_BYTES), at + ROW_HEAD_BYTES)
    this.#blocks.push(stored)
  }

  finish(): Uint8Array[] {
    const table = this.#table
    table.writeUInt32LE(OBJECT_FORMAT, 4)
    table.writeUInt32LE(this.#segment.pages, 8)
    table.writeUInt32LE(tableChecksum(this.#segment, table), 0)
    return [table, ...this.#blocks]
  }
}

export class ObjectTable {
  readonly #segment: OffloadedSegment
  readonly #bytes: Uint8Array
  readonly #view: DataView
  /** Where each block begins in the object, and where the last one ends. */
  readonly #positions: Uint32Array

  /** `start` is the first bytes of the object. Throws BucketError if the table is damaged or is another segment's. */
  constructor(segment: OffloadedSegment, start: Uint8Array) {
    const [length, blocks] = [tableBytesOf(segment), blocksOf(segment)]
    const bytes = new Uint8Array(start.subarray(0, length))
    const view = viewOf(bytes)
    if (bytes.length < length) throw damaged(segment, 'its table is truncated')
    if (view.getUint32(0, true) !== tableChecksum(segment, bytes) || view.getUint32(8, true) !== segment.pages)
      throw damaged(segment, 'its table is invalid')
    if (view.getUint32(4, true) !== OBJECT_FORMAT)
      throw new BucketError(`the object ${segment.object.key} has the format of a later release`)
    const positions = new Uint32Array(blocks + 1).fill(length)
    for (let block = 0; block < blocks; block++)
      positions[block + 1] = positions[block]! + view.getUint32(rowAt(block), true)
    this.#segment = segment
    this.#bytes = bytes
    this.#view = view
    this.#positions = positions
  }

  /** Returns the byte range in the object of the blocks from `first` up to, but excluding, `end`. */
  range(first: number, end: number): [position: number, length: number] {
    return [this.#positions[first]!, this.#positions[end]! - this.#positions[first]!]
  }

  /** Cuts a block out of a part of the object that begins at `position`. */
  cut(block: number, part: Uint8Array, position: number): Uint8Array {
    return part.subarray(this.#positions[block]! - position, this.#positions[block + 1]! - position)
  }

  /**
   * Returns the last block whose first page passes `fits`, or the first block if none does. The pages that pass must
   * all come before those that fail.
   */
  find(fits: (header: SegmentPage) => boolean): number {
    let [low, high] = [0, blocksOf(this.#segment)]
    while (high - low > 1) {
      const middle = (low + high) >> 1
      if (fits(this.#header(middle))) low = middle
      else high = middle
    }
    return low
  }

  /** Finds the last record that begins in `block`, and returns the block in which that record ends. */
  endOfRecords(block: number): number {
    if (block + 1 === blocksOf(this.#segment)) return block
    const { offset } = this.#header(block + 1)
    return this.find((header) => header.offset <= offset)
  }

  #header(block: number): SegmentPage {
    return readPage(this.#bytes.subarray(rowAt(block) + ROW_HEAD_BYTES, rowAt(block + 1)))
  }

  /** Throws BucketError unless the block has the bytes that were uploaded. */
  check(block: number, stored: Uint8Array): void {
    const at = rowAt(block)
    if (stored.length < this.#view.getUint32(at, true))
      throw damaged(this.#segment, `it is truncated in or before block ${block}`)
    if (crc32(stored) !== this.#view.getUint32(at + 4, true)) throw damaged(this.#segment, `block ${block} is invalid`)
  }

  /** Returns the verified pages of a block. Throws BucketError if the block is damaged. */
  decode(block: number, stored: Uint8Array): Uint8Array {
    this.check(block, stored)
    const [segment, count] = [this.#segment, pagesInBlock(this.#segment, block)]
    const pages = this.#bytes[rowAt(block) + 8] === Codec.none ? stored : decompressed(stored, count * PAGE_BYTES)
    if (pages && !checkPages(segment.name, block * BLOCK_PAGES, count, pages).includes(false)) return pages
    throw damaged(segment, `block ${block} is invalid`)
  }
}

/** The size in the block's header is checked first, because the library would allocate any size that it finds there. */
function decompressed(stored: Uint8Array, length: number): Uint8Array | undefined {
  const { uncompressSync } = lz4()
  try {
    return viewOf(stored).getUint32(0, true) === length ? uncompressSync(stored) : undefined
  } catch {
    return undefined
  }
}

function damaged({ object }: OffloadedSegment, what: string): BucketError {
  return new BucketError(`the object ${object.key} is damaged: ${what}`, true)
}
