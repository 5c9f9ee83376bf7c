/**
 * Serves readers that have a cursor over all partitions of a stream: those of the SDK, and AMQP's consumers. A reader
 * has no replicated state: it long-polls its own node for the messages from an offset on.
 */

import { MeshError } from '../../../wire/errors.ts'
import type { CursorPage, PartitionPage } from '../../../wire/frames/partition-page.ts'
import { streamNameProblem } from '../../../wire/model/names.ts'
import {
  notAStoreText,
  type OffsetRange,
  replacedStreamText,
  type StoredValue,
  type StreamCursor,
  type StreamInfo,
} from '../../../wire/model/stream.ts'
import { within } from '../../base/clock.ts'
import type { CompactedRow, Machine, ReadPlan, StoreView } from '../../machine/index.ts'
import { prefetchPartitions } from '../../streams/prefetch.ts'
import { KeyCounts } from './compacted/key-counts.ts'
import { CompactedReads } from './compacted/reads.ts'
import { Followers } from './followers.ts'
import { readChain } from './key-chain.ts'
import { KeyWatch } from './key-watch.ts'
import {
  messagesMissingError,
  noSuchStreamError,
  PAGE_BYTES_MAX,
  PAGE_MESSAGES_MAX,
  type PartitionReader,
  type PartitionReaderOptions,
} from './partition-reader.ts'
import { SMALL_VALUE_BYTES_MAX, StoreValues } from './store-values.ts'

/** The longest wait of a long poll, so that the query of a reader that has ended is released soon. */
const WAIT_MS_MAX = 5_000
/** The same for a reader of one key. A node may have many thousands of them, and most are idle. */
const KEY_WAIT_MS_MAX = 60_000
/** The most partitions that are searched concurrently for a timestamp, in a stream with offloaded segments. */
const SEARCHES_MAX = 16
/** The nodes' estimates of the cluster's clock differ a little, and none may hide a value that the leader still has. */
const EXPIRY_TOLERANCE_MS = 100

export class StreamReads {
  readonly keyCounts: KeyCounts
  readonly followers: Followers
  readonly #options: PartitionReaderOptions
  readonly #machine: Pick<Machine, 'streams' | 'bucket' | 'redis'>
  readonly #reader: PartitionReader
  readonly #compacted: CompactedReads
  readonly #keyWatch: KeyWatch
  readonly #values: StoreValues

  constructor(options: PartitionReaderOptions, reader: PartitionReader) {
    this.#options = options
    this.#machine = options.replica.machine
    this.#reader = reader
    this.keyCounts = new KeyCounts(options, reader)
    this.followers = new Followers(options.clock)
    this.#compacted = new CompactedReads(options, reader)
    this.#keyWatch = new KeyWatch(this.#machine, reader)
    this.#values = new StoreValues(options.bodies)
  }

  /**
   * Returns the stream's info. With `wallMs` it includes each partition's first offset at or after that time.
   * `StreamFields` describes `byTimestamp`.
   */
  async infoAt(name: string, wallMs?: number, byTimestamp = false): Promise<StreamInfo> {
    const info = this.#machine.streams.info(name)
    if (info === undefined) throw noSuchStreamError(this.#machine, name)
    if (wallMs === undefined) return info
    const offsets: number[] = []
    const all = byTimestamp
      ? info.partitions.map((_, partition) => () => this.#reader.findTimestamp(name, partition, wallMs))
      : this.#machine.streams
          .findTime(name, wallMs)!
          .map((found) =>
            typeof found === 'number' ? found : () => this.#options.segments().offsetAtTime(found, wallMs),
          )
    const search = (each: (typeof all)[number]) => (typeof each === 'number' ? each : each())
    while (offsets.length < all.length) {
      const some = all.slice(offsets.length, offsets.length + (info.offloadedBytes ? SEARCHES_MAX : 1))
      offsets.push(...(some.every((each) => typeof each === 'number') ? some : await Promise.all(some.map(search))))
    }
    // The stream may have changed during the search by time. Search again if it was replaced or got more partitions.
    const now = this.#machine.streams.info(name)
    if (now?.identity !== info.identity || now.partitions.length !== offsets.length)
      return this.infoAt(name, wallMs, byTimestamp)
    return { ...now, offsetsAtTime: offsets.map((offset, number) => Math.max(offset, now.partitions[number]!.first)) }
  }

  /**
   * Calls `done` as soon as a read would return a result or an error, and after the cursor's `waitMs` at the latest.
   * `done` gets a cursor that is advanced past the messages that this reader skips. If the reader waits for messages,
   * returns a function that ends the wait. It may be called only before `done` is.
   */
  whenReadable(name: string, cursor: StreamCursor, done: (unseen: StreamCursor) => void): (() => void) | undefined {
    let unseen = cursor
    const isReadable = () => {
      const plan = this.#machine.streams.planRead(name, unseen, 1, 1)
      if (plan === undefined || (plan.gap ?? plan.isIncomplete) !== undefined) return true
      const quietEnd = this.#quietEnd(name, cursor, plan.offsets[0]!)
      if (quietEnd !== undefined) {
        unseen = { ...cursor, offsets: [quietEnd] }
        return false
      }
      if (plan.sealed !== undefined) return true
      // Save the offsets that this check has reached, so that the next check continues from there. This also replaces
      // the start position "oldest" with a fixed offset, so that the reader misses no message that arrives meanwhile.
      if (plan.searched !== undefined || plan.ranges.length === 0) unseen = { ...cursor, offsets: plan.offsets }
      if (plan.ranges.length > 0 || plan.searched?.isAtEnd === false) return true
      return cursor.ends?.every((end, partition) => plan.offsets[partition]! >= end) === true
    }
    if (isReadable()) {
      const download = this.#download(name, unseen)
      if (download === undefined) return void done(unseen)
      return void within(this.#options.clock, Math.min(cursor.waitMs, WAIT_MS_MAX), download).then(() => done(unseen))
    }
    const end = (isOver: boolean) => {
      // Skip the writes of other keys. Otherwise their removal would count as a gap for this reader.
      const checkedTo = keyWait?.checkedTo() ?? 0
      if (checkedTo > 0 && checkedTo > unseen.offsets[0]!) unseen = { ...cursor, offsets: [checkedTo] }
      if (!isOver && !isReadable()) return
      cancel()
      unwatch()
      done(unseen)
    }
    const waitMs = Math.min(cursor.waitMs, cursor.key === undefined ? WAIT_MS_MAX : KEY_WAIT_MS_MAX)
    const cancel = this.#options.clock.setTimer(waitMs, () => end(true))
    const keyWait = this.#keyWatch.add(name, cursor, end)
    const unwatch = keyWait?.cancel ?? this.#reader.watch(name, end)
    return () => end(true)
  }

  /**
   * Returns the end of a stream with keys, if the cursor follows a key that has no message from the offset `from` on.
   * Such a reader must wait. A busy stream gets other messages during each round trip, so it would never stop polling.
   */
  #quietEnd(name: string, { key, ends, keyEnd, waitMs }: StreamCursor, from: number): number | undefined {
    if (key === undefined || (ends ?? keyEnd) !== undefined || waitMs === 0) return undefined
    const { streams } = this.#machine
    const writes = streams.writtenKeys(name)
    if (writes === undefined || writes.isStore || streams.cleaning(name, 0) !== undefined) return undefined
    return (streams.lastOffsetOf(name, key) ?? -1) < from ? Math.max(from, writes.end) : undefined
  }

  /** Whether the reader follows the stream, and its next messages are in memory, if it has any. */
  isLive(name: string, cursor: StreamCursor): boolean {
    if ((cursor.ends ?? cursor.keyEnd) !== undefined) return false
    const plan = this.#machine.streams.planRead(name, cursor, 1, 1)
    if (plan === undefined || plan.sealed !== undefined) return false
    // The read of a compacted stream's snapshot may wait for a scan.
    if (plan.cleaned !== undefined && cursor.snapshotAt !== undefined) return false
    return plan.ranges.every(({ index }) => index === 0 || this.#options.bodies.get(index) !== undefined)
  }

  /** The most messages that the reader's next page can have. */
  unreadInPage(name: string, { offsets }: StreamCursor): number {
    const partitions = this.#machine.streams.partitionsOf(name)?.partitions ?? []
    const unread = partitions.reduce((sum, { stable }, i) => sum + Math.max(0, stable - (offsets[i] ?? 0)), 0)
    return Math.min(unread, PAGE_MESSAGES_MAX)
  }

  async read(name: string, cursor: StreamCursor): Promise<CursorPage> {
    const { key } = cursor
    if (this.#machine.streams.cleaning(name, 0) !== undefined)
      return this.#compacted.read(name, cursor, () => this.#plan(name, cursor))
    if (key !== undefined && this.#planStart(name, cursor).searched === undefined)
      return this.#readKey(name, cursor, key)
    // Do not wait for the bucket here, which would block the session's other reads. `whenReadable` waits instead.
    if (this.#download(name, cursor) !== undefined)
      throw new MeshError('Overloaded', `the bucket has not sent the next messages of the stream '${name}' yet`)
    const page = await this.#reader.readPlanned(name, () => this.#plan(name, cursor), bytesMaxOf(cursor))
    const { offsets, gap = page.lost, searched, ranges } = page.plan
    if (gap !== undefined) return { ...gapAt(offsets, gap), ...(page.isLossAccepted && { isLossAccepted: true }) }
    // The kind of the stream has changed during the read, so the page has the messages of other keys too.
    if (searched === undefined && key !== undefined) return await this.read(name, cursor)
    if (searched === undefined) return pageOf(offsets, page)
    if (page.messages.length < ranges.length) return { ...pageOf(offsets, page), isAtEnd: false }
    return { ...pageOf(offsets, page, searched), isAtEnd: searched.isAtEnd }
  }

  /** Whether the key's value is so small, or missing, that a session may read several such at a time. */
  isSmallValue(name: string, key: string): boolean {
    return (this.#machine.streams.storeOf(name)?.get(key)?.bytes ?? 0) <= SMALL_VALUE_BYTES_MAX
  }

  async storedValue(name: string, key: string): Promise<StoredValue | null> {
    const found = this.#findValue(name, key)
    if (found === undefined) return null
    const message = await this.#values.read(found.store, found.row)
    return message === undefined ? await this.#readWithEntry(name, key) : { ...found.fields, message }
  }

  #findValue(
    name: string,
    key: string,
  ): { store: StoreView; row: CompactedRow; fields: Omit<StoredValue, 'message'> } | undefined {
    const store = this.store(name)
    const row = store.get(key)
    if (row === undefined) return undefined
    const expiresMs = this.#machine.streams.expiryOf(row)
    const { offset, wallMs } = row
    if (!Number.isFinite(expiresMs)) return { store, row, fields: { offset, wallMs } }
    // After an outage, a read may come before the entries that count the downtime and remove the value.
    const isExpired = expiresMs + EXPIRY_TOLERANCE_MS < (this.#options.replica.wallNow?.() ?? 0)
    return isExpired ? undefined : { store, row, fields: { offset, wallMs, expiresMs } }
  }

  async #readWithEntry(name: string, key: string): Promise<StoredValue | null> {
    const { plan, messages, lost } = await this.#reader.readPlanned(name, () => {
      const found = this.#findValue(name, key)
      if (found === undefined) return { ranges: [] }
      const { offset, index, position, wallMs, value } = found.row
      const resident = value !== undefined && { resident: { key, wallMs, value } }
      return { ranges: [{ partition: 0, offset, count: 1, index, position, ...resident }], found }
    })
    if (lost)
      throw new MeshError('OffsetGone', `the value of the key '${key}' of '${name}' is lost; set or delete the key`)
    if (plan.found === undefined) return null
    this.#values.noteAround(plan.found.store, plan.found.row)
    return { ...plan.found.fields, message: messages[0]!.message }
  }

  store(name: string): StoreView {
    const store = this.#machine.streams.storeOf(name)
    if (store !== undefined) return store
    if (this.#machine.streams.info(name) !== undefined) throw new MeshError('Precondition', notAStoreText(name))
    throw new MeshError('NotFound', streamNameProblem(name) ?? `there is no store '${name}'`)
  }

  /** Returns the download for which the reader's next read would wait, if any. */
  #download(name: string, cursor: StreamCursor): Promise<void> | undefined {
    const machine = this.#machine
    const plan = machine.bucket.current && machine.streams.planRead(name, cursor, 1, 1)
    return (
      plan?.sealed &&
      prefetchPartitions({ machine, reader: this.#options.segments() }, plan.sealed, PAGE_BYTES_MAX, () => plan.offsets)
    )
  }

  /** Plans only the first message. The reader of one key must not pay for a page of other keys' messages. */
  #planStart(name: string, cursor: StreamCursor): ReadPlan {
    return this.#plan(name, cursor, 1)
  }

  #plan(name: string, cursor: StreamCursor, countMax = PAGE_MESSAGES_MAX): ReadPlan {
    const plan = this.#machine.streams.planRead(name, cursor, bytesMaxOf(cursor), countMax)
    if (plan === undefined)
      throw this.#machine.streams.info(name) === undefined
        ? noSuchStreamError(this.#machine, name)
        : new MeshError('Precondition', replacedStreamText(name))
    if (plan.isIncomplete) throw incomplete(name)
    return plan
  }

  async #readKey(name: string, cursor: StreamCursor, key: string): Promise<CursorPage> {
    const machine = this.#machine
    const { maxKeys, partitions } = machine.streams.info(name)!
    if (maxKeys === undefined) throw new MeshError('Precondition', `the stream '${name}' does not keep keys`)
    const { offsets } = this.#planStart(name, cursor)
    const { keyEnd, ends = [] } = cursor
    const [from = 0, { next } = { next: 0 }] = [offsets[0], partitions[0]]
    if (keyEnd !== undefined && keyEnd >= next) throw messagesMissingError(name)
    const end = Math.max(from, Math.min(keyEnd === undefined ? next : keyEnd + 1, ends[0] ?? next))
    const source = { machine, reader: this.#reader }
    const last = keyEnd ?? machine.streams.lastOffsetOf(name, key)
    const chain = await readChain(source, { stream: name, key, from, end, last })
    // Plan the read again, to detect that the stream was replaced or trimmed while the key's messages were read.
    const now = this.#planStart(name, cursor)
    if ('earlier' in chain) return { offsets, ranges: [], messages: [], earlier: chain.earlier }
    if ('lostUntil' in chain) return gapAt(offsets, [0, from, Math.min(chain.lostUntil, end) - from])
    if (!chain.isWhole && now.gap !== undefined) return gapAt(offsets, now.gap)
    return pageOf(offsets, chain, { partition: 0, end })
  }
}

/**
 * Builds the answer to a read of a stream. `searched` says that a partition has no more messages for this reader below
 * the offset `searched.end`. The answer then tells the reader to skip to that offset.
 */
function pageOf(
  offsets: readonly number[],
  { messages, ranges, buffer }: PartitionPage,
  searched?: { readonly partition: number; readonly end: number },
): CursorPage {
  if (searched === undefined) return { offsets, messages, ranges, buffer }
  return { offsets, messages, buffer, ranges: [...ranges, [searched.partition, searched.end, 0]] }
}

function bytesMaxOf({ bytesMax = PAGE_BYTES_MAX }: StreamCursor): number {
  return Math.min(bytesMax, PAGE_BYTES_MAX)
}

function gapAt(offsets: readonly number[], gap: OffsetRange): CursorPage {
  return { offsets, ranges: [], messages: [], gap }
}

function incomplete(name: string): MeshError {
  return new MeshError(
    'OffsetGone',
    `'${name}' has discarded deletions that the reader has not seen; start again from its beginning`,
  )
}
