/**
 * Reads and writes the pages of this node's segment files. Every read verifies the checksums. A page that is damaged or
 * missing is fetched from another member and written back to the file.
 *
 * A page is *lost* if every other member has answered that it does not have the page either. This verdict is not
 * stored, and a lost page is not overwritten. So if an operator restores a copy of the file on any node, all nodes get
 * the page back.
 *
 * An offloaded segment is read from the bucket if it has no local file. Its pages are never lost, whatever the bucket and
 * the members answer, until an operator has accepted the loss of its object.
 *
 * A full disk is not fatal here. A write without enough space is refused, and the caller retries it later.
 */

import type { Clock } from '../../raft/index.ts'
import { pause } from '../base/clock.ts'
import type { Logger } from '../logging/logger.ts'
import { type OffloadedSegment, PAGE_BYTES, type StreamSegment } from '../machine/index.ts'
import { FETCH_PAGES_MAX, type FetchAnswer, type FetchQuery } from '../peers/fetch-codec.ts'
import { StorageFailedError } from '../storage/errors.ts'
import { Semaphore } from '../storage/log/semaphore.ts'
import type { StreamFiles } from '../storage/stream-files.ts'
import { checkPages, type PageRange, pageBytes, rangesOf, type SegmentPage } from './page.ts'
import type { PlannedRead, RemotePages, RemoteRead, Urgency } from './remote-pages.ts'

/** The most queries for segment pages that this node has in flight to peers. A peer would drop further queries. */
export const PULLS_MAX = 3
/** How many times a silent member is asked for segment pages before the next member is asked. */
const TRIES_MAX = 2
/** The first backoff of the background repair, which fetches missing segment pages from peers, milliseconds. */
const BACKOFF_MS_MIN = 200
const BACKOFF_MS_MAX = 5_000

export interface PageStoreOptions {
  readonly clock: Clock
  /** The time for one answer of a peer (config/peer-timeout.ts). */
  readonly peerTimeoutMs: number
  readonly logger: Logger
  readonly files: StreamFiles
  readonly others: () => readonly string[]
  readonly isConnected: (peer: string) => boolean
  readonly request: (
    peer: string,
    query: FetchQuery,
    signal: AbortSignal,
    triesMax: number,
  ) => Promise<FetchAnswer | undefined>
  /**
   * Whether the sealer has refused to write some of the file's pages before the page `end`. It refuses if the size of
   * the messages differs from the size that the state machine expects. The log still has these messages, so the pages
   * do not count as lost.
   */
  readonly isHeldBack: (name: string, end: number) => boolean
  /**
   * Whether the cleaner has replaced the file with a rewritten segment. If so, it is no data loss if the other members
   * no longer have the file.
   */
  readonly isReplaced: (name: string) => boolean
  /** Returns the segment's latest metadata if it is offloaded to the bucket. The argument may be an outdated copy. */
  readonly offloaded: (segment: StreamSegment) => OffloadedSegment | undefined
  readonly remote: () => RemotePages
  /** Whether a file may grow by `bytes`. If the write is for a seal, `allBytes` is the size of all waiting seals. */
  readonly hasSpace: (bytes: number, allBytes?: number) => Promise<boolean>
  /** Frees disk space by removing files that are no longer needed. Resolves with false if there are none. */
  readonly reclaim: () => Promise<boolean>
  readonly signal: AbortSignal
  readonly onFatal: (error: unknown) => void
}

export interface ReadPages {
  readonly bytes: Uint8Array
  readonly isIntact: readonly boolean[]
  /** False if a member may still have one of the missing pages. If true, the pages that are not intact are lost. */
  readonly isFinal: boolean
  /** The reason why the missing pages could not be read from the bucket. */
  readonly problem?: string | undefined
}

/** A range of pages, from `from` (inclusive) to `to` (exclusive), in which some pages may be missing. */
interface Missing {
  segment: StreamSegment
  from: number
  to: number
}

export class PageStore {
  readonly #options: PageStoreOptions
  /** For each file, the number of leading pages that are either synced on this node or queued for repair. */
  readonly #written = new Map<string, number>()
  readonly #missing = new Map<string, Missing>()
  /** The segment files with messages that no member has any more. Each is logged once, and counted in the metrics. */
  readonly #lost = new Set<string>()
  /** The files whose last write was refused because the disk was full. */
  readonly #refused = new Set<string>()
  readonly #pulls = new Semaphore(PULLS_MAX)
  #isRepairing = false
  #repaired = 0

  constructor(options: PageStoreOptions) {
    this.#options = options
  }

  /**
   * Counts the segments with missing pages, the segments with lost pages, and the pages that were repaired from peers.
   */
  get counts(): { readonly missing: number; readonly lost: number; readonly repaired: number } {
    return { missing: this.#missing.size, lost: this.#lost.size, repaired: this.#repaired }
  }

  get isOutOfSpace(): boolean {
    return this.#refused.size > 0
  }

  /** The names of the files with missing pages that another member may still have. */
  missingNames(): string[] {
    return [...this.#missing.keys()]
  }

  /** The names of all segment files that may exist on this node. */
  names(): string[] {
    return [...this.#written.keys()]
  }

  /** Whether this node tracks the segment file. False once it has been removed, so that no late write recreates it. */
  has(name: string): boolean {
    return this.#written.has(name)
  }

  writtenOf(name: string): number {
    return this.#written.get(name) ?? 0
  }

  /** Whether all pages of the segment are in its file, or queued for repair. */
  isLocal({ name, pages }: StreamSegment): boolean {
    return this.writtenOf(name) >= pages
  }

  /** Returns the segment's metadata, including its bucket object, if the segment has to be read from the bucket. */
  evicted(segment: StreamSegment): OffloadedSegment | undefined {
    return this.isLocal(segment) ? undefined : this.#options.offloaded(segment)
  }

  /** Begins to download pages for a read (`RemotePages.prefetch`). Undefined for a local segment. */
  prefetch(segment: StreamSegment, read: PlannedRead, urgency: Urgency): Promise<void> | undefined {
    const evicted = this.evicted(segment)
    return evicted && this.#options.remote().prefetch(evicted, read, urgency)
  }

  /** Begins a read from the bucket (`RemotePages.begin`). Undefined for a local segment. */
  begin(segment: StreamSegment, read: PlannedRead): ReturnType<RemotePages['begin']> | undefined {
    const evicted = this.evicted(segment)
    return evicted && this.#options.remote().begin(evicted, read)
  }

  /**
   * Narrows a binary search to a few pages, for a segment that is read from the bucket. Returns undefined if the
   * segment has a local file, or if some of its pages may be lost.
   */
  narrow(segment: StreamSegment, fits: (page: SegmentPage) => boolean): ReturnType<RemotePages['narrow']> | undefined {
    const evicted = this.evicted(segment)
    return evicted?.pages === segment.pages && !evicted.object.isLost
      ? this.#options.remote().narrow(evicted, fits)
      : undefined
  }

  markWritten(name: string, pages: number): void {
    this.#written.set(name, Math.max(pages, this.writtenOf(name)))
  }

  /**
   * Writes sealed pages to the segment's file. If their content is unknown here, queues them to be fetched from peers.
   * Resolves with false if the disk is full.
   */
  put(segment: StreamSegment, range: PageRange, allBytes: number): Promise<boolean> {
    if (range.bytes === undefined && this.has(segment.name)) this.want(segment, range.page, range.page + range.count)
    return this.#write([range], allBytes)
  }

  /** Queues these pages for the background repair, which checks them and fetches those that are not intact. */
  want(segment: StreamSegment, from: number, to: number): void {
    const known = this.#missing.getOrInsert(segment.name, { segment, from, to })
    if (segment.pages > known.segment.pages) known.segment = segment
    known.from = Math.min(known.from, from)
    known.to = Math.max(known.to, to)
    if (this.#isRepairing) return
    this.#isRepairing = true
    this.#repair().catch(this.#options.onFatal)
  }

  /** Reads pages that the sealer or an install has written. Tries to repair damaged pages from other members. */
  async read(segment: StreamSegment, page: number, count: number): Promise<ReadPages> {
    const { name } = segment
    const evicted = this.writtenOf(name) < page + count ? this.#options.offloaded(segment) : undefined
    if (evicted !== undefined) return this.#readEvicted(evicted, page, count)
    const { bytes, isIntact } = await this.#readHere(name, page, count)
    if (!this.has(name) && this.#options.offloaded(segment) !== undefined) return this.read(segment, page, count)
    // Do not fetch damaged pages from peers if the segment's file was removed during the read.
    if (!isIntact.includes(false) || !this.#written.has(name)) return { bytes, isIntact, isFinal: true }
    const pages = await this.#fetch(segment, page, { bytes, isIntact }, this.#options.others(), this.#options.signal)
    const isFetched = pages.isIntact.map((isHeld, i) => isHeld && !isIntact[i])
    const fetched = isFetched.filter(Boolean).length
    const isWritten = await this.#write(rangesOf(name, page, bytes, isFetched))
    if (!this.#written.has(name)) return pages
    if (!isWritten) {
      this.want(segment, page, page + count)
      return pages
    }
    this.#repaired += fetched
    if (fetched > 0) this.#options.logger.warn('fetched pages of a stream that were damaged or missing here', { name })
    if (!pages.isFinal) this.want(segment, page + pages.isIntact.indexOf(false), page + count)
    else this.#noteLoss(name, page, pages)
    return pages
  }

  /**
   * Copies pages from other members, for a checkpoint install or a segment rewrite. Resolves with true if all pages are
   * now synced on this node. With `acceptsLoss`, pages that no member has are ignored.
   */
  async copy(
    segment: StreamSegment,
    page: number,
    count: number,
    others: readonly string[],
    signal: AbortSignal,
    acceptsLoss = true,
  ) {
    const { name } = segment
    this.markWritten(name, 0)
    const pages = await this.#fetch(segment, page, await this.#readHere(name, page, count), others, signal)
    // Pages that were already in the file are written again, because a process that crashed may not have synced them.
    if (!(await this.#write(rangesOf(name, page, pages.bytes, pages.isIntact)))) return false
    if (!acceptsLoss) return !pages.isIntact.includes(false)
    if (pages.isFinal) this.#noteLoss(name, page, pages)
    return pages.isFinal
  }

  /** Call it when all pages of the file were found intact. */
  markIntact(name: string): void {
    this.#lost.delete(name)
  }

  /** Reports that the segment file has placeholders for messages that were lost before the seal. Logs once per file. */
  markLostRanges(name: string): void {
    if (this.#lost.has(name) || !this.has(name)) return
    this.#lost.add(name)
    this.#options.logger.error('messages of a stream were damaged in the log when they were sealed, and are lost', {
      name,
    })
  }

  async remove(name: string): Promise<void> {
    for (const table of [this.#written, this.#missing, this.#lost, this.#refused]) table.delete(name)
    await this.#options.files.remove(name)
  }

  /** Other members are asked only if the bucket fails, since they have usually evicted the segment too. */
  async #readEvicted(segment: OffloadedSegment, page: number, count: number): Promise<ReadPages> {
    const { others, remote, signal } = this.#options
    const read = await remote().read(segment, page, count)
    return withVerdict(await this.#askPeers(segment, page, read, others(), signal), segment, read)
  }

  /**
   * Fills in the damaged and missing pages of the local read `here`, first from other members and then from the bucket.
   */
  async #fetch(
    segment: StreamSegment,
    page: number,
    here: Omit<ReadPages, 'isFinal'>,
    others: readonly string[],
    signal: AbortSignal,
  ): Promise<ReadPages> {
    const pages = await this.#askPeers(segment, page, here, others, signal)
    const offloaded = pages.isIntact.includes(false) ? this.#options.offloaded(segment) : undefined
    if (offloaded === undefined) return pages
    const read = await this.#options.remote().read(offloaded, page, pages.isIntact.length)
    for (const [i, isGiven] of read.isIntact.entries())
      if (isGiven) pageBytes(pages.bytes, i).set(pageBytes(read.bytes, i))
    return withVerdict(
      { ...pages, isIntact: pages.isIntact.map((isHeld, i) => isHeld || read.isIntact[i]!) },
      offloaded,
      read,
    )
  }

  async #readHere(name: string, page: number, count: number): Promise<Omit<ReadPages, 'isFinal'>> {
    const bytes = await this.#options.files.read(name, page * PAGE_BYTES, count * PAGE_BYTES)
    return { bytes, isIntact: checkPages(name, page, count, bytes) }
  }

  /** If the disk is full, removes unneeded files and retries once. Resolves with false if there is still no space. */
  async #write(ranges: readonly PageRange[], allBytes?: number): Promise<boolean> {
    const { logger, reclaim } = this.#options
    for (const { name, page, bytes } of ranges) {
      if (bytes === undefined) continue
      const attempt = () => this.#tryWrite(name, page * PAGE_BYTES, bytes, allBytes)
      if ((await attempt()) || ((await reclaim()) && (await attempt())) || !this.has(name)) continue
      if (!this.isOutOfSpace) logger.error('segments of streams wait for disk space', { name })
      this.#refused.add(name)
      return false
    }
    for (const { name } of ranges) this.#refused.delete(name)
    return true
  }

  async #tryWrite(name: string, position: number, bytes: Uint8Array, allBytes: number | undefined): Promise<boolean> {
    const { files, hasSpace } = this.#options
    if (!(await hasSpace(bytes.length, allBytes)) && (await files.size(name)) < position + bytes.length) return false
    try {
      // Without this check, the write would recreate a file that was removed meanwhile.
      if (this.has(name)) await files.write(name, position, bytes)
      return true
    } catch (error) {
      if (error instanceof StorageFailedError && error.code === 'NoSpace') return false
      throw error
    }
  }

  /** Asks the members in turn for the pages that are not intact, and copies the received pages into `here.bytes`. */
  async #askPeers(
    { name, index }: StreamSegment,
    page: number,
    here: Omit<ReadPages, 'isFinal'>,
    others: readonly string[],
    signal: AbortSignal,
  ): Promise<ReadPages> {
    const { isConnected, request } = this.#options
    const isIntact = [...here.isIntact]
    let isFinal = !this.#options.isHeldBack(name, page + isIntact.lastIndexOf(false) + 1)
    /** Resolves with false if the peer does not answer. */
    const ask = async (peer: string, from: number): Promise<boolean> => {
      const count = isIntact.slice(from, from + FETCH_PAGES_MAX).lastIndexOf(false) + 1
      const query = { what: 'pages', name, index, page: page + from, count } as const
      const answer = isConnected(peer)
        ? await this.#pulls.run(() => request(peer, query, signal, TRIES_MAX))
        : undefined
      isFinal &&= answer?.what === 'pages' && answer.isFinal
      if (answer?.what !== 'pages') return false
      for (const [i, isGiven] of checkPages(name, query.page, count, answer.bytes).entries()) {
        if (isGiven) pageBytes(here.bytes, from + i).set(pageBytes(answer.bytes, i))
        isIntact[from + i] ||= isGiven
      }
      return true
    }
    for (const peer of others) {
      for (let from = isIntact.indexOf(false); from >= 0;) {
        const asked: Promise<boolean>[] = []
        for (; from >= 0 && asked.length < PULLS_MAX; from = isIntact.indexOf(false, from + FETCH_PAGES_MAX)) {
          asked.push(ask(peer, from))
        }
        if ((await Promise.all(asked)).includes(false)) break
      }
    }
    return { bytes: here.bytes, isIntact, isFinal: isFinal || !isIntact.includes(false) }
  }

  #noteLoss(name: string, page: number, { isIntact }: ReadPages): void {
    if (!isIntact.includes(false) || this.#lost.has(name) || this.#options.isReplaced(name)) return
    this.#lost.add(name)
    const what = 'no member has these pages of a stream: their messages are lost, unless a copy of the file is put back'
    this.#options.logger.error(what, { name, page: page + isIntact.indexOf(false) })
  }

  async #repair(): Promise<void> {
    const { clock, signal } = this.#options
    for (let backoffMs = BACKOFF_MS_MIN; this.#missing.size > 0; backoffMs = Math.min(2 * backoffMs, BACKOFF_MS_MAX)) {
      await pause(clock, backoffMs, signal)
      if (signal.aborted) return
      for (const missing of [...this.#missing.values()]) await this.#repairFile(missing)
    }
    // Mark the repair as ended with no await after the loop's last check, so that no newly queued page is missed.
    this.#isRepairing = false
  }

  async #repairFile(missing: Missing): Promise<void> {
    const { name } = missing.segment
    while (missing.from < missing.to) {
      const { segment, from, to } = missing
      const count = Math.min(FETCH_PAGES_MAX, to - from)
      // Stop if the file was removed, or if the sealer has not written these pages yet.
      if (this.#missing.get(name) !== missing || this.writtenOf(name) < from + count) return
      if (!(await this.read(segment, from, count)).isFinal || this.#refused.has(name)) return
      if (missing.from === from) missing.from += count
    }
    if (this.#missing.get(name) === missing) this.#missing.delete(name)
  }
}

/**
 * Decides whether the pages that a read of an offloaded segment could not get count as lost. They do only if neither
 * the members nor the bucket have them, and an operator has accepted the loss of the object.
 */
function withVerdict(pages: ReadPages, { object }: OffloadedSegment, { isDamage, problem }: RemoteRead): ReadPages {
  const isFinal = !pages.isIntact.includes(false) || (pages.isFinal && isDamage && object.isLost)
  return isFinal ? { ...pages, isFinal } : { ...pages, isFinal, problem }
}
