/**
 * Serves the readers of streams. A reader is no replicated state: it asks its own node for the messages from an offset
 * on, and the node holds the query while there are none.
 */
import type { Clock, Entry } from '../../../raft/index.ts'
import { joinParts } from '../../../wire/collections/byte-parts.ts'
import { MeshError } from '../../../wire/errors.ts'
import { encodeDeliverFrame, type OutgoingDelivery } from '../../../wire/frames/deliver.ts'
import { rowBytes } from '../../../wire/frames/split.ts'
import { streamNameProblem } from '../../../wire/model/names.ts'
import type { OffsetRange, StreamCursor, StreamInfo, StreamPage } from '../../../wire/model/stream.ts'
import { type BodyReader, MessageReader } from '../../group/body-reader.ts'
import type { Machine, ReadPlan, SealedRange } from '../../machine/index.ts'
import type { SegmentReader } from '../../streams/segment-reader.ts'

/** The limits of one answer. A larger message is alone in its answer. */
const PAGE_BYTES_MAX = 512 * 1024
const PAGE_MESSAGES_MAX = 4_096
/** The longest time for which a query is held. So the query of a client that has gone does not stay. */
const WAIT_MS_MAX = 5_000

/** How long a read waits for an entry that is fetched from a peer. The peers may have sealed and dropped it. */
const ENTRY_WAIT_MS = 2_000

export interface StreamReadsOptions {
  readonly group: { readonly machine: Pick<Machine, 'planRead' | 'stream' | 'findTime'>; readonly isAlone: boolean }
  readonly bodies: BodyReader
  readonly segments: () => SegmentReader
  readonly clock: Clock
}

export class StreamReads {
  readonly #options: StreamReadsOptions
  /** The entries that are being read or fetched, so that repeated queries share one wait. */
  readonly #entries = new Map<number, Promise<Entry | undefined>>()
  /** For each stream, the functions that end the waits of its readers. */
  readonly #waiting = new Map<string, Set<() => void>>()

  constructor(options: StreamReadsOptions) {
    this.#options = options
  }

  get #machine(): StreamReadsOptions['group']['machine'] {
    return this.#options.group.machine
  }

  /** Describes the stream, with the offsets at this time of the wall clock. */
  async infoAt(name: string, wallMs: number): Promise<StreamInfo> {
    const info = this.#machine.stream(name)
    if (info === undefined) throw noStream(name)
    const offsetsAtTime: number[] = []
    for (const [number, found] of this.#machine.findTime(name, wallMs)!.entries()) {
      const offset = typeof found === 'number' ? found : await this.#options.segments().offsetAtTime(found, wallMs)
      offsetsAtTime.push(Math.max(offset, info.partitions[number]!.first))
    }
    return { ...info, offsetsAtTime }
  }

  /** Calls `done` as soon as a read would have a result or an error, and after the cursor's `waitMs` at the latest. */
  whenReadable(name: string, cursor: StreamCursor, done: () => void): void {
    const plan = this.#machine.planRead(name, cursor, 1, 1)
    if (plan === undefined || (plan.gap ?? plan.sealed) !== undefined || plan.runs.length > 0) return done()
    if (cursor.ends?.every((end, partition) => plan.offsets[partition]! >= end)) return done()
    const waiting = this.#waiting.get(name) ?? new Set()
    const end = () => {
      cancel()
      waiting.delete(end)
      if (waiting.size === 0) this.#waiting.delete(name)
      done()
    }
    const cancel = this.#options.clock.setTimer(Math.min(cursor.waitMs, WAIT_MS_MAX), end)
    this.#waiting.set(name, waiting.add(end))
  }

  /** The stream has new messages, or was deleted. */
  wake(name: string): void {
    for (const end of [...(this.#waiting.get(name) ?? [])]) end()
  }

  /** Ends all waits. */
  stop(): void {
    for (const name of [...this.#waiting.keys()]) this.wake(name)
  }

  async read(name: string, cursor: StreamCursor): Promise<StreamPage> {
    const plan = this.#plan(name, cursor)
    const { offsets, gap, sealed } = plan
    if (gap !== undefined) return { offsets, ranges: [], gap }
    const { messages, ranges, missing } = await (sealed ? this.#readSealed(sealed) : this.#bodiesOf(plan))
    if (messages.length > 0) return { offsets, ranges, messages: joinParts(encodeDeliverFrame(0, 0, 0, messages)) }
    if (missing === undefined) return { offsets, ranges }
    // Meanwhile the messages may have been sealed, or removed.
    const now = this.#plan(name, cursor)
    const isMoved = now.sealed?.segment.name !== sealed?.segment.name || now.offsets[missing[0]] !== missing[1]
    if (isMoved || now.gap !== undefined) return this.read(name, cursor)
    if (sealed !== undefined || this.#options.group.isAlone) return { offsets, ranges, gap: missing }
    throw new MeshError('Overloaded', `this node lacks the next messages of the stream '${name}', and is fetching them`)
  }

  #plan(name: string, cursor: StreamCursor): ReadPlan {
    const plan = this.#machine.planRead(name, cursor, PAGE_BYTES_MAX, PAGE_MESSAGES_MAX)
    if (plan === undefined) throw this.#machine.stream(name) === undefined ? noStream(name) : replaced(name)
    return plan
  }

  async #readSealed({ partition, segment, offset: from, end }: SealedRange): Promise<Bodies> {
    const read = await this.#options.segments().read(segment, from, PAGE_BYTES_MAX, PAGE_MESSAGES_MAX)
    if (!('runs' in read)) {
      return { messages: [], ranges: [], missing: [partition, from, Math.min(end, read.lostUntil) - from] }
    }
    const messages: OutgoingDelivery[] = []
    for (const { offset, count, session, sequence, publishedMs: wallMs, envelope, ...run } of read.runs) {
      const { topic, exchange, key, priority } = envelope
      for (let i = Math.max(0, from - offset); i < Math.min(count, end - offset); i++) {
        const message = run.messages![i]!
        messages.push({ session, sequence: sequence + i, wallMs, topic, attempt: 1, message, exchange, key, priority })
      }
    }
    return { messages, ranges: [[partition, from, messages.length]] }
  }

  /** Undefined if this node does not hold the entry, and no peer has sent it in time. */
  #entryAt(index: number): Promise<Entry | undefined> {
    const { bodies, clock } = this.#options
    const reading = this.#entries.get(index) ?? bodies.entryAt(index).finally(() => this.#entries.delete(index))
    this.#entries.set(index, reading)
    return new Promise((resolve) => {
      // The only member fetches nothing, so its answer is final however long its disk takes.
      const cancel = this.#options.group.isAlone ? undefined : clock.setTimer(ENTRY_WAIT_MS, () => resolve(undefined))
      void reading.then(resolve).finally(cancel)
    })
  }

  /** Reads up to the first message that the log does not have. */
  async #bodiesOf({ runs }: ReadPlan): Promise<Bodies> {
    const reader = new MessageReader()
    const messages: OutgoingDelivery[] = []
    const ranges: [partition: number, offset: number, count: number][] = []
    let bytes = 0
    for (const { partition, offset, count, index, position } of runs) {
      const entry = this.#options.bodies.get(index) ?? (await this.#entryAt(index))
      for (let i = 0; i < count; i++) {
        const message = entry && reader.read(entry, position + i, 1)
        if (message === undefined) return { messages, ranges, missing: [partition, offset + i, count - i] }
        bytes += rowBytes(message.message, message.topic, message.key) + (message.exchange?.length ?? 0)
        if (bytes > PAGE_BYTES_MAX && messages.length > 0) return { messages, ranges }
        // A view would keep its whole entry in memory, and a page may need thousands of entries.
        const isSparse = SPARSE_FACTOR * count * message.message.length < entry!.data.length
        messages.push(isSparse ? { ...message, message: new Uint8Array(message.message) } : message)
        const last = ranges.at(-1)
        if (last?.[0] === partition) last[2]++
        else ranges.push([partition, offset + i, 1])
      }
    }
    return { messages, ranges }
  }
}

/** A message is copied if its entry is this many times larger than its run. */
const SPARSE_FACTOR = 32

interface Bodies {
  readonly messages: readonly OutgoingDelivery[]
  readonly ranges: readonly OffsetRange[]
  readonly missing?: OffsetRange
}

export function noStream(name: string): MeshError {
  return new MeshError('NotFound', streamNameProblem(name) ?? `there is no stream '${name}'`)
}

function replaced(name: string): MeshError {
  return new MeshError(
    'Precondition',
    `the stream '${name}' was created again or restored, so its offsets have changed`,
  )
}
