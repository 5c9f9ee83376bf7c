/** Reads the pages of offloaded segments from the bucket, and downloads the following ones ahead of their readers. */
import { takeBuffer } from '../../wire/collections/buffer-pool.ts'
import { pause, within } from '../base/clock.ts'
import { nextTurn } from '../base/time-slice.ts'
import { isOffloaded, type OffloadedSegment, PAGE_BYTES, type StreamSegment } from '../machine/index.ts'
import { PAYLOAD_BYTES, pageBytes, type SegmentPage } from '../streams/page.ts'
import type { RemotePages, RemoteRead, Urgency } from '../streams/remote-pages.ts'
import { type Download, READ_AHEAD_BYTES } from './cache.ts'
import type { BucketContext } from './context.ts'
import { Downloader, REQUEST_BLOCKS } from './downloader.ts'
import { BLOCK_BYTES, BLOCK_PAGES, blocksOf, ObjectTable } from './object-format.ts'
import { asBucketError, BucketError } from './store.ts'

/** How long a read waits for a table, and how long for its blocks. */
const WAIT_MS = 3_000
/** A reader whose download found no room in the cache asks again after this time. */
const NO_ROOM_MS = 100
const AHEAD_BLOCKS_MAX = 32
const AHEAD_SEGMENTS_MAX = 8
/** The partitions that were read within this time share the memory for read-ahead. */
const ACTIVE_MS = 10_000
/** A search and the read after it use the same block, so the last few stay decompressed. */
const DECODED_BLOCKS_MAX = 8

export interface ObjectReaderOptions extends BucketContext {
  readonly isLocal: (segment: StreamSegment) => boolean
  readonly onError: (segment: OffloadedSegment, error: BucketError) => void
}

export class ObjectReader implements RemotePages {
  readonly #options: ObjectReaderOptions
  readonly #downloads: Downloader
  readonly #decoded = new Map<Uint8Array, Uint8Array>()
  /** For each active partition, the least recently read first: the number of blocks that were read in sequence. */
  readonly #active = new Map<string, { readonly atMs: number; readonly blocks: number }>()
  #noRoom: Promise<void> | undefined

  constructor(options: ObjectReaderOptions) {
    this.#options = options
    this.#downloads = new Downloader(options)
  }

  async read(segment: OffloadedSegment, page: number, count: number): Promise<RemoteRead> {
    const [bytes, isIntact] = [takeBuffer(count * PAGE_BYTES), new Array<boolean>(count).fill(false)]
    const [first, end] = [Math.floor(page / BLOCK_PAGES), Math.ceil((page + count) / BLOCK_PAGES)]
    const table = await this.#table(segment)
    if (table instanceof BucketError) return this.#failed(segment, { bytes, isIntact }, [table])
    const downloads = this.#downloads.blocks(segment, table, first, end)
    // A read that reaches the end of a block is probably part of a replay, unless it is a step of a search.
    if (end - first > 1 || (count > 1 && page + count === Math.min(segment.pages, end * BLOCK_PAGES)))
      this.#readAhead(segment, end, this.#depthAfter(segment, end - first))
    const errors: BucketError[] = []
    for (const [i, stored] of (await this.#resultsOf(downloads)).entries()) {
      const start = (first + i) * BLOCK_PAGES
      const [from, to] = [Math.max(page, start), Math.min(page + count, start + BLOCK_PAGES)]
      const pages = stored instanceof BucketError ? stored : await this.#decode(segment, table, first + i, stored)
      if (pages instanceof BucketError) {
        errors.push(pages)
        continue
      }
      bytes.set(pageBytes(pages, from - start, to - from), (from - page) * PAGE_BYTES)
      isIntact.fill(true, from - page, to - page)
    }
    return errors.length > 0 ? this.#failed(segment, { bytes, isIntact }, errors) : { bytes, isIntact, isDamage: false }
  }

  async narrow(segment: OffloadedSegment, fits: (page: SegmentPage) => boolean): Promise<[number, number] | undefined> {
    const table = await this.#table(segment)
    if (table instanceof BucketError) return undefined
    const first = table.find(fits) * BLOCK_PAGES
    return [first, Math.min(segment.pages, first + BLOCK_PAGES)]
  }

  prefetch(segment: OffloadedSegment, offset: number, bytes: number, urgency: Urgency): Promise<void> | undefined {
    const downloads = this.#downloads
    const count = 1 + Math.ceil(bytes / PAYLOAD_BYTES / BLOCK_PAGES)
    const mayBegin = urgency === 'now' || downloads.hasRoomFor(segment, count)
    if (!mayBegin && !downloads.has(segment)) return this.#untilRoom()
    const blocksIn = (table: Download<ObjectTable>['result']) => {
      if (!(table instanceof ObjectTable)) return undefined
      const first = table.find((page) => page.offset <= offset)
      // A record is read whole, however large it is, and a read may take one page more than it needs.
      const end = Math.min(blocksOf(segment), Math.max(first + count, table.endOfRecords(first) + 2))
      const isCached = Array.from({ length: end - first }).every((_, i) => downloads.has(segment, first + i))
      if (!isCached && urgency === 'ifRoom' && !downloads.hasRoomFor(segment, end - first)) return this.#untilRoom()
      const pending = pendingOf(downloads.blocks(segment, table, first, end))
      // The segment ends within the read, so the reader needs the following ones next.
      if (end < first + count) this.#readAhead(segment, end, first + count - end)
      return pending
    }
    const table = downloads.table(segment)
    return table.result === undefined ? table.done.then(() => blocksIn(table.result)) : blocksIn(table.result)
  }

  #untilRoom(): Promise<void> {
    this.#noRoom ??= pause(this.#options.clock, NO_ROOM_MS, this.#options.signal).then(() => {
      this.#noRoom = undefined
    })
    return this.#noRoom
  }

  #failed(
    segment: OffloadedSegment,
    read: Pick<RemoteRead, 'bytes' | 'isIntact'>,
    errors: readonly BucketError[],
  ): RemoteRead {
    for (const error of errors) this.#options.onError(segment, error)
    return { ...read, problem: errors[0]!.message, isDamage: errors.every(({ isDamage }) => isDamage) }
  }

  async #table(segment: OffloadedSegment): Promise<ObjectTable | BucketError> {
    const [table] = await this.#resultsOf([this.#downloads.table(segment)])
    this.#downloads.markUsed(segment)
    return table!
  }

  async #resultsOf<Value>(downloads: readonly Download<Value>[]): Promise<(Value | BucketError)[]> {
    const pending = pendingOf(downloads)
    if (pending !== undefined) await within(this.#options.clock, WAIT_MS, pending)
    return downloads.map(({ result }) => result ?? new BucketError(`the download takes more than ${WAIT_MS} ms`))
  }

  async #decode(
    segment: OffloadedSegment,
    table: ObjectTable,
    block: number,
    stored: Uint8Array,
  ): Promise<Uint8Array | BucketError> {
    this.#downloads.markUsed(segment, block)
    const known = this.#decoded.get(stored)
    if (known !== undefined) return known
    // Without this pause, a long read of cached blocks would never yield to the event loop.
    await nextTurn(this.#options.clock)
    try {
      const pages = table.decode(block, stored)
      this.#decoded.set(stored, pages)
      if (this.#decoded.size > DECODED_BLOCKS_MAX) this.#decoded.delete(this.#decoded.keys().next().value!)
      return pages
    } catch (thrown) {
      const error = asBucketError(thrown)
      this.#downloads.reject(segment, block, error)
      return error
    }
  }

  /** Counts a read, and returns how many blocks to read ahead: as many as were read, within the partition's share. */
  #depthAfter({ name }: StreamSegment, read: number): number {
    const [partition, atMs] = [name.split('-', 2).join(), this.#options.clock.now()]
    for (const [each, last] of this.#active) {
      if (atMs - last.atMs < ACTIVE_MS) break
      this.#active.delete(each)
    }
    const blocks = read + (this.#active.get(partition)?.blocks ?? 0)
    this.#active.delete(partition)
    this.#active.set(partition, { atMs, blocks })
    return Math.min(blocks, AHEAD_BLOCKS_MAX, Math.ceil(READ_AHEAD_BYTES / BLOCK_BYTES / this.#active.size))
  }

  /** Begins the downloads of `depth` blocks from `first` on, which may be in the partition's following segments. */
  #readAhead(segment: OffloadedSegment, first: number, depth: number, segments = AHEAD_SEGMENTS_MAX): void {
    const { machine, isLocal } = this.#options
    const downloads = this.#downloads
    if (!downloads.hasRoomFor(segment, depth)) return
    const { result: table } = downloads.table(segment)
    // A long read-ahead advances by whole requests.
    const step = depth >= 2 * REQUEST_BLOCKS ? REQUEST_BLOCKS : 1
    const end = Math.min(blocksOf(segment), first + depth - ((first + depth) % step))
    if (table instanceof ObjectTable) downloads.blocks(segment, table, first, end)
    const left = first + depth - blocksOf(segment)
    const next = left > 0 && segments > 0 ? machine.bucket.segmentAt(segment.name, segment.next) : undefined
    if (isOffloaded(next) && !isLocal(next)) this.#readAhead(next, 0, left, segments - 1)
  }
}

function pendingOf(downloads: readonly Download<unknown>[]): Promise<void> | undefined {
  const running = downloads.filter(({ result }) => result === undefined)
  return running.length === 0 ? undefined : Promise.all(running.map(({ done }) => done)).then(() => {})
}
