/** Reads the pages of offloaded segments from the bucket. */
import { takeBuffer } from '../../wire/collections/buffer-pool.ts'
import { pause, within } from '../base/clock.ts'
import { nextTurn } from '../base/time-slice.ts'
import { type OffloadedSegment, PAGE_BYTES } from '../machine/index.ts'
import { pageBytes, type SegmentPage } from '../streams/page.ts'
import type { EndOfRead, PlannedRead, RemotePages, RemoteRead, Urgency } from '../streams/remote-pages.ts'
import type { Download } from './cache.ts'
import type { BucketContext } from './context.ts'
import { Downloader, isSmall } from './downloader.ts'
import { BLOCK_PAGES, blocksOf, ObjectTable } from './object-format.ts'
import { ReadAhead, type ReadAheadOptions } from './read-ahead.ts'
import { ASK_AGAIN_MS, type Reservation } from './reservations.ts'
import { asBucketError, BucketError } from './store.ts'

/**
 * A read times out if no download on this node succeeds for `WAIT_MS`. It waits at most `WAITS_MAX * WAIT_MS` in total.
 */
const WAIT_MS = 3_000
const WAITS_MAX = 10
/** A reader whose download found no room in the cache asks again after this time. */
const NO_ROOM_MS = 100
/** How many decompressed blocks are cached. A search for an offset and the following read use the same block. */
const DECODED_BLOCKS_MAX = 8

export interface ObjectReaderOptions extends BucketContext, Pick<ReadAheadOptions, 'isLocal'> {
  readonly onError: (segment: OffloadedSegment, error: BucketError) => void
}

export class ObjectReader implements RemotePages {
  readonly #options: ObjectReaderOptions
  readonly #downloads: Downloader
  readonly #decoded = new Map<Uint8Array, Uint8Array>()
  readonly #readAhead: ReadAhead
  #noRoom: Promise<void> | undefined

  constructor(options: ObjectReaderOptions) {
    this.#options = options
    this.#downloads = new Downloader(options)
    this.#readAhead = new ReadAhead(options, this.#downloads)
  }

  async read(segment: OffloadedSegment, page: number, count: number): Promise<RemoteRead> {
    const [first, end] = [Math.floor(page / BLOCK_PAGES), Math.ceil((page + count) / BLOCK_PAGES)]
    const table = await this.#table(segment)
    if (table instanceof BucketError) return this.#failed(segment, noPages(count), [table])
    const { reservations } = this.#downloads
    const reservation = reservations.reserveUrgently(this.#downloads.sizesOf(segment, table, first, end))
    const release = reservations.use(reservation)
    try {
      if (!reservation.isGranted) await this.#waitFor(reservation.granted)
      if (reservation.isGranted) return await this.#readReserved(segment, table, page, count)
      return this.#failed(segment, noPages(count), [new BucketError('the downloads of other readers take too long')])
    } finally {
      release()
    }
  }

  async #readReserved(segment: OffloadedSegment, table: ObjectTable, page: number, count: number): Promise<RemoteRead> {
    const [first, end] = [Math.floor(page / BLOCK_PAGES), Math.ceil((page + count) / BLOCK_PAGES)]
    const downloads = this.#downloads.blocks(segment, table, first, end)
    // Prefetch if the read reaches the end of a block. Single-page reads do not count, as binary searches make them.
    if (end - first > 1 || (count > 1 && page + count === Math.min(segment.pages, end * BLOCK_PAGES)))
      this.#readAhead.after(segment, first, end)
    const results = await this.#resultsOf(downloads)
    const { bytes, isIntact } = noPages(count)
    const errors: BucketError[] = []
    for (const [i, stored] of results.entries()) {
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

  prefetch(segment: OffloadedSegment, read: PlannedRead, urgency: Urgency): Promise<void> | undefined {
    const downloads = this.#downloads
    if (urgency === 'now' && isSmall(segment))
      return this.#inTurn(this.#reserve(segment, read), () => this.#withTable(segment, read, 'reserved'))
    const mayBegin = urgency === 'now' || downloads.hasRoomFor(segment, blocksFor(read)) || downloads.has(segment)
    return mayBegin ? this.#withTable(segment, read, urgency) : this.#untilRoom()
  }

  async begin(segment: OffloadedSegment, read: PlannedRead): Promise<EndOfRead | undefined> {
    const table = isSmall(segment) ? undefined : await this.#table(segment)
    if (table instanceof BucketError) return undefined
    const reservation = this.#reserve(segment, read, table)
    const release = this.#downloads.reservations.use(reservation)
    if (!reservation.isGranted) await this.#waitFor(reservation.granted)
    return (nextPage = segment.pages) => {
      const end = table === undefined ? blocksOf(segment) : blocksAround(segment, table, read)[1]
      for (let block = Math.floor(nextPage / BLOCK_PAGES); nextPage < segment.pages && block < end; block++)
        this.#downloads.mark('current', segment, block)
      release()
    }
  }

  /**
   * Reserves cache space for the blocks that `read` needs. The reservation is keyed by object and stream offset, so a
   * read reuses the reservation of its prefetch.
   */
  #reserve(segment: OffloadedSegment, read: PlannedRead, table?: ObjectTable): Reservation {
    const [first, end] = table === undefined ? [] : blocksAround(segment, table, read)
    const sizes = this.#downloads.sizesOf(segment, table, first, end)
    return this.#downloads.reservations.reserve(`${read.offset} ${segment.object.key}`, sizes)
  }

  /**
   * Calls `download` once the reservation of cache space is granted, but waits at most `ASK_AGAIN_MS` for that. Returns
   * undefined if the space is reserved already and nothing has to be downloaded.
   */
  #inTurn(reservation: Reservation, download: () => Promise<void> | undefined): Promise<void> | undefined {
    const ifGranted = () => {
      const pending = reservation.isGranted ? download() : undefined
      return pending && this.#downloads.reservations.keepDuring(reservation, pending)
    }
    if (reservation.isGranted) return ifGranted()
    return within(this.#options.clock, ASK_AGAIN_MS, reservation.granted).then(ifGranted)
  }

  /** Downloads the table of blocks at the start of the segment's object, and then the blocks that `read` needs. */
  #withTable(segment: OffloadedSegment, read: PlannedRead, urgency: Urgency | 'reserved'): Promise<void> | undefined {
    const downloads = this.#downloads
    const blocksIn = (table: Download<ObjectTable>['result']) => {
      if (!(table instanceof ObjectTable)) return undefined
      const [first, end] = blocksAround(segment, table, read)
      const download = () => {
        const pending = pendingOf(downloads.blocks(segment, table, first, end))
        // The read extends past the end of this segment, so start to download the following segments.
        this.#readAhead.download(segment, end, first + blocksFor(read) - end)
        return pending
      }
      if (urgency === 'now') return this.#inTurn(this.#reserve(segment, read, table), download)
      const isCached = Array.from({ length: end - first }).every((_, i) => downloads.has(segment, first + i))
      const mayBegin = urgency === 'reserved' || isCached || downloads.hasRoomFor(segment, end - first)
      return mayBegin ? download() : this.#untilRoom()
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
    this.#downloads.mark('current', segment)
    return table!
  }

  async #resultsOf<Value>(downloads: readonly Download<Value>[]): Promise<(Value | BucketError)[]> {
    const pending = pendingOf(downloads)
    if (pending !== undefined) await this.#waitFor(pending)
    return downloads.map(({ result }) => result ?? new BucketError(`the download takes more than ${WAIT_MS} ms`))
  }

  /** A download may be queued behind many others, so the wait is extended while other downloads succeed. */
  async #waitFor(pending: Promise<void>): Promise<void> {
    let isOver = false
    const over = pending.then(() => {
      isOver = true
    })
    for (
      let [waits, completed] = [0, -1];
      !isOver && waits < WAITS_MAX && completed < this.#downloads.completed;
      waits++
    ) {
      completed = this.#downloads.completed
      await within(this.#options.clock, WAIT_MS, over)
    }
  }

  async #decode(
    segment: OffloadedSegment,
    table: ObjectTable,
    block: number,
    stored: Uint8Array,
  ): Promise<Uint8Array | BucketError> {
    this.#downloads.mark('used', segment, block)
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
}

function noPages(count: number): { readonly bytes: Uint8Array; readonly isIntact: boolean[] } {
  return { bytes: takeBuffer(count * PAGE_BYTES), isIntact: new Array<boolean>(count).fill(false) }
}

/** If the page at which the read starts is unknown, returns the largest possible number. */
function blocksFor({ page = BLOCK_PAGES - 1, pages }: PlannedRead): number {
  return Math.ceil(((page % BLOCK_PAGES) + pages) / BLOCK_PAGES)
}

/** A large record may span blocks, so the range reaches at least one page past the records of the first block. */
function blocksAround(segment: OffloadedSegment, table: ObjectTable, read: PlannedRead): [first: number, end: number] {
  const first =
    read.page === undefined ? table.find(({ offset }) => offset <= read.offset) : Math.floor(read.page / BLOCK_PAGES)
  return [first, Math.min(blocksOf(segment), Math.max(first + blocksFor(read), table.endOfRecords(first) + 2))]
}

function pendingOf(downloads: readonly Download<unknown>[]): Promise<void> | undefined {
  const running = downloads.filter(({ result }) => result === undefined)
  return running.length === 0 ? undefined : Promise.all(running.map(({ done }) => done)).then(() => {})
}
