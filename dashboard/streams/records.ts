/** Reads the records of a stream forwards or backwards from any offsets, with the partitions merged by time. */

import type { Client, StreamMessage } from '../../client/browser.ts'
import { RawClient } from '../../client/raw/index.ts'
import { messagesOf } from '../../client/stream/stream-message.ts'
import { endsOf, offsetsAfter, type StreamInfo } from '../../wire/model/stream.ts'
import { merge } from '../merge.ts'

/** The first reads of all partitions together cover about this many offsets. Each further read covers twice as many. */
const FIRST_WIDTH = 24
/** A backward read holds a range in memory. It gives up a range with more bytes than this, and tries a shorter one. */
const RANGE_BYTES_MAX = 1024 * 1024

const ids = new Intl.Collator('en', { numeric: true })

/** Orders messages by timestamp, and within one millisecond by id, which keeps the order of each publisher. */
export function byTime(a: StreamMessage, b: StreamMessage): number {
  return a.timestamp.getTime() - b.timestamp.getTime() || ids.compare(a.id, b.id)
}

/** The records that a stream had at one moment. Each list of offsets has one for every partition. */
export class Records {
  readonly info: StreamInfo
  readonly firsts: readonly number[]
  /** The end offset of each partition. It excludes open transactions, for which a read would wait. */
  readonly ends: readonly number[]
  readonly #raw: RawClient
  readonly #signal: AbortSignal

  /** Queries the stream's current offsets. With `timeMs`, `offsetsAt` skips what the node's index rules out. */
  static async open(client: Client, name: string, signal: AbortSignal, timeMs?: number): Promise<Records> {
    const raw = RawClient.of(client)
    const info = await raw.query('stream', {
      name,
      consistent: true,
      countWaitMs: 0,
      ...(timeMs !== undefined && { timeMs, byTimestamp: true }),
    })
    return new Records(raw, info as StreamInfo, signal)
  }

  private constructor(raw: RawClient, info: StreamInfo, signal: AbortSignal) {
    this.info = info
    this.firsts = info.partitions.map(({ first }) => first)
    this.ends = info.partitions.map((each) => Math.max(each.first, endsOf(each).readableEnd))
    this.#raw = raw
    this.#signal = signal
  }

  /** Clamps each offset to its partition's range. A missing offset, of a partition added later, becomes the first. */
  clamp(offsets: readonly number[]): number[] {
    return this.firsts.map((first, partition) =>
      Math.min(Math.max(first, offsets[partition] ?? 0), this.ends[partition]!),
    )
  }

  /**
   * Finds the first record at or after the time in each partition, or in `only` one, as Kafka's ListOffsets does. A
   * record of Kafka has its own timestamp. Pass the time that `open` got.
   */
  offsetsAt(timeMs: number, only?: number): Promise<number[]> {
    const find = async (start: number, partition: number): Promise<number> => {
      if (partition !== (only ?? partition)) return start
      const end = this.ends[partition]!
      for await (const message of this.#forwards(partition, start, end, 1))
        if (((message.kafka ?? message).timestamp?.getTime() ?? -1) >= timeMs) return message.offset
      return end
    }
    return Promise.all(this.clamp(this.info.offsetsAtTime ?? []).map(find))
  }

  /** Yields the records from `starts` up to `ends` (exclusive), of all partitions or of `only` one. */
  read(
    order: 'oldest' | 'newest',
    starts: readonly number[],
    ends: readonly number[],
    only?: number,
  ): AsyncGenerator<StreamMessage, void> {
    const partitions = [...this.firsts.keys()].filter((each) => each === (only ?? each) && starts[each]! < ends[each]!)
    const width = Math.ceil(FIRST_WIDTH / partitions.length)
    const read = order === 'oldest' ? this.#forwards : this.#backwards
    const lists = partitions.map((each) => read.call(this, each, starts[each]!, ends[each]!, width))
    return merge(lists, order === 'oldest' ? byTime : (a, b) => byTime(b, a))
  }

  async *#forwards(partition: number, start: number, end: number, width: number): AsyncGenerator<StreamMessage> {
    for (; start < end; width *= 2) {
      const { messages, reached } = await this.#range(partition, start, Math.min(end, start + width))
      yield* messages
      start = reached
    }
  }

  /** Reads backwards in ranges, as nodes only read forwards. The width adapts to compaction and transaction gaps. */
  async *#backwards(partition: number, first: number, end: number, width: number): AsyncGenerator<StreamMessage> {
    while (first < end) {
      const start = Math.max(first, end - width)
      const { messages, reached, bytes } = await this.#range(partition, start, end)
      if (reached < end) {
        width = Math.ceil((end - reached) / 2)
        continue
      }
      yield* messages.reverse()
      end = start
      if (bytes < RANGE_BYTES_MAX / 2) width *= 2
    }
  }

  async #range(
    partition: number,
    start: number,
    end: number,
  ): Promise<{ messages: StreamMessage[]; reached: number; bytes: number }> {
    const { stream: name, identity, completeFrom, partitions } = this.info
    const { idPrefix } = this.#raw
    // To read only one partition, set the cursor's offsets for all other partitions to their ends.
    const at = (offset: number): number[] => partitions.map(({ next }, each) => (each === partition ? offset : next))
    const range = { messages: [] as StreamMessage[], reached: start, bytes: 0 }
    while (range.reached < end && range.bytes < RANGE_BYTES_MAX) {
      this.#signal.throwIfAborted()
      const cursor = {
        identity,
        offsets: at(range.reached),
        ends: at(end),
        waitMs: 1_000,
        ...(completeFrom && { deletionsFrom: completeFrom }),
      }
      const page = await this.#raw.query('readStream', { name, cursor })
      const messages = messagesOf(page, idPrefix + identity, idPrefix) as StreamMessage[]
      range.messages = range.messages.concat(
        messages.filter((each) => each.partition === partition && each.offset < end),
      )
      range.reached = Math.min(end, offsetsAfter(page.gap ? { ...page, ranges: [page.gap] } : page)[partition]!)
      range.bytes += page.messages?.length ?? 0
    }
    return range
  }
}
