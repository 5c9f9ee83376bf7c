/**
 * Looks up the message bodies of deliveries. Most are in the recent entries that Raft caches. The others are read back
 * from the log, a few reads at a time. Each read also loads the entries after the wanted one, since a backlog is read
 * in order (idea 2 of docs/internals/ARCHITECTURE.md). Messages are views of entries, so no body is copied.
 */
import type { Entry } from '../../raft/index.ts'
import { FrameKind, logHeader, viewOf } from '../../wire/frame.ts'
import type { OutgoingDelivery } from '../../wire/frames/deliver.ts'
import type { HandlerError } from '../../wire/frames/error-table.ts'
import type { PartitionMessage } from '../../wire/frames/partition-page.ts'
import { isPublishKind } from '../../wire/frames/publish-header.ts'
import { settleFailure } from '../../wire/frames/settle.ts'
import { deliveredDestination } from '../../wire/model/destination.ts'
import {
  entryWallMs,
  lastOfTrailer,
  positionFrame,
  positionMessage,
  StoredFrame,
  TRANSACTION_ERRORS_AT,
} from '../machine/index.ts'
import { type DecodedBatch, type DecodedMessage, decodeBatch } from '../record-batches/stored-batch.ts'
import { READ_BYTES_MAX, ReadAhead } from './read-ahead.ts'

/** The maximum number of bytes of entries that are cached after a read, for consumers that follow close behind. */
const CACHE_BYTES_MAX = 16 * READ_BYTES_MAX
/** The maximum number of reads at a time. With more, the log's syncs could queue behind them in the thread pool. */
const READS_MAX = 2

/** Some bytes of an entry's data. Compaction shortens an entry, so its size tells whether they are still at `start`. */
export interface EntryPart {
  readonly entryBytes: number
  readonly start: number
  readonly bytes: number
}

export interface EntrySource {
  /** Returns the log entry with this index if Raft has it in memory. */
  entry(index: number): Entry | undefined
  /** Returns the last applied index. Entries up to this index are committed, so they will not change. */
  appliedIndex(): number
  /** Reads entries from `from` on, in order, applied or not. Entries that this node does not hold are left out. */
  readEntries(from: number, bytesMax: number): Promise<Entry[]>
  /** Reads some bytes of an entry's data, without verifying them. Undefined if they are not on disk. */
  readPart?(index: number, part: EntryPart): Promise<Buffer | undefined>
  /**
   * Fetches from a peer an entry that this node does not hold. Calls back with true when the entry can be read, or with
   * false when no message needs it any more.
   */
  recover(index: number, done: (isHeld: boolean) => void): void
  /** Whether the entry had stream messages and is lost on all members. `recover` still keeps waiting for it. */
  isLost?(index: number): boolean
}

export class BodyReader {
  readonly #source: EntrySource
  readonly #onFailure: (error: unknown) => void
  readonly #readAhead = new ReadAhead()
  readonly #cache = new Map<number, Entry>()
  #cacheBytes = 0
  #wasCacheUsed = false
  /**
   * The callbacks that wait for log entries to be loaded, by log index and in request order. The map is bounded, since
   * each consumer on this node has at most one callback.
   */
  readonly #waiting = new Map<number, ((isHeld: boolean) => void)[]>()
  readonly #reading = new Set<number>()
  /** Entries that this node does not hold and is fetching from other nodes. */
  readonly #recovering = new Set<number>()

  constructor(source: EntrySource, onFailure: (error: unknown) => void) {
    this.#source = source
    this.#onFailure = onFailure
  }

  /** Returns the entry if it is in memory. */
  get(index: number): Entry | undefined {
    const recent = this.#source.entry(index)
    if (recent !== undefined) return recent
    this.#wasCacheUsed = true
    return this.#cache.get(index)
  }

  /** Whether the entry is in memory because it was read back from the log. */
  wasRead(index: number): boolean {
    return this.#cache.has(index)
  }

  isLost(index: number): boolean {
    return this.#source.isLost?.(index) === true
  }

  dropUnused(): void {
    if (!this.#wasCacheUsed) {
      this.#cache.clear()
      this.#cacheBytes = 0
    }
    this.#wasCacheUsed = false
  }

  /**
   * Loads an entry that is not in memory, from the log or from a peer. Calls back with true once `get` can return it,
   * or with false if no message needs it any more.
   */
  fetch(index: number, done: (isHeld: boolean) => void): void {
    const waiting = this.#waiting.get(index)
    if (waiting !== undefined) {
      waiting.push(done)
      return
    }
    this.#waiting.set(index, [done])
    this.#next()
  }

  /** Resolves with the entry, or with undefined if no message needs it any more. */
  async entryAt(index: number): Promise<Entry | undefined> {
    for (;;) {
      const entry = this.get(index)
      if (entry !== undefined) return entry
      // Concurrent reads may evict the entry before it is used, so the lookup is repeated.
      if (!(await new Promise<boolean>((resolve) => this.fetch(index, resolve)))) return undefined
    }
  }

  /** Reads applied log entries from the index `from` on, without caching them. Skips entries that this node lacks. */
  async read(from: number, bytesMax: number = READ_BYTES_MAX): Promise<Entry[]> {
    const last = this.#source.appliedIndex()
    return (await this.#source.readEntries(from, bytesMax)).filter(({ index }) => index <= last)
  }

  /** Like `read`, but returns at most one entry, and takes it from memory if it is there. */
  async readOne(from: number): Promise<Entry[]> {
    const entry = this.get(from)
    return entry === undefined ? await this.read(from, 1) : [entry]
  }

  /** Resolves with undefined if the bytes cannot be read. A read of the whole entry then reports the cause. */
  async readPart(index: number, part: EntryPart): Promise<Buffer | undefined> {
    return await this.#source.readPart?.(index, part).catch(() => undefined)
  }

  #next(): void {
    for (const index of this.#waiting.keys()) {
      if (this.#reading.size >= READS_MAX) return
      if (this.#reading.has(index) || this.#recovering.has(index)) continue
      this.#reading.add(index)
      // Do not cache uncommitted entries, since another leader may replace them, even during the read. The requested
      // entry is always committed. If its index is above `appliedIndex`, it is being applied right now.
      const last = Math.max(index, this.#source.appliedIndex())
      const bytes = this.#readAhead.bytesFrom(index)
      this.#source
        .readEntries(index, bytes)
        .then((entries) => {
          const final = entries.filter((entry) => entry.index <= last)
          if (final.length > 0) this.#readAhead.ended(final.at(-1)!.index + 1, bytes)
          this.#fetched(index, final)
        })
        .catch(this.#onFailure)
    }
  }

  #fetched(index: number, entries: readonly Entry[]): void {
    for (const entry of entries) this.#addToCache(entry)
    this.#reading.delete(index)
    if (entries[0]?.index === index) this.#settle(index, true)
    else this.#recover(index)
    // A read loads several entries, so it may also satisfy callbacks that wait for other entries.
    for (const { index: other } of entries) {
      if (this.#waiting.has(other) && !this.#reading.has(other) && !this.#recovering.has(other))
        this.#settle(other, true)
    }
    this.#next()
  }

  #recover(index: number): void {
    this.#recovering.add(index)
    this.#source.recover(index, (isHeld) => {
      this.#recovering.delete(index)
      if (isHeld) this.#next()
      else this.#settle(index, false)
    })
  }

  #settle(index: number, isHeld: boolean): void {
    const callbacks = this.#waiting.get(index) ?? []
    this.#waiting.delete(index)
    for (const callback of callbacks) callback(isHeld)
  }

  #addToCache(entry: Entry): void {
    if (this.#cache.has(entry.index)) return
    this.#cache.set(entry.index, entry)
    this.#cacheBytes += entry.data.length
    // A Map iterates in the order of insertion, so the first entry is the oldest.
    for (const [index, oldest] of this.#cache) {
      if (this.#cacheBytes <= CACHE_BYTES_MAX || index === entry.index) return
      this.#cache.delete(index)
      this.#cacheBytes -= oldest.data.length
    }
  }
}

/** A reader decodes at most this many topics on its way to the one that it needs. Beyond that it uses `topicOffsets`. */
const TOPICS_PASSED_MAX = 32
/**
 * The offsets of the topics in an entry's frames, by the frame's number. All readers share them, since one frame may
 * have a message for each of thousands of clients, and each client has its own reader.
 */
const topicOffsets = new WeakMap<Entry, Map<number, Uint32Array>>()

/** Reads messages out of entries. Remembers the last frame, since the next delivery is often in the same one. */
export class MessageReader {
  #entry: Entry | undefined
  #view: DataView = new DataView(new ArrayBuffer(0))
  #frame: StoredFrame | undefined
  /** The decoded records of the current frame, if it is a stored Kafka batch from which a record has been read. */
  #decoded: DecodedBatch | undefined

  /**
   * Returns the consumer's error that is stored at `position` of an entry, as part of a failed settlement. Undefined if
   * the entry has no such error.
   */
  readError(entry: Entry, position: number): HandlerError | undefined {
    const view = viewOf(entry.data)
    const frame = StoredFrame.find(entry.data, view, positionFrame(position))
    if (frame === undefined) return undefined
    const number = positionMessage(position)
    return isPublishKind(logHeader.kind(view, frame.at))
      ? frame.messages.error(number - TRANSACTION_ERRORS_AT)
      : settleFailure(entry.data, view, frame.at, number)
  }

  /**
   * Returns the message at `position` of an entry. The machine has enqueued this message, so it is well formed. Returns
   * undefined if the message was removed from the entry by compaction, which happens only after it was settled or
   * dropped. A record of a stored batch is decoded, which may throw MeshError (see `decodeBatch`).
   */
  read(entry: Entry, position: number, attempt: number): OutgoingDelivery | undefined {
    const frame = this.#frameAt(entry, position)
    const i = positionMessage(position)
    const row = frame?.rowOf(i)
    if (row === undefined) return undefined
    if (!frame!.messages.isStoredBatch) return this.#deliveryOf(frame!, row, i, attempt)
    this.#decoded ??= decodeBatch(frame!.messages.message(0))
    return this.#deliveryOf(frame!, 0, i, attempt, this.#decoded.message(i))
  }

  /** Returns the `dedupId` of the message at `position` of an entry. Deliveries do not carry it. */
  readDedupId(entry: Entry, position: number): string | undefined {
    const frame = this.#frameAt(entry, position)
    const row = frame?.messages.hasDedupIds ? frame.rowOf(positionMessage(position)) : undefined
    return row === undefined ? undefined : frame!.messages.attributesOf(row)?.dedupId
  }

  /**
   * Returns the stored batch that has a record at `position` of an entry, without decoding it. Returns undefined if the
   * frame at that position is no stored batch, or was removed.
   */
  readStoredBatch(entry: Entry, position: number): PartitionMessage | undefined {
    const frame = this.#frameAt(entry, position)
    if (frame === undefined || !frame.messages.isStoredBatch) return undefined
    return { ...this.#deliveryOf(frame, 0, 0, 1), records: frame.messages.sequences }
  }

  #frameAt(entry: Entry, position: number): StoredFrame | undefined {
    if (entry !== this.#entry) {
      this.#entry = entry
      this.#view = viewOf(entry.data)
      this.#frame = undefined
    }
    const number = positionFrame(position)
    if (this.#frame?.number !== number) {
      this.#frame = StoredFrame.find(entry.data, this.#view, number)
      this.#decoded = undefined
    }
    return this.#frame
  }

  /**
   * Builds the delivery of a message. `i` is the message's number in the frame as published, and `row` is its number in
   * the frame as stored. `decoded` is given for a record of a Kafka batch.
   */
  #deliveryOf(frame: StoredFrame, row: number, i: number, attempt: number, decoded?: DecodedMessage): OutgoingDelivery {
    const { at, messages } = frame
    const view = this.#view
    const { topic, exchange } = deliveredDestination(this.#topicOf(frame, messages.topicNumber(row)))
    return {
      session: logHeader.session(view, at),
      sequence: logHeader.sequence(view, at) + i,
      wallMs: logHeader.kind(view, at) === FrameKind.backfill ? lastOfTrailer(view, at) : entryWallMs(view),
      topic,
      attempt,
      message: decoded?.message ?? messages.message(row),
      exchange,
      key: decoded?.key ?? messages.keyOf(row),
      priority: messages.priorityOf(row),
    }
  }

  #topicOf({ number, messages }: StoredFrame, topic: number): string {
    if (topic <= messages.decodedTopics + TOPICS_PASSED_MAX) return messages.topic(topic)
    const frames = topicOffsets.get(this.#entry!) ?? new Map<number, Uint32Array>()
    if (!frames.has(number)) topicOffsets.set(this.#entry!, frames.set(number, messages.topicOffsets()))
    return messages.topicAt(frames.get(number)![topic]!)
  }
}
