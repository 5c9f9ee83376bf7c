/** Reads a stream for one AMQP consumer, in pages (one batch of messages per read). */
import type { OutgoingDelivery } from '../../../../wire/frames/deliver.ts'
import type { CursorPage } from '../../../../wire/frames/partition-page.ts'
import { allDeadLetterRecords } from '../../../../wire/message/dead-letter-history.ts'
import {
  endsOf,
  keepsLatestOnly,
  type OffsetRange,
  OLDEST_OFFSET,
  type StreamCounts,
  type StreamInfo,
} from '../../../../wire/model/stream.ts'
import type { SessionView } from '../../shared/session-view.ts'
import { AmqpError } from '../codec/errors.ts'
import { hasCode } from '../errors.ts'
import type { StreamStart } from '../mapping/stream-arguments.ts'

/** How long a read of the stream waits for new messages before it returns none, milliseconds. */
const WAIT_MS = 2_000

/** The memory that a message takes in addition to its bytes. */
const MESSAGE_OVERHEAD_BYTES = 256

export interface StreamMessage {
  readonly id: string
  readonly row: OutgoingDelivery
  readonly offset: number
  /** The message's partition. Undefined if the stream has only one partition. */
  readonly partition: number | undefined
}

/**
 * Returns the stream of this name if a command on a queue has failed because the name is that of a stream. The lookup
 * needs no wait, since the replica has already applied the failed command.
 */
export function streamBehind(view: SessionView, name: string, error: unknown): StreamCounts | undefined {
  return hasCode(error, 'NotFound') ? view.streamCounts(name) : undefined
}

export class StreamReader {
  readonly name: string
  readonly #view: SessionView
  /** The prefix of all message ids in this cluster. The rest of an id is a session and a sequence number. */
  readonly #idPrefix: string
  /** The text that names the stream in error messages. */
  readonly #what: string
  #identity = ''
  /** The next offset of each partition. */
  #offsets: readonly number[] = []
  /**
   * In a store or a compacted stream that is read from `first` or `last`: the offset of each partition below which only the
   * current values are delivered. AMQP has no keys or tombstones, so a consumer could not tell which values are stale.
   */
  #snapshotAt: readonly number[] = []
  #pageBytes = 0

  constructor(view: SessionView, idPrefix: string, name: string, what: string) {
    this.name = name
    this.#view = view
    this.#idPrefix = idPrefix
    this.#what = what
  }

  /** The memory that the last page takes. A single message of the page keeps all of the page's bytes in memory. */
  get pageBytes(): number {
    return this.#pageBytes
  }

  get isOffloaded(): boolean {
    return this.#view.streamMetadata(this.name)?.offload === true
  }

  /** Moves the offsets back, so that `next` reads these messages again. They are the unsent rest of the last page. */
  rewind(messages: readonly StreamMessage[]): void {
    const offsets = [...this.#offsets]
    for (const { offset, partition = 0 } of messages) offsets[partition] = Math.min(offsets[partition]!, offset)
    this.#offsets = offsets
  }

  /**
   * Determines the start offsets, and returns the first messages without waiting for any. Rejects with AmqpError or
   * MeshError.
   */
  async open(start: StreamStart): Promise<StreamMessage[]> {
    const info = await this.#view.streamInfo(
      this.name,
      typeof start === 'object' && 'timeMs' in start ? start.timeMs : undefined,
    )
    this.#identity = info.identity
    this.#offsets = this.#offsetsOf(start, info)
    if (keepsLatestOnly(info) && (start === 'first' || start === 'last')) {
      this.#snapshotAt = info.partitions.map((each) => endsOf(each).stable)
      // The newest record may be a tombstone, so `last` is the newest value that is still current.
      for (const [i, end] of start === 'last' ? this.#snapshotAt.entries() : [])
        this.#offsets = this.#offsets.with(i, Math.min(end, (await this.#newestValueIn(info, i)) ?? end))
    }
    for (;;) {
      const page = await this.#page(0)
      if (page.gap === undefined || page.isLossAccepted) return this.#take(page)
      const [gone, isRemoved] = [page.gap[0], await this.#isRemoved(page.gap)]
      // As in RabbitMQ, a consumer whose start has been removed begins at the oldest message.
      if (!isRemoved || this.#offsets[gone] === OLDEST_OFFSET) throw this.#gapError(page.gap, isRemoved)
      this.#offsets = this.#offsets.with(gone, OLDEST_OFFSET)
    }
  }

  /**
   * Returns the next messages, or none after `WAIT_MS`. Rejects with AmqpError 406 if they are removed or lost, unless
   * an operator has accepted the loss.
   */
  async next(): Promise<StreamMessage[]> {
    const page = await this.#page(WAIT_MS)
    if (page.gap !== undefined && !page.isLossAccepted) throw this.#gapError(page.gap, await this.#isRemoved(page.gap))
    return this.#take(page)
  }

  /** Reads nothing, but rejects as `next` does if the stream was deleted, or the user may no longer read it. */
  async check(): Promise<void> {
    const offsets = this.#offsets.map(() => Number.MAX_SAFE_INTEGER)
    const cursor = { identity: this.#identity, offsets, ends: offsets, waitMs: 0 }
    await this.#view.readStream(this.name, cursor)
  }

  #offsetsOf(start: StreamStart, { partitions, offsetsAtTime }: StreamInfo): readonly number[] {
    if (start === 'first') return partitions.map(() => OLDEST_OFFSET)
    if (start === 'last') return partitions.map((each) => Math.max(each.first, endsOf(each).readableEnd - 1))
    if (start === 'next') return partitions.map((each) => endsOf(each).stable)
    if ('timeMs' in start) return offsetsAtTime!
    if (partitions.length === 1) return [start.offset]
    const why = `it has ${partitions.length} partitions, each with its own offsets`
    throw new AmqpError(406, `invalid arg 'x-stream-offset' for ${this.#what}: ${why}`)
  }

  /** Returns the offset of a partition's newest current value. A compacted stream is searched from its end backward. */
  async #newestValueIn({ isCompacted, partitions }: StreamInfo, partition: number): Promise<number | undefined> {
    let newest = this.#view.partition(this.name, partition)?.newestValueOffset
    if (!isCompacted) return newest
    const [{ first }, beyondEnds] = [partitions[partition]!, partitions.map(() => Number.MAX_SAFE_INTEGER)]
    for (
      let end = this.#snapshotAt[partition]!, length = 16;
      newest === undefined && end > first;
      end -= length, length *= 16
    ) {
      for (let offset = Math.max(first, end - length); offset < end; ) {
        const { offsets, ranges, gap } = await this.#page(0, beyondEnds.with(partition, offset))
        offset = offsets[partition]!
        for (const [number, from, count] of gap === undefined ? ranges : [gap]) {
          if (number !== partition) continue
          if (count > 0 && from < end) newest = Math.min(end, from + count) - 1
          offset = from + count
        }
        // If the stream has got more partitions, start those past their ends so that the search skips them.
        while (beyondEnds.length < offsets.length) beyondEnds.push(Number.MAX_SAFE_INTEGER)
      }
    }
    return newest
  }

  #page(waitMs: number, offsets = this.#offsets): Promise<CursorPage> {
    // A consumer gets no tombstones, so it misses nothing when the cleaner removes some.
    const deletionsFrom = offsets.map(() => Number.MAX_SAFE_INTEGER)
    const cursor = { identity: this.#identity, offsets, snapshotAt: this.#snapshotAt, deletionsFrom, waitMs }
    return this.#view.readStream(this.name, cursor)
  }

  /** Returns the messages of a page, and advances the offsets past the page. */
  #take(page: CursorPage): StreamMessage[] {
    // The messages are copied, since a page may wait for long, and would keep whole log entries in memory.
    const bytes = new Uint8Array(page.messages.reduce((sum, { message }) => sum + message.length, 0))
    let end = 0
    const rows = page.messages.map((row) => {
      bytes.set(row.message, end)
      end += row.message.length
      const message = bytes.subarray(end - row.message.length, end)
      return { ...row, message, deaths: allDeadLetterRecords(message, row.deaths) }
    })
    const offsets = [...page.offsets]
    const messages: StreamMessage[] = []
    for (const [number, first, count] of page.ranges) {
      const partition = offsets.length > 1 ? number : undefined
      for (let offset = first; offset < first + count; offset++) {
        const row = rows[messages.length]!
        messages.push({ id: `${this.#idPrefix}${row.session}-${row.sequence}`, row, offset, partition })
      }
      offsets[number] = first + count
    }
    if (page.gap !== undefined) offsets[page.gap[0]] = page.gap[1] + page.gap[2]
    this.#offsets = offsets
    this.#pageBytes = bytes.length + MESSAGE_OVERHEAD_BYTES * rows.length
    // A store's tombstones (empty messages that mark deleted keys) are left out, since AMQP cannot express them.
    return page.isAtEnd === undefined ? messages : messages.filter(({ row }) => row.message.length > 0)
  }

  /** Whether retention has removed the messages of this gap in the offsets. Otherwise all nodes have lost them. */
  async #isRemoved([partition, offset]: OffsetRange): Promise<boolean> {
    return offset < ((await this.#view.streamInfo(this.name)).partitions[partition]?.first ?? 0)
  }

  #gapError([partition, offset, count]: OffsetRange, isRemoved: boolean): AmqpError {
    const offsets = `the offsets ${offset} to ${offset + count - 1}`
    if (isRemoved)
      return new AmqpError(406, `${offsets} were removed before the consumer got them from stream ${this.#what}`)
    const next = this.#offsets.length > 1 ? `in partition ${partition}` : `continue at ${offset + count}`
    return new AmqpError(406, `${offsets} are lost on all nodes (${next}), in stream ${this.#what}`)
  }
}
