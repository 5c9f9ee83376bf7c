/** Downloads the tables and blocks of objects into the cache. Blocks stay compressed there. */
import type { OffloadedSegment } from '../machine/index.ts'
import { Semaphore } from '../storage/log/semaphore.ts'
import { type Download, DownloadCache, type Priority, type Sizes } from './cache.ts'
import type { BucketContext } from './context.ts'
import { BLOCK_BYTES, blocksOf, ObjectTable, tableBytesOf } from './object-format.ts'
import { Reservations } from './reservations.ts'
import { BucketError } from './store.ts'

const REQUESTS_MAX = 16
/** Read-ahead stops when this many downloads are running or waiting. At `QUEUED_MAX` downloads, further reads fail. */
const QUEUED_AHEAD_MAX = 128
const QUEUED_MAX = 1_024
export const REQUEST_BLOCKS = 8

export class Downloader {
  readonly reservations: Reservations
  readonly #context: BucketContext
  readonly #cache: DownloadCache
  readonly #requests = new Semaphore(REQUESTS_MAX)
  #queued = 0
  #completed = 0

  constructor(context: BucketContext) {
    this.#context = context
    this.#cache = new DownloadCache(context.clock)
    this.reservations = new Reservations(context, this.#cache)
  }

  /** The number of requests that have succeeded. */
  get completed(): number {
    return this.#completed
  }

  /** Whether the cache and the download queue have room to read ahead this many blocks of the segment. */
  hasRoomFor(segment: OffloadedSegment, blocks: number): boolean {
    const bytes = segment.object.bytes * Math.min(1, blocks / blocksOf(segment))
    return !this.reservations.hasWaiting && this.#queued < QUEUED_AHEAD_MAX && this.#cache.hasRoomFor(bytes)
  }

  /**
   * Whether the block is cached or being downloaded. Without `block`, this checks the object's table of blocks instead.
   */
  has(segment: OffloadedSegment, block?: number): boolean {
    return this.#cache.get(keyOf(segment, block)) !== undefined
  }

  mark(priority: Priority, segment: OffloadedSegment, block?: number): void {
    this.#cache.mark(keyOf(segment, block), priority)
  }

  /**
   * Returns the cache space that a read of these blocks needs, in bytes by cache key. Without the object's `table`, the
   * block sizes are estimates.
   */
  sizesOf(segment: OffloadedSegment, table?: ObjectTable, first = 0, end = blocksOf(segment)): Sizes {
    const sizes = new Map([[keyOf(segment), tableBytesOf(segment)]])
    for (let block = first; block < end; block++)
      sizes.set(keyOf(segment, block), table?.range(block, block + 1)[1] ?? averageBlockBytes(segment))
    return sizes
  }

  table(segment: OffloadedSegment): Download<ObjectTable> {
    const known = this.#cache.get<ObjectTable>(keyOf(segment))
    if (known !== undefined) return known
    const part = this.#get(segment, 0, isSmall(segment) ? segment.object.bytes : tableBytesOf(segment))
    const table = part.then((start) => new ObjectTable(segment, start))
    for (let block = 0; isSmall(segment) && block < blocksOf(segment); block++) {
      const stored = table.then(async (each) => new Uint8Array(each.cut(block, await part, 0)))
      this.#add(keyOf(segment, block), averageBlockBytes(segment), stored)
    }
    return this.#add(keyOf(segment), tableBytesOf(segment), table)
  }

  /** Returns the downloads of the blocks from `first` up to `end`. Adjacent blocks that are not cached share a request. */
  blocks(segment: OffloadedSegment, table: ObjectTable, first: number, end: number): Download<Uint8Array>[] {
    const downloads: Download<Uint8Array>[] = []
    for (let from = first; from < end; from = first + downloads.length) {
      const known = this.#cache.get<Uint8Array>(keyOf(segment, from))
      if (known !== undefined) {
        downloads.push(known)
        continue
      }
      let to = from + 1
      while (to < Math.min(end, from + REQUEST_BLOCKS) && !this.has(segment, to)) to++
      const [position, length] = table.range(from, to)
      const part = this.#get(segment, position, length)
      for (let block = from; block < to; block++) {
        // Copy the block, since a view would keep the whole response in memory.
        const stored = part.then((bytes) => new Uint8Array(table.cut(block, bytes, position)))
        downloads.push(this.#add(keyOf(segment, block), table.range(block, block + 1)[1], stored))
      }
    }
    return downloads
  }

  /** Replaces a damaged block in the cache by its error, so that the block is downloaded again soon. */
  reject(segment: OffloadedSegment, block: number, error: BucketError): void {
    this.#cache.add(keyOf(segment, block), 0, Promise.resolve(error))
  }

  #add<Value>(key: string, bytes: number, loading: Promise<Value>): Download<Value> {
    const settled = loading.catch((error: unknown) =>
      error instanceof BucketError ? error : new BucketError(String(error)),
    )
    return this.#cache.add(key, bytes, settled)
  }

  async #get({ object }: OffloadedSegment, position: number, length: number): Promise<Uint8Array> {
    const { store, signal } = this.#context
    if (this.#queued >= QUEUED_MAX) throw new BucketError(`${QUEUED_MAX} downloads are waiting already`)
    this.#queued++
    try {
      const bytes = await this.#requests.run(() => store().get(object.key, position, length, signal))
      this.#completed++
      return bytes
    } finally {
      this.#queued--
    }
  }
}

/** A small object is downloaded whole with its table, which saves a request. */
export function isSmall({ object }: OffloadedSegment): boolean {
  return object.bytes <= BLOCK_BYTES
}

function averageBlockBytes(segment: OffloadedSegment): number {
  return Math.ceil(segment.object.bytes / blocksOf(segment))
}

function keyOf({ object }: OffloadedSegment, block = -1): string {
  return `${block} ${object.key}`
}
