/** The bucket as a source of pages, besides the local files and the peers. node/bucket/reader.ts implements it. */
import type { OffloadedSegment } from '../machine/index.ts'
import type { SegmentPage } from './page.ts'

export interface RemoteRead {
  readonly bytes: Uint8Array
  readonly isIntact: readonly boolean[]
  /** Why the bucket could not supply some of the requested pages. */
  readonly problem?: string | undefined
  /** True if all pages that are not intact are missing or damaged in the bucket, and not just unavailable. */
  readonly isDamage: boolean
}

/** The priority of a download. `ifRoom` is for prefetches, which run only if the cache has free space. */
export type Urgency = 'now' | 'ifRoom'

/** A read of the record with `offset` and of those after it, which takes about this many `pages`. */
export interface PlannedRead {
  readonly offset: number
  /** The page in which the first record of the read begins, if known. */
  readonly page: number | undefined
  readonly pages: number
}

/** Ends a read. `nextPage` is where its reader will probably continue. */
export type EndOfRead = (nextPage?: number) => void

export interface RemotePages {
  /** Reads pages from the bucket. If it sends nothing for a few seconds, the wait ends but the download continues. */
  read(segment: OffloadedSegment, page: number, count: number): Promise<RemoteRead>
  /** Returns a short range of pages that contains the last page for which `fits` holds, or undefined if unknown. */
  narrow(
    segment: OffloadedSegment,
    fits: (page: SegmentPage) => boolean,
  ): Promise<[first: number, end: number] | undefined>
  /**
   * Starts the download for a read once cache space is available. Returns undefined if the read would not wait, and
   * otherwise a promise that resolves when the caller should ask again.
   */
  prefetch(segment: OffloadedSegment, read: PlannedRead, urgency: Urgency): Promise<void> | undefined
  /** Waits for cache space for a read. Its blocks then stay in memory until the returned function is called. */
  begin(segment: OffloadedSegment, read: PlannedRead): Promise<EndOfRead | undefined>
}
