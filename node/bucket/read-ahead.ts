/** Recognizes the readers that replay a partition, and downloads the blocks that they will need next. */
import { isOffloaded, type OffloadedSegment, type StreamSegment } from '../machine/index.ts'
import { READ_AHEAD_BYTES } from './cache.ts'
import type { BucketContext } from './context.ts'
import { type Downloader, REQUEST_BLOCKS } from './downloader.ts'
import { BLOCK_BYTES, blocksOf, ObjectTable } from './object-format.ts'

const AHEAD_BLOCKS_MAX = 32
const AHEAD_SEGMENTS_MAX = 8
/** Sequential readers that were active within this time share the memory for read-ahead. */
const ACTIVE_MS = 10_000
/** A read counts as sequential if it begins at most this many blocks before the end of the reader's previous read. */
const OVERLAP_BLOCKS_MAX = 4
/**
 * A sequential reader prefetches a fraction of the number of blocks that it has read so far. With n such readers the
 * fraction is 1/n, but never less than this.
 */
const SHARED_DEPTH_MIN = 1 / 4

export interface ReadAheadOptions extends Pick<BucketContext, 'clock' | 'machine'> {
  readonly isLocal: (segment: StreamSegment) => boolean
}

export class ReadAhead {
  readonly #options: ReadAheadOptions
  readonly #downloads: Downloader
  /** How many blocks each sequential reader has read, keyed by its current position. Least recently active first. */
  readonly #replays = new Map<string, { readonly atMs: number; readonly blocks: number }>()

  constructor(options: ReadAheadOptions, downloads: Downloader) {
    this.#options = options
    this.#downloads = downloads
  }

  /** Records a read of the blocks from `first` up to `end`, and prefetches. Long sequential reads prefetch more. */
  after(segment: OffloadedSegment, first: number, end: number): void {
    const [replays, atMs] = [this.#replays, this.#options.clock.now()]
    for (const [place, replay] of replays) {
      if (atMs - replay.atMs < ACTIVE_MS) break
      replays.delete(place)
    }
    let blocks = end - first
    for (let block = first; block <= Math.min(blocksOf(segment), Math.max(end, first + OVERLAP_BLOCKS_MAX)); block++) {
      const place = placeOf(segment, block)
      const before = replays.get(place)
      if (replays.delete(place)) blocks = Math.max(blocks, before!.blocks + Math.max(0, end - block))
    }
    replays.set(placeOf(segment, end), { atMs, blocks })
    // Subtract one block from each reader's share of the memory, for the block that it is currently reading.
    const share = READ_AHEAD_BYTES / BLOCK_BYTES / replays.size - 1
    const depth = blocks * Math.max(SHARED_DEPTH_MIN, 1 / replays.size)
    this.download(segment, end, Math.floor(Math.min(depth, share, AHEAD_BLOCKS_MAX)))
  }

  /**
   * Starts to download `depth` blocks, beginning with block `first`. If the segment ends earlier, the download
   * continues in the partition's next segments.
   */
  download(segment: OffloadedSegment, first: number, depth: number, segments = AHEAD_SEGMENTS_MAX): void {
    const { machine, isLocal } = this.#options
    const downloads = this.#downloads
    if (depth <= 0 || !downloads.hasRoomFor(segment, depth)) return
    const { result: table } = downloads.table(segment)
    // Round the end of a long read-ahead down to a multiple of `REQUEST_BLOCKS`, so that each S3 request has the full
    // size.
    const step = depth >= 2 * REQUEST_BLOCKS ? REQUEST_BLOCKS : 1
    const end = Math.min(blocksOf(segment), first + depth - ((first + depth) % step))
    if (table instanceof ObjectTable) downloads.blocks(segment, table, first, end)
    const left = first + depth - blocksOf(segment)
    const next = left > 0 && segments > 0 ? machine.bucket.segmentAt(segment.name, segment.next) : undefined
    if (isOffloaded(next) && !isLocal(next)) this.download(next, 0, left, segments - 1)
  }
}

/** The end of a segment has the same map key as the first block of the partition's next segment. */
function placeOf(segment: StreamSegment, block: number): string {
  const partition = segment.name.split('-', 2).join()
  return block === blocksOf(segment) ? `${partition} ${segment.next} 0` : `${partition} ${segment.first} ${block}`
}
