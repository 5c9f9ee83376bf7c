/**
 * Serves the readers of streams. A reader is no replicated state: it asks its own node for the messages from an offset
 * on, and the node holds the query while there are none.
 */
import type { Clock } from '../../../raft/index.ts'
import { joinParts } from '../../../wire/collections/byte-parts.ts'
import { MeshError } from '../../../wire/errors.ts'
import { encodeDeliverFrame, type OutgoingDelivery } from '../../../wire/frames/deliver.ts'
import { rowBytes } from '../../../wire/frames/split.ts'
import { streamNameProblem } from '../../../wire/model/names.ts'
import type { OffsetRange, StreamCursor, StreamPage } from '../../../wire/model/stream.ts'
import { type BodyReader, MessageReader } from '../../group/body-reader.ts'
import type { Machine, ReadPlan } from '../../machine/index.ts'

/** The limits of one answer. A larger message is alone in its answer. */
const PAGE_BYTES_MAX = 512 * 1024
const PAGE_MESSAGES_MAX = 4_096
/** The longest time for which a query is held. So the query of a client that has gone does not stay. */
const WAIT_MS_MAX = 5_000

type Streams = Pick<Machine, 'planRead' | 'stream'>

export class StreamReads {
  readonly #machine: Streams
  readonly #bodies: BodyReader
  readonly #clock: Clock
  /** For each stream, the functions that end the waits of its readers. */
  readonly #waiting = new Map<string, Set<() => void>>()

  constructor(machine: Streams, bodies: BodyReader, clock: Clock) {
    this.#machine = machine
    this.#bodies = bodies
    this.#clock = clock
  }

  /** Calls `done` as soon as a read would have a result or an error, and after the cursor's `waitMs` at the latest. */
  whenReadable(name: string, cursor: StreamCursor, done: () => void): void {
    const plan = this.#machine.planRead(name, cursor, 1, 1)
    if (plan === undefined || plan.gap !== undefined || plan.runs.length > 0) return done()
    if (cursor.ends?.every((end, partition) => plan.offsets[partition]! >= end)) return done()
    const waiting = this.#waiting.get(name) ?? new Set()
    const end = () => {
      cancel()
      waiting.delete(end)
      if (waiting.size === 0) this.#waiting.delete(name)
      done()
    }
    const cancel = this.#clock.setTimer(Math.min(cursor.waitMs, WAIT_MS_MAX), end)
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
    const plan = this.#machine.planRead(name, cursor, PAGE_BYTES_MAX, PAGE_MESSAGES_MAX)
    if (plan === undefined) throw this.#machine.stream(name) === undefined ? noStream(name) : replaced(name)
    const { offsets } = plan
    if (plan.gap !== undefined) return { offsets, ranges: [], gap: plan.gap }
    const { messages, ranges, missing } = await this.#bodiesOf(plan)
    if (messages.length > 0) return { offsets, ranges, messages: joinParts(encodeDeliverFrame(0, 0, 0, messages)) }
    return { offsets, ranges, ...(missing && { gap: missing }) }
  }

  /**
   * Reads up to the first message that the log no longer has. Retention has removed it in a later state than that of the
   * plan, or the only node has lost it.
   */
  async #bodiesOf({ runs }: ReadPlan): Promise<Bodies> {
    const reader = new MessageReader()
    const messages: OutgoingDelivery[] = []
    const ranges: [partition: number, offset: number, count: number][] = []
    let bytes = 0
    for (const { partition, offset, count, index, position } of runs) {
      const entry = this.#bodies.get(index) ?? (await this.#bodies.entryAt(index))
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
