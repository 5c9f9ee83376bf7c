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
 * Called after a command on a queue has failed. If the cause is that the name belongs to a stream, returns that stream.
 * The replica is recent enough for the lookup, since it has already applied the failed command.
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
   * For each partition, the offset below which only the current value of each key is delivered. Used when a store or a
   * compacted stream is read from `first` or `last`. AMQP has no keys or tombstones, so a consumer could not tell by
   * itself which values are stale.
   */
  #snapshotAt: readonly number[] = []
  #pageBytes = 0

  constructor(view: SessionView, idPrefix: string, name: string, what: string) {
    this.name = name
    this.#view = view
    this.#idPrefix = idPrefix
    this.#what = what
  }

  /** The memory used by the page of messages that was read last. Holding any one of them keeps the whole page alive. */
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
      // For the start position `last`, find the newest current value, since the newest record may be a tombstone.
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
   * Returns the next messages, or none after `WAIT_MS`. Rejects with AmqpError 406 if the next messages were removed
   * from the stream or are lost. A loss that an operator has accepted causes no error.
   */
  async next(): Promise<StreamMessage[]> {
    const page = await this.#page(WAIT_MS)
    if (page.gap !== undefined && !page.isLossAccepted) throw this.#gapError(page.gap, await this.#isRemoved(page.gap))
    return this.#take(page)
  }

  /** Checks that the stream is still readable. Rejects like `next` if it was deleted or the user has lost access. */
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

  /**
   * Returns the offset of the partition's newest message that is still the current value of its key. A compacted stream
   * is searched backward from its end.
   */
  async #newestValueIn({ isCompacted, partitions }: StreamInfo, partition: number): Promise<number | undefined> {
    let newest = this.#view.partition(this.name, partition)?.newestValueOffset
    if (!isCompacted) return newest
    const [{ first }, beyondEnds] = [partitions[partition]!, partitions.map(() => Number.MAX_SAFE_INTEGER)]
    for (
      let end = this.#snapshotAt[partition]!, length = 16;
      newest === undefined && end > first;
      end -= length, length *= 16
    ) {
      for (let offset = Math.max(first, end - length); offset < end;) {
        const { offsets, ranges, gap } = await this.#page(0, beyondEnds.with(partition, offset))
        offset = offsets[partition]!
        for (const [number, from, count] of gap === undefined ? ranges : [gap]) {
          if (number !== partition) continue
          if (count > 0 && from < end) newest = Math.min(end, from + count) - 1
          offset = from + count
        }
        // If partitions were added meanwhile, give them a start offset beyond their end, so that the search skips them.
        while (beyondEnds.length < offsets.length) beyondEnds.push(Number.MAX_SAFE_INTEGER)
      }
    }
    return newest
  }

  #page(waitMs: number, offsets = this.#offsets): Promise<CursorPage> {
    // AMQP consumers never get tombstones. So the read need not fail if compaction has already removed some.
    const deletionsFrom = offsets.map(() => Number.MAX_SAFE_INTEGER)
    const cursor = { identity: this.#identity, offsets, snapshotAt: this.#snapshotAt, deletionsFrom, waitMs }
    return this.#view.readStream(this.name, cursor)
  }

  /** Returns the messages of a page, and advances the offsets past the page. */
  #take(page: CursorPage): StreamMessage[] {
    // Copy the messages. They may stay buffered for a long time, and views would keep whole log entries in memory.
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

  /** Whether a gap in the offsets was caused by retention. If not, its messages are lost on all nodes. */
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
