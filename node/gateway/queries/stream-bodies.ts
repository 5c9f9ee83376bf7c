/** Reads the bodies of stream messages, from the log or from segment files. */
import type { Clock, Entry } from '../../../raft/index.ts'
import type { OutgoingDelivery } from '../../../wire/frames/deliver.ts'
import { rowBytes } from '../../../wire/frames/split.ts'
import type { OffsetRange } from '../../../wire/model/stream.ts'
import { isInSpans, type PlannedRun, type SealedRange, spanAround } from '../../machine/index.ts'
import { type BodyReader, MessageReader } from '../../replica/body-reader.ts'
import type { StoredRun } from '../../streams/record.ts'
import type { SegmentReader } from '../../streams/segment-reader.ts'

/** The limits of one answer. A larger message gets an answer of its own. */
export const PAGE_BYTES_MAX = 512 * 1024
export const PAGE_MESSAGES_MAX = 4_096

/** How long a read waits for an entry that is fetched from a peer. The peers may have sealed and dropped it. */
const ENTRY_WAIT_MS = 2_000
/** A message is copied out of its log entry if the entry is more than this many times larger than the message's run. */
const SPARSE_FACTOR = 32
const NO_BYTES = new Uint8Array(0)

export interface StreamBodiesOptions {
  readonly replica: { readonly isAlone: boolean }
  readonly bodies: BodyReader
  readonly segments: () => SegmentReader
  readonly clock: Clock
}

export interface Bodies {
  readonly messages: readonly OutgoingDelivery[]
  readonly ranges: readonly OffsetRange[]
  /** Set if the read stopped at messages that this node does not have. */
  readonly missing?: OffsetRange
  /** Whether no other member has the log entry of the missing messages either. */
  readonly isLost?: boolean
}

export class StreamBodies {
  readonly #options: StreamBodiesOptions
  /** The entries that are being read or fetched, so that repeated queries share one wait. */
  readonly #entries = new Map<number, Promise<Entry | undefined>>()

  constructor(options: StreamBodiesOptions) {
    this.#options = options
  }

  async sealed(
    { partition, segment, offset: from, end, skipped }: SealedRange,
    bytesMax = PAGE_BYTES_MAX,
  ): Promise<Bodies> {
    const read = await this.#options.segments().read(segment, from, bytesMax, PAGE_MESSAGES_MAX)
    if (!('runs' in read)) {
      return { messages: [], ranges: [], missing: [partition, from, Math.min(end, read.lostUntil) - from] }
    }
    const messages: OutgoingDelivery[] = []
    const ranges: Ranges = []
    for (const run of read.runs) {
      const { offset, count } = run
      for (let first = Math.max(from, offset), last = 0; first < Math.min(end, offset + count); first = last) {
        last = Math.min(end, offset + count, spanAround(skipped, first)[1])
        const isPassed = run.isMarker || isInSpans(skipped, first)
        if (!isPassed) for (let i = first; i < last; i++) messages.push(messageOf(run, i - offset))
        addRange(ranges, partition, isPassed ? last : first, isPassed ? 0 : last - first)
      }
    }
    return { messages, ranges }
  }

  /**
   * Reads the runs from the log, and stops at the first missing message. A tombstone becomes a message without bytes.
   */
  async logged(runs: readonly PlannedRun[]): Promise<Bodies> {
    const reader = new MessageReader()
    const messages: OutgoingDelivery[] = []
    const ranges: Ranges = []
    let bytes = 0
    for (const { partition, offset, count, index, position, tombstone } of runs) {
      if (count === 0) addRange(ranges, partition, offset, 0)
      const entry =
        tombstone || count === 0 ? undefined : (this.#options.bodies.get(index) ?? (await this.#entryAt(index)))
      for (let i = 0; i < count; i++) {
        const message = tombstone ? tombstoneOf(tombstone, offset) : entry && reader.read(entry, position + i, 1)
        if (message === undefined)
          return { messages, ranges, missing: [partition, offset + i, count - i], isLost: this.#isLost(index) }
        bytes += pageBytesOf(message)
        if (bytes > PAGE_BYTES_MAX && messages.length > 0) return { messages, ranges }
        // A view would keep its whole entry in memory, and one answer may draw on thousands of entries.
        const isSparse = entry !== undefined && SPARSE_FACTOR * count * message.message.length < entry.data.length
        messages.push(isSparse ? { ...message, message: new Uint8Array(message.message) } : message)
        addRange(ranges, partition, offset + i, 1)
      }
    }
    return { messages, ranges }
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

export function messageOf(run: StoredRun, i: number): OutgoingDelivery {
  const { session, sequence, publishedMs: wallMs, messages } = run
  const { topic, exchange, key, priority } = run.envelope
  return { session, sequence: sequence + i, wallMs, topic, attempt: 1, message: messages![i]!, exchange, key, priority }
}

function tombstoneOf({ key, wallMs }: NonNullable<PlannedRun['tombstone']>, offset: number): OutgoingDelivery {
  return { session: 0, sequence: offset, wallMs, topic: '', attempt: 1, message: NO_BYTES, key }
}
