/** The bucket as a source of pages, besides the local files and the peers. node/bucket/reader.ts implements it. */
import type { OffloadedSegment } from '../machine/index.ts'
import type { SegmentPage } from './page.ts'

export interface RemoteRead {
  readonly bytes: Uint8Array
  readonly isIntact: readonly boolean[]
  /** Why the bucket could not supply some of the requested pages. */
  readonly problem?: string | undefined
  /**
   * True if the pages that could not be read are missing or damaged in the bucket. False if any is only unavailable for
   * now.
   */
  readonly isDamage: boolean
}

/** The priority of a download. `ifRoom` is for prefetches, which run only if the cache has free space. */
export type Urgency = 'now' | 'ifRoom'

/** An upcoming read of a segment. It begins at the message offset `offset`, and covers about `pages` pages. */
export interface PlannedRead {
  readonly offset: number
  /** The page in which the first record of the read begins, if known. */
  readonly page: number | undefined
  readonly pages: number
}

/**
 * Tells the bucket's reader that a read has ended. `nextPage` is the page at which the next read will probably begin.
 */
export type EndOfRead = (nextPage?: number) => void

export interface RemotePages {
  /**
   * Reads pages from the bucket. If the bucket sends nothing for a few seconds, the call gives up, but the download
   * continues in the background.
   */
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
  /**
   * Waits until the cache has room for the blocks that a read needs. The blocks stay in memory until the returned
   * function is called.
   */
  begin(segment: OffloadedSegment, read: PlannedRead): Promise<EndOfRead | undefined>
}
