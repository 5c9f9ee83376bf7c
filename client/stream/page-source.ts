/** Fetches a stream reader's messages, page by page, from the node to which the client is connected. */

import { counted } from '../../wire/counted.ts'
import { MeshError } from '../../wire/errors.ts'
import type { QueryAnswer, QueryKind, QueryRequest } from '../../wire/frames/queries.ts'
import {
  endsOf,
  keepsLatestOnly,
  type OffsetRange,
  OLDEST_OFFSET,
  type StreamCursor,
  type StreamInfo,
  type StreamPage,
} from '../../wire/model/stream.ts'
import type { Settings } from '../base/connect-options.ts'
import { defined } from '../base/options.ts'
import { sleep } from '../base/timeouts.ts'
import type { PushedPage } from '../connection/queries.ts'
import type { Session } from '../session.ts'
import type { ReadSettings, Start } from './read-options.ts'

/** The pause before a reader repeats a query that has failed with a retryable error, milliseconds. */
const RETRY_MS = 250
/**
 * Lengthens the polls of a reader of one key, since a node may have many thousands of them, and most are idle. They grow
 * with the reader's age, since the node keeps the last poll of a reader that has ended.
 */
const KEY_WAITS = [
  { fromAgeMs: 25_000, extraMs: 55_000 },
  { fromAgeMs: 1_000, extraMs: 25_000 },
]
/** Multiplies `requestTimeoutMs` for reads of an offloaded stream, since downloads from the bucket may be queued. */
const BUCKET_TIMEOUT_FACTOR = 6
/**
 * A program may want only a few messages. So the first page is small, and each further one is larger by a factor, until
 * the node's limit applies.
 */
const FIRST_PAGE_BYTES = 2 * 1024
const PAGE_GROWTH = 8
const GROWING_BYTES_MAX = 256 * 1024

/** Where a reader begins and ends. Both are determined once, by a linearizable read. */
export interface Opening extends Pick<StreamCursor, 'identity' | 'offsets' | 'ends' | 'snapshotAt' | 'deletionsFrom'> {
  readonly idPrefix: string
  /** An id of the stream that is unique across clusters. The reader's position strings begin with it. */
  readonly source: string
  /** The reader's start offsets, with the placeholder `OLDEST_OFFSET` resolved as of when the reader opened. */
  readonly resolved: readonly number[]
}

export interface ReaderPage extends StreamPage {
  /** Offset ranges in which compaction removed unread tombstones or messages. Later pages have their other messages. */
  readonly incomplete?: readonly OffsetRange[]
}

export class PageSource {
  readonly #name: string
  readonly #session: Session
  readonly #settings: Settings
  readonly #read: ReadSettings
  readonly #signal: AbortSignal
  readonly #createdMs: number
  /** True if the first read of one key must not wait, so that the reader's position passes the other keys at once. */
  #isBehind = false
  /**
   * Used only when reading a single key. Each message links to the key's previous message, and one query follows only a
   * limited number of these links. So the key's history is read in chunks. This stack holds the end offsets of the
   * unread chunks, with the oldest on top.
   */
  readonly #keyEnds: number[] = []
  /** The next page, if the node has announced that it will send it without a query. */
  #pushed: PushedPage['next']
  #isOffloaded = false
  #pageBytes: number | undefined = FIRST_PAGE_BYTES
  /**
   * Overrides for the reader's cursor. They are set once the reader has accepted that it missed tombstones, so that the
   * node stops refusing its reads with `OffsetGone`.
   */
  #accepted: Pick<Opening, 'snapshotAt' | 'deletionsFrom'> = {}

  constructor(name: string, session: Session, settings: Settings, read: ReadSettings, signal: AbortSignal) {
    this.#name = name
    this.#session = session
    this.#settings = settings
    this.#read = read
    this.#signal = signal
    this.#createdMs = session.clock.now()
  }

  /** With its key, a reader that may read only this key gets the stream's offsets too. */
  #info(more?: QueryRequest<'stream'>): Promise<StreamInfo> {
    return this.#query('stream', { consistent: true, countWaitMs: 0, ...defined({ key: this.#read.key }), ...more })
  }

  async open(): Promise<Opening> {
    const { start, follow } = this.#read
    const { settles } = this.#session
    const info = await this.#info(start.kind === 'time' ? { timeMs: start.timeMs } : {})
    const { identity, partitions } = info
    this.#isOffloaded = info.offloadedBytes !== undefined
    const { idPrefix } = settles
    const source = idPrefix + identity
    if (this.#read.key !== undefined && info.maxKeys === undefined) {
      throw new MeshError('Precondition', `a read by key needs keys, which the stream '${this.#name}' does not keep`)
    }
    const isSnapshot = start.kind === 'first' && keepsLatestOnly(info)
    const ends = partitions.map(endsOf)
    const resolved = isSnapshot ? ends.map(() => 0) : startOffsets(info, start, source)
    this.#isBehind = this.#read.key !== undefined && !keepsLatestOnly(info) && resolved[0]! < partitions[0]!.next
    // Retention may remove the oldest messages before the first read. That does not count as a gap, unless those
    // messages were stored after this call.
    const isOldest = (number: number) =>
      start.kind === 'first' && (isSnapshot || resolved[number]! < partitions[number]!.next)
    const offsets = resolved.map((offset, number) => (isOldest(number) ? OLDEST_OFFSET : offset))
    // A reader that starts afresh has no old values to delete. So it may ignore tombstones that were removed earlier.
    const deletionsFrom = info.completeFrom?.map((from, number) =>
      start.kind === 'time' ||
      start.kind === 'last' ||
      resolved[number]! <= (start.kind === 'offset' ? partitions[number]!.first : 0)
        ? from
        : 0,
    )
    return {
      identity,
      idPrefix,
      source,
      offsets,
      resolved,
      ...(isSnapshot && { snapshotAt: ends.map(({ stable }) => stable) }),
      ...(deletionsFrom && { deletionsFrom }),
      ...(!follow && { ends: ends.map(({ confirmedEnd }) => confirmedEnd) }),
    }
  }

  async page(opening: Opening, offsets: readonly number[]): Promise<ReaderPage> {
    try {
      return await this.#page({ ...opening, ...this.#accepted }, offsets)
    } catch (error) {
      const mayPass = this.#read.onGap !== undefined && error instanceof MeshError && error.code === 'OffsetGone'
      const page = mayPass ? await this.#passDeletions({ ...opening, ...this.#accepted }, offsets) : undefined
      if (page === undefined) throw error
      return page
    }
  }

  /**
   * Called after the node has refused to read a compacted stream or a store, because unread tombstones were removed.
   * Returns a page that reports the affected ranges, or undefined if there are none. Later reads then succeed.
   */
  async #passDeletions(opening: Opening, offsets: readonly number[]): Promise<ReaderPage | undefined> {
    const info = await this.#info()
    if (info.identity !== opening.identity || !keepsLatestOnly(info)) return undefined
    const rangesBelow = (ends: readonly number[]) =>
      offsets.flatMap((offset, number): OffsetRange[] => {
        const from = Math.max(offset, opening.snapshotAt?.[number] ?? 0, opening.deletionsFrom?.[number] ?? 0)
        return offset > 0 && from < ends[number]! ? [[number, offset, ends[number]! - offset]] : []
      })
    const deletionsFrom = info.partitions.map(({ first }, number) => Math.max(first, info.completeFrom?.[number] ?? 0))
    let incomplete = info.isCompacted ? rangesBelow(deletionsFrom) : []
    if (incomplete.length > 0) this.#accepted = { ...this.#accepted, deletionsFrom }
    else {
      // A store does not report which tombstones it has removed, so the reader continues with the current values.
      const snapshotAt = info.partitions.map((each) => endsOf(each).stable)
      incomplete = rangesBelow(snapshotAt)
      this.#accepted = { ...this.#accepted, snapshotAt }
    }
    return incomplete.length > 0 ? { offsets, ranges: [], isAtEnd: false, incomplete } : undefined
  }

  async #page(opening: Opening, offsets: readonly number[]): Promise<StreamPage> {
    const keyEnds = this.#keyEnds
    while (keyEnds.length > 0 && keyEnds.at(-1)! < offsets[0]!) keyEnds.pop()
    for (;;) {
      const page = await this.#fetch(opening, offsets, keyEnds.at(-1))
      if (page.earlier === undefined) return page
      keyEnds.push(page.earlier)
    }
  }

  async #fetch(opening: Opening, offsets: readonly number[], keyEnd?: number): Promise<StreamPage> {
    const page: PushedPage = (this.#pushed && (await this.#pushed)) ?? (await this.#ask(opening, offsets, keyEnd))
    this.#pushed = page.next
    // A message that the program keeps refers to its page, and must not keep the later pages in memory.
    page.next = undefined
    if (this.#session.settles.idPrefix === opening.idPrefix) return page
    throw new MeshError('Precondition', `the stream '${this.#name}' is now that of another cluster`)
  }

  #ask(
    { identity, ends, snapshotAt, deletionsFrom }: Opening,
    offsets: readonly number[],
    keyEnd?: number,
  ): Promise<StreamPage> {
    const { key, prefix, follow } = this.#read
    const ageMs = key !== undefined && follow ? this.#session.clock.now() - this.#createdMs : 0
    const extraMs = KEY_WAITS.find(({ fromAgeMs }) => ageMs >= fromAgeMs)?.extraMs ?? 0
    const waitMs = follow && this.#isBehind ? 0 : extraMs + Math.floor(this.#settings.requestTimeoutMs / 2)
    this.#isBehind = false
    const bytesMax = this.#pageBytes
    this.#pageBytes = bytesMax && bytesMax * PAGE_GROWTH <= GROWING_BYTES_MAX ? bytesMax * PAGE_GROWTH : undefined
    const optional = defined({ ends, snapshotAt, deletionsFrom, key, prefix, keyEnd, bytesMax })
    const cursor = { identity, offsets, waitMs, acceptsPushes: follow && !bytesMax, ...optional }
    return this.#query('readStream', { cursor }, extraMs).catch((error: MeshError) => {
      // The node may be so far behind that it does not know the stream yet, so repeat the read as a linearizable one.
      if (error.code !== 'NotFound' && error.code !== 'Precondition') throw error
      return this.#query('readStream', { cursor, consistent: true }, extraMs)
    })
  }

  /**
   * Sends a query, and retries it after retryable errors. A reader with `follow` retries through any outage. Other
   * readers fail after `requestTimeoutMs`, or later if they may be waiting for the bucket.
   */
  async #query<Kind extends QueryKind>(what: Kind, query: QueryRequest<Kind>, extraMs = 0): Promise<QueryAnswer<Kind>> {
    const { queries, clock } = this.#session
    const signal = this.#signal
    const timeoutMs = this.#settings.requestTimeoutMs * (this.#isOffloaded ? BUCKET_TIMEOUT_FACTOR : 1)
    const deadlineMs = this.#read.follow ? Number.POSITIVE_INFINITY : clock.now() + timeoutMs
    for (;;) {
      try {
        return await queries.ask(what, { name: this.#name, ...query }, { signal, extraMs })
      } catch (error) {
        if (!(error instanceof MeshError && error.retryable) || clock.now() >= deadlineMs) throw error
      }
      await sleep(clock, RETRY_MS, signal)
    }
  }
}

/** Returns the first offset to read in each partition. Throws if `start` does not belong to this stream. */
export function startOffsets(
  { stream, partitions, offsetsAtTime }: StreamInfo,
  start: Start,
  source: string,
): number[] {
  if (start.kind === 'time') return [...offsetsAtTime!]
  if (start.kind === 'last') return partitions.map((each) => Math.max(each.first, endsOf(each).readableEnd - 1))
  if (start.kind !== 'after' && start.kind !== 'offset') {
    // `'new'` begins before the messages of any open Kafka transaction, because they count as new when it commits.
    return partitions.map((each) => (start.kind === 'first' ? each.first : endsOf(each).stable))
  }
  if (start.kind === 'after' && start.position.source !== source) {
    const why = 'it is from another stream, or the stream was created again or restored since'
    throw new MeshError('Precondition', `the position does not fit the stream '${stream}': ${why}`)
  }
  const given = start.kind === 'after' ? start.position.offsets : start.offsets
  if (given.length > partitions.length || (start.kind === 'offset' && given.length < partitions.length)) {
    const counts = `${counted(partitions.length, 'partition')}, and ${counted(given.length, 'offset is', 'offsets are')} given`
    throw new MeshError('Validation', `the stream '${stream}' has ${counts}`)
  }
  return partitions.map(({ next }, partition) => {
    // A partition that was added after the position was saved has only later messages, so it is read from offset 0.
    const offset = given[partition] ?? 0
    if (offset <= next) return offset
    const where = `partition ${partition} of the stream '${stream}'`
    throw new MeshError(
      'Validation',
      `the offset ${offset} is beyond the end of ${where}, whose next offset is ${next}`,
    )
  })
}
