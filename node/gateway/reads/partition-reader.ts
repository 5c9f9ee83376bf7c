/**
 * The one reader of the messages of streams, for the SDK and all adapters. It loads messages from the log or from
 * segment files, leaves out deleted and aborted ones, and tells apart messages that were trimmed during a read, that
 * this node is still fetching, and that are lost. It checks no permission and encodes nothing.
 */

import type { Clock, Entry } from '../../../raft/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import type { OutgoingDelivery } from '../../../wire/frames/deliver.ts'
import type { PartitionMessage, PartitionPage, PartitionRead } from '../../../wire/frames/partition-page.ts'
import { rowBytes } from '../../../wire/frames/split.ts'
import { noSuchStreamText, type OffsetRange } from '../../../wire/model/stream.ts'
import type { LogRange } from '../../../wire/redis/results.ts'
import { inTurn } from '../../base/in-turn.ts'
import { nextTurn, runInSlices, TimeSlice } from '../../base/time-slice.ts'
import { STEP_BYTES, WriteScheduler } from '../../base/write-scheduler.ts'
import {
  decodedBytesOf,
  isInSpans,
  isLossAccepted,
  type Machine,
  type PartitionView,
  type PlannedRange,
  type ReadPlan,
  type SealedRange,
  type StreamSegment,
  spanAround,
} from '../../machine/index.ts'
import { codecOf } from '../../record-batches/format.ts'
import { type BodyReader, MessageReader } from '../../replica/body-reader.ts'
import { isSkippedWhole, readDecoded } from '../../streams/decoded-read.ts'
import { PartitionWatch, type StreamListener } from '../../streams/partition-watch.ts'
import type { StoredRange } from '../../streams/record.ts'
import type { SegmentReader } from '../../streams/segment-reader.ts'
import { residentMessageOf, valueTooLargeError } from './resident-values.ts'

/** The most bytes and messages in one answer to a read of a stream. A larger message gets an answer of its own. */
export const PAGE_BYTES_MAX = 512 * 1024
export const PAGE_MESSAGES_MAX = 4_096

/**
 * How long a read of a stream waits for a log entry that is fetched from a peer. The wait is limited because the entry
 * may never come: the peers may have sealed its messages into a segment, and dropped the entry.
 */
const ENTRY_WAIT_MS = 2_000
/**
 * Messages are copied out of their log entry if the entry's size exceeds their size by more than this factor. Otherwise
 * the answer would keep a large, mostly unused entry in memory.
 */
const SPARSE_FACTOR = 32
/** The most ranges of messages that `readPinned` reads from the log in one batch. */
const RANGES_PER_READ = 1_024
/** The delay before a failed read from the bucket is retried. It applies to readers that do not wait for downloads. */
const BUCKET_RETRY_MS = 500
const NO_BYTES = new Uint8Array(0)

export interface PartitionReaderOptions {
  readonly replica: {
    readonly machine: Pick<Machine, 'streams' | 'bucket' | 'redis'>
    readonly isAlone: boolean
    wallNow?(): number
  }
  readonly bodies: BodyReader
  readonly segments: () => SegmentReader
  readonly clock: Clock
}

/** Where a reader's next messages are stored: in a segment file, or still in the Raft log. */
type Plan = Pick<ReadPlan, 'ranges' | 'sealed'>

interface Bodies extends Pick<PartitionPage, 'messages' | 'ranges' | 'buffer'> {
  /** The first stored range of messages that the read got from a segment. Undefined if it read from the log. */
  readonly record?: StoredRange | undefined
  /** The offsets of the messages that this node lacks, if the read has stopped at such messages. */
  readonly missing?: OffsetRange
  /** True if the messages in `missing` are lost on all members, so they cannot be fetched. */
  readonly isLost?: boolean
}

export interface AcceptedLoss {
  readonly offset: number
  readonly lostUntil: number
}

export class PartitionReader {
  readonly #writes: WriteScheduler
  readonly #options: PartitionReaderOptions
  /** The pending reads of log entries from disk or from a peer, by log index, so that repeated queries share them. */
  readonly #entries = new Map<number, Promise<Entry | undefined>>()
  readonly #watch = new PartitionWatch(() => this.#options.replica.machine.streams)
  #messageReader: WeakRef<MessageReader> | undefined

  constructor(options: PartitionReaderOptions, writes = new WriteScheduler(options.clock)) {
    this.#options = options
    this.#writes = writes
  }

  /**
   * Reads the next messages of one partition. Rejects with NotFound if the stream is gone, with OffsetGone if the
   * offset was removed, and with Overloaded while this node fetches the first message from a peer.
   */
  read({
    stream,
    streamId,
    partition,
    offset,
    end,
    bytesMax,
    withAborted,
    codecs,
    download,
  }: PartitionRead): Promise<PartitionPage> {
    const most = Math.min(bytesMax, PAGE_BYTES_MAX)
    const plan = () => {
      const view = this.#viewOf(stream, partition)
      if (view.streamId !== streamId) throw noSuchStreamError(this.#options.replica.machine, stream)
      if (offset < view.offsets.first)
        throw new MeshError('OffsetGone', `the offset ${offset} of '${stream}' has been removed`)
      return view.plan(offset, end, most, PAGE_MESSAGES_MAX, withAborted)
    }
    if (download === undefined || this.#options.replica.machine.bucket.current === undefined)
      return this.readPlanned(stream, plan, most, codecs)
    return this.#readWithoutWaiting(plan, { stream, bytesMax: most, codecs, download })
  }

  async #readWithoutWaiting(
    makePlan: () => Plan,
    { stream, bytesMax, codecs, download }: Pick<PartitionRead, 'stream' | 'bytesMax' | 'codecs' | 'download'>,
  ): Promise<PartitionPage> {
    const { clock, segments } = this.#options
    const { sealed } = makePlan()
    const downloading = sealed && segments().prefetch(sealed.segment, sealed.offset, bytesMax, download)
    if (downloading !== undefined) return { messages: [], ranges: [], pending: (retry) => void downloading.then(retry) }
    return await this.readPlanned(stream, makePlan, bytesMax, codecs).catch((error: unknown) => {
      if (sealed?.segment.object === undefined || (error as MeshError).code !== 'Overloaded') throw error
      return {
        messages: [],
        ranges: [],
        pending: (retry) => void clock.setTimer(BUCKET_RETRY_MS, retry),
      }
    })
  }

  /**
   * Calls `makePlan` to locate messages in the current state, and reads them. Returns the plan and the messages, which
   * may be fewer than planned. Rejects with Overloaded while this node fetches the first message from a peer. A stored
   * batch is decoded unless `codecs` lists its compression codec (see `PartitionRead`).
   */
  async readPlanned<Made extends Plan>(
    stream: string,
    makePlan: () => Made,
    bytesMax = PAGE_BYTES_MAX,
    codecs?: readonly number[],
  ): Promise<PartitionPage & Pick<Bodies, 'record'> & { readonly plan: Made }> {
    let plan!: Made
    const { missing, isLost, ...page } = await inTurn(this.#writes, () => {
      plan = makePlan()
      return plan.sealed ? this.#sealed(plan.sealed, bytesMax, codecs) : this.#logged(plan.ranges, codecs, bytesMax)
    })
    if (page.ranges.length > 0 || missing === undefined) return { ...page, plan }
    // The first message was not where the plan said. It may have been sealed or removed during the read, so plan again,
    // and retry if the new plan begins elsewhere.
    if (startOf(makePlan()) !== startOf(plan)) return this.readPlanned(stream, makePlan, bytesMax, codecs)
    if (!isLost) throw messagesMissingError(stream)
    const isLossAccepted = plan.sealed !== undefined && this.isLossAccepted(plan.sealed.segment)
    return { ...page, plan, lost: missing, ...(isLossAccepted && { isLossAccepted }) }
  }

  isLossAccepted({ name }: StreamSegment): boolean {
    return isLossAccepted(this.#options.replica.machine.bucket.segment(name))
  }

  /**
   * Reads all of these messages from the log. The state may no longer refer to them, so the caller must have pinned
   * them against log compaction. `onBytes` gets the size of each message, and may throw to end the read. Rejects with
   * OffsetGone if a message is lost on all members. Whenever a log entry has not come in time, but is still being
   * fetched, the read goes on if `mayWait` returns true.
   */
  async readPinned(
    ranges: readonly LogRange[],
    onBytes?: (bytes: number) => void,
    mayWait?: () => boolean,
  ): Promise<Uint8Array[]> {
    const messages: Uint8Array[] = []
    const left = ranges.map(({ index, position, count }) => ({ partition: 0, offset: 0, index, position, count }))
    for (let first = 0; first < left.length;) {
      const page = await inTurn(this.#writes, () => this.#logged(left.slice(first, first + RANGES_PER_READ)))
      if (page.isLost)
        throw new MeshError('OffsetGone', 'a message is lost permanently: its log entry is damaged on every node')
      if (page.messages.length === 0 && !(this.#entries.has(left[first]!.index) && mayWait?.()))
        throw new MeshError('Overloaded', 'this node does not have the message any more')
      for (const { message } of page.messages) {
        onBytes?.(message.length)
        messages.push(message)
        left[first]!.position++
        if (--left[first]!.count === 0) first++
      }
    }
    return messages
  }

  /**
   * Yields the stored ranges of messages at the offsets `first` to `end` (exclusive) of a stream segment. The caller
   * must have pinned the segment, so that its file is not deleted meanwhile. Rejects with OffsetGone at lost messages,
   * unless their loss was accepted.
   */
  async *pinnedRanges(segment: StreamSegment, first: number, end: number): AsyncIterable<StoredRange | AcceptedLoss> {
    const size = decodedBytesOf(segment) / (segment.next - segment.first)
    for (let offset = first; offset < end;) {
      const bytes = Math.min(PAGE_BYTES_MAX, Math.ceil((end - offset) * (size + 128)))
      const read = await readDecoded(this.#options.segments(), {
        segment,
        offset,
        bytesMax: bytes,
        countMax: end - offset,
      })
      if (!('ranges' in read) && this.isLossAccepted(segment)) {
        yield { offset, lostUntil: read.lostUntil }
        offset = read.lostUntil
        continue
      }
      if (!('ranges' in read)) {
        // The segment's pages could not be read. This means damage only if the state still has the segment. A node that
        // is short of disk space deletes the files of removed segments even while a read has pinned them.
        const isKept = this.#options.replica.machine.streams.segments().some(({ name }) => name === segment.name)
        if (!isKept) throw new MeshError('Overloaded', 'the entries were trimmed while they were read')
        throw new MeshError('OffsetGone', `the offsets ${offset} to ${read.lostUntil - 1} are damaged on all nodes`)
      }
      for (const range of read.ranges) {
        if (offset < end) yield range
        offset = range.offset + range.count
      }
    }
  }

  async latestTimestamp(stream: string, partition: number): Promise<number> {
    return await runInSlices(this.#options.clock, this.#viewOf(stream, partition).latestTimestamp())
  }

  async findTimestamp(stream: string, partition: number, timestampMs: number): Promise<number> {
    const found = await runInSlices(this.#options.clock, this.#viewOf(stream, partition).findTimestamp(timestampMs))
    if (typeof found === 'number') return found
    const offset = await this.#options.segments().offsetAtTime(found, timestampMs, 'timestampMs')
    return Math.max(offset, this.#viewOf(stream, partition).offsets.first)
  }

  /**
   * Calls `onChange` after each change of the stream. When the node stops, calls `onChange(true)`. Returns a function
   * that cancels the calls.
   */
  watch(name: string, onChange: StreamListener): () => void {
    return this.#watch.add(name, onChange)
  }

  /** Wakes the stream's waiting readers. Call it when the stream has new messages or was deleted. */
  wake(name: string): void {
    this.#watch.notify(name)
  }

  /** Wakes all waiting readers. Call it when an installed checkpoint has replaced the state. */
  wakeAll(): void {
    this.#watch.notifyAll(false)
  }

  /** Ends the long polls of all readers that wait for new messages in a stream. */
  stop(): void {
    this.#watch.notifyAll(true)
  }

  #viewOf(stream: string, partition: number): PartitionView {
    const view = this.#options.replica.machine.streams.partition(stream, partition)
    if (view === undefined) throw noSuchStreamError(this.#options.replica.machine, stream)
    return view
  }

  async #sealed(
    { partition, segment, offset: from, end, skipped }: SealedRange,
    bytesMax: number,
    codecs: readonly number[] | undefined,
  ): Promise<Bodies> {
    const keepsBatch = (range: StoredRange) => {
      const { offset, count, batch } = range
      if (offset >= end || isSkippedWhole(range, skipped)) return true
      const isWhole = offset >= from && offset + count <= Math.min(end, spanAround(skipped, offset)[1])
      return isWhole && accepts(codecs, batch!)
    }
    const read = await readDecoded(this.#options.segments(), {
      segment,
      offset: from,
      bytesMax,
      countMax: PAGE_MESSAGES_MAX,
      keepsBatch,
      prefersBatches: codecs !== undefined,
    })
    if (!('ranges' in read)) {
      return {
        messages: [],
        ranges: [],
        missing: [partition, from, Math.min(end, read.lostUntil) - from],
        isLost: true,
      }
    }
    const messages: PartitionMessage[] = []
    const ranges: Ranges = []
    for (const range of read.ranges) {
      const { offset, count } = range
      for (let first = Math.max(from, offset), last = 0; first < Math.min(end, offset + count); first = last) {
        last = Math.min(end, offset + count, spanAround(skipped, first)[1])
        const isPassed = range.isMarker || isInSpans(skipped, first)
        if (!isPassed && range.batch !== undefined)
          messages.push({ ...messageOf(range, 0), message: range.batch, records: count })
        else if (!isPassed) for (let i = first; i < last; i++) messages.push(messageOf(range, i - offset))
        addRange(ranges, partition, isPassed ? last : first, isPassed ? 0 : last - first)
      }
    }
    return { messages, ranges, record: read.ranges[0], buffer: read.buffer }
  }

  /** Reads stream messages from the Raft log, up to the first missing one. A tombstone becomes an empty message. */
  async #logged(
    planned: readonly PlannedRange[],
    codecs?: readonly number[],
    bytesMax = PAGE_BYTES_MAX,
  ): Promise<Bodies> {
    const reader = this.#sharedMessageReader()
    let slice: TimeSlice | undefined
    const messages: PartitionMessage[] = []
    const ranges: Ranges = []
    let bytes = 0
    for (const { partition, offset, count, index, position, tombstone, resident } of planned) {
      const inline = resident
        ? await residentMessageOf(this.#options.clock, resident, offset)
        : tombstone && tombstoneOf(tombstone, offset)
      if (resident && inline === undefined) {
        if (messages.length > 0) break
        throw valueTooLargeError(resident.key)
      }
      if (count === 0) addRange(ranges, partition, offset, 0)
      const needsEntry = !inline && count > 0
      let entry = needsEntry ? this.#options.bodies.get(index) : undefined
      if (needsEntry && entry === undefined) {
        entry = await this.#entryAt(index)
        await this.#resume(Math.min(bytesMax, entry?.data.length ?? 0))
      }
      const batch = entry && reader.readStoredBatch(entry, position)
      if (batch?.records === count && accepts(codecs, batch.message)) {
        bytes += pageBytesOf(batch)
        if (bytes > bytesMax && messages.length > 0) break
        this.#writes.spend(STEP_BYTES + batch.message.length)
        messages.push(withoutSparseView(batch, entry!, 1))
        addRange(ranges, partition, offset, count)
        continue
      }
      // Yield to the event loop while decoding stored batches. Even a small answer can take long, since each of its
      // messages may come from a different batch. Also yield before the first batch, because a caller may read many
      // pages in a row.
      if (batch !== undefined && slice?.isOver !== false) {
        await nextTurn(this.#options.clock)
        await this.#resume(batch.message.length + count * STEP_BYTES)
        slice = new TimeSlice(this.#options.clock)
      }
      for (let i = 0; i < count; i++) {
        const message = inline ?? (entry && reader.read(entry, position + i, 1))
        if (message === undefined)
          return { messages, ranges, missing: [partition, offset + i, count - i], isLost: this.#isLost(index) }
        bytes += pageBytesOf(message)
        if (bytes > bytesMax && messages.length > 0) return { messages, ranges }
        this.#writes.spend(STEP_BYTES + message.message.length)
        messages.push(entry === undefined || batch !== undefined ? message : withoutSparseView(message, entry, count))
        addRange(ranges, partition, offset + i, 1)
      }
    }
    return { messages, ranges }
  }

  /** Many reads may have waited for the same event. They go on in turns, by an estimate of their remaining work. */
  #resume(bytes: number): Promise<void> {
    return inTurn(this.#writes, () => this.#writes.spend(bytes))
  }

  /**
   * Reads share a reader, since it remembers the last frame. That frame may have a message for each of thousands of
   * clients. The reference is weak, because the reader keeps the frame's entry in memory.
   */
  #sharedMessageReader(): MessageReader {
    const known = this.#messageReader?.deref()
    if (known !== undefined) return known
    const reader = new MessageReader()
    this.#messageReader = new WeakRef(reader)
    return reader
  }

  #isLost(index: number): boolean {
    return this.#options.replica.isAlone || this.#options.bodies.isLost(index)
  }

  /** Resolves with the log entry, or with undefined if this node does not have it and no peer has sent it in time. */
  #entryAt(index: number): Promise<Entry | undefined> {
    const { bodies, clock } = this.#options
    if (bodies.isLost(index)) return Promise.resolve(undefined)
    const reading = this.#entries.get(index) ?? bodies.entryAt(index).finally(() => this.#entries.delete(index))
    this.#entries.set(index, reading)
    return new Promise((resolve) => {
      // A single-node cluster has no peer to wait for, so it needs no timeout, however slow its disk is.
      const cancel = this.#options.replica.isAlone ? undefined : clock.setTimer(ENTRY_WAIT_MS, () => resolve(undefined))
      void reading.then(resolve).finally(cancel)
    })
  }
}

/** `codecs` lists the compression codecs that the reader accepts without decoding (see `PartitionRead`). */
function accepts(codecs: readonly number[] | undefined, batch: Uint8Array): boolean {
  return codecs?.includes(codecOf(batch)) === true
}

/**
 * Returns a copy of a message's bytes if the read uses only a small part of the log entry. That part is estimated as
 * `count` messages of this size. A view would keep the whole entry in memory, and one answer may use thousands of
 * entries.
 */
function withoutSparseView(message: PartitionMessage, entry: Entry, count: number): PartitionMessage {
  const isSparse = SPARSE_FACTOR * count * message.message.length < entry.data.length
  return isSparse ? { ...message, message: new Uint8Array(message.message) } : message
}

function startOf({ sealed, ranges }: Plan): string {
  const first = sealed ?? ranges[0]
  return `${sealed?.segment.name} ${first?.partition} ${first?.offset}`
}

/** A reader is not registered in the cluster, so a Redis script may convert its stream at any time. */
export function noSuchStreamError({ redis }: Pick<Machine, 'redis'>, name: string): MeshError {
  const resident = `'${name}' is a Redis stream in memory, which other protocols cannot read; a Redis script may have moved it there`
  return new MeshError('NotFound', redis.formOf(name) === 'stream' ? resident : noSuchStreamText(name))
}

export function messagesMissingError(name: string): MeshError {
  return new MeshError('Overloaded', `this node lacks the next messages of the stream '${name}', and is fetching them`)
}

type Ranges = [partition: number, offset: number, count: number][]

function addRange(ranges: Ranges, partition: number, offset: number, count: number): void {
  const last = ranges.at(-1)
  if (last?.[0] === partition && last[2] === 0) ranges[ranges.length - 1] = [partition, offset, count]
  else if (last?.[0] === partition && last[1] + last[2] === offset) last[2] += count
  else ranges.push([partition, offset, count])
}

export function pageBytesOf({ message, topic, key, exchange }: OutgoingDelivery): number {
  return rowBytes(message, topic, key) + (exchange?.length ?? 0)
}

function messageOf(range: StoredRange, i: number): OutgoingDelivery {
  const { session, sequence, publishedMs: wallMs, messages } = range
  const { topic, exchange, key, priority } = range.envelope
  return { session, sequence: sequence + i, wallMs, topic, attempt: 1, message: messages![i]!, exchange, key, priority }
}

function tombstoneOf({ key, wallMs }: NonNullable<PlannedRange['tombstone']>, offset: number): OutgoingDelivery {
  return { session: 0, sequence: offset, wallMs, topic: '', attempt: 1, message: NO_BYTES, key }
}
