/**
 * One stream with small segments, so that seals happen all the time. Each process appends, follows the stream, and reads
 * older parts again. One group is consumed from the start. Another one starts late and pauses often, so it is fed from
 * segments. check/stream.ts checks the history.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import {
  type Client,
  connect,
  MeshError,
  type ReadOptions,
  type Stream,
  type StreamMessage,
} from '../../../client/index.ts'
import { fields } from '../../check/operations.ts'
import { checkStream, type Row } from '../../check/stream.ts'
import type { Completion, Json, Operation } from '../../history.ts'
import type { Random } from '../../random.ts'
import { completionOf } from '../../workers/completion.ts'
import type { ClientContext, GeneratorContext, OperationGenerator, Workload, WorkloadClient } from '../../workload.ts'
import { connectClient } from '../clients.ts'
import { DRAIN } from '../draining.ts'
import { inspect, padded } from '../padding.ts'
import { RecordingConsumer } from '../recording-consumer.ts'

export const STREAM = 'events'
export const BOUND_TOPIC = 'events.published'
const UNBOUND_TOPIC = 'appended'
export const SEGMENT_BYTES = [16_384, 32_768, 65_536]
const GROUPS = ['early', 'late'] as const
/**
 * The length limit of the group that starts late. It is low, so that the group needs many backfills. The limit must not
 * make it drop messages.
 */
const LATE_LENGTH_MAX = 40
/** The slot that consumes the late group, after this many of its operations. */
const LATE_SLOT = 1
const LATE_OPERATIONS = 20
const PAUSE_MS_MAX = 3_000
const PREFETCH = 20
/**
 * The sizes of the padding in message bodies, in bytes. A rare large message spans many pages, and may exceed a
 * segment.
 */
const PADDING = [0, 0, 30, 100, 300, 1_500]
const LARGE_PADDING_MAX = 70_000
/** All slots compete for one key. Other keys change after this many operations of a slot, so their chains are short. */
const HOT_KEY = 'hot'
const KEY_OPERATIONS = 30
/** How far before the end of the stream a new process begins to follow. */
const FOLLOW_BACK = 50
/** The most messages that one read returns before the drain, and that one history event lists. */
const READ_MAX = 100
/** The timeout and the polling interval of one drain operation, in milliseconds. */
const DRAIN_TIMEOUT_MS = 10_000
const POLL_MS = 100

type GroupName = (typeof GROUPS)[number]

export const stream: Workload = {
  name: 'stream',
  about: 'a stream with small segments: offsets have no gaps, all readers see one order, and groups miss nothing',
  concurrency: 5,
  rate: 60,
  minSuccesses: { append: 100, publish: 30, read: 20, messages: 300, settled: 100 },
  livenessOperation: 'append',

  async setup({ client, random }) {
    const events = client.stream(STREAM)
    const segmentBytes = random.pick(SEGMENT_BYTES)
    await events.declare({ bind: BOUND_TOPIC, retention: 'forever', keys: true, segmentBytes })
    await events.group('early').declare()
  },

  generator,

  async open(context) {
    const client = await connectClient(context)
    try {
      const { partitions } = await client.stream(STREAM).stats()
      return new StreamClient(client, context, Math.max(0, partitions[0]!.next - FOLLOW_BACK))
    } catch (error) {
      await client.close()
      throw error
    }
  },

  check: (history, { concurrency }) => checkStream(history, { concurrency, groups: GROUPS.map(queueOf) }),
}

function queueOf(group: GroupName): string {
  return `${STREAM}.${group}`
}

function generator({ random, concurrency }: GeneratorContext): OperationGenerator {
  const slots = Array.from({ length: concurrency }, (_, slot) => ({ rng: random.fork(`slot ${slot}`), done: 0 }))
  return {
    next(slot): Operation {
      const state = slots[slot]!
      const { rng } = state
      const done = state.done++
      const key = `key-${Math.floor(done / KEY_OPERATIONS)}`
      if (slot === LATE_SLOT && done >= LATE_OPERATIONS && rng.chance(0.04)) {
        return { f: 'join', value: { pauseMs: rng.below(PAUSE_MS_MAX) } }
      }
      if (rng.chance(0.12)) return { f: 'read', value: drawRead(rng, key) }
      const padding = rng.chance(0.005) ? rng.below(LARGE_PADDING_MAX) : rng.pick(PADDING)
      const message = { id: slot + concurrency * done, padding }
      if (rng.chance(0.25)) return { f: 'publish', value: message }
      if (rng.chance(0.5)) return { f: 'append', value: message }
      return { f: 'append', value: { ...message, key: rng.pick([HOT_KEY, key]), isConditional: rng.chance(0.8) } }
    },
    drain: () => [{ f: 'replay', value: null }, DRAIN],
  }
}

/** Draws the parameters of a read. `share` is its start, as a fraction of the stream's length. */
function drawRead(rng: Random, key: string): Json {
  const from = rng.pick(['first', 'saved', 'saved', 'offset', 'key'])
  const max = rng.between(1, READ_MAX)
  if (from === 'key') return { from, key, max: READ_MAX }
  return from === 'offset' ? { from, share: rng.below(101) / 100, max } : { from, max }
}

class StreamClient implements WorkloadClient {
  readonly #client: Client
  readonly #context: ClientContext
  readonly #stream: Stream
  readonly #consumers = new Map<GroupName, RecordingConsumer>()
  /** The last offset of each key, as far as this process knows. Conditional appends expect it. */
  readonly #lastOffsets = new Map<string, number | null>()
  /** The next offset for the reader that follows the end of the stream. */
  #followed: number
  #isFollowing = true
  /** Where the next read from the saved position begins. */
  #saved: { readonly from: ReadOptions['from']; readonly offset: number }
  #readers = 0

  constructor(client: Client, context: ClientContext, offset: number) {
    this.#client = client
    this.#context = context
    this.#stream = client.stream(STREAM)
    this.#followed = offset
    this.#saved = { from: { offset }, offset }
    if (context.slot % 2 === 0) this.#consumerOf('early')
    this.#follow()
  }

  async invoke({ f, value }: Operation): Promise<Completion> {
    try {
      switch (f) {
        case 'publish':
          await this.#client.publish(BOUND_TOPIC, padded({ id: fields(value).id! }, value))
          return { type: 'ok' }
        case 'append':
          return await this.#append(value)
        case 'read':
          return await this.#read(value)
        case 'join':
          await this.#declareLate()
          await this.#consumerOf('late').renew(sleep(Number(fields(value).pauseMs)))
          return { type: 'ok' }
        case 'replay':
          return await this.#replay()
        case 'drain':
          return await this.#drain()
        default:
          throw new RangeError(`no operation ${f}`)
      }
    } catch (error) {
      return completionOf(error)
    }
  }

  close(): Promise<void> {
    return this.#client.close()
  }

  /** The body has the expected offset, so that the checker knows it even if the outcome is indeterminate. */
  async #append(value: Json): Promise<Completion> {
    const { id, key, isConditional } = value as { id: number; key?: string; isConditional?: boolean }
    const condition = { ...(isConditional && { expectedOffset: this.#lastOffsets.get(key!) ?? null }) }
    const call = { id, ...(key !== undefined && { key }), ...condition }
    const topic = id % 2 === 0 ? BOUND_TOPIC : UNBOUND_TOPIC
    try {
      const { offset } = await this.#stream.append(topic, padded({ id, ...condition }, value), { key, ...condition })
      return { type: 'ok', value: { ...call, offset: offset ?? null } }
    } catch (error) {
      if (!(error instanceof MeshError && error.code === 'Conflict')) throw error
      this.#lastOffsets.set(key!, error.offset ?? null)
      return { ...completionOf(error), value: { ...call, actual: error.offset ?? null } }
    }
  }

  async #follow(): Promise<void> {
    const { emit, process } = this.#context
    const name = `follower ${process}`
    await emit(name, 'reading', { offset: this.#followed })
    try {
      for await (const message of this.#stream.read({ from: { offset: this.#followed } })) {
        await emit(name, 'messages', [rowOf(message)])
        if (message.key !== undefined) this.#lastOffsets.set(message.key, message.offset)
        this.#followed = message.offset + 1
      }
    } catch (error) {
      await emit(name, 'failed', { error: completionOf(error).error! })
    }
    this.#isFollowing = false
  }

  #read(value: Json): Promise<Completion> {
    const { from, key, share, max } = value as { from: string; key?: string; share?: number; max: number }
    if (from === 'saved') {
      return this.#record(this.#stream, this.#saved, max, ({ position, offset }) => {
        this.#saved = { from: { after: position }, offset: offset + 1 }
      })
    }
    const offset = Math.floor((share ?? 0) * this.#followed)
    return this.#record(this.#stream, { from: from === 'offset' ? { offset } : 'first', offset, key }, max)
  }

  /**
   * Reads the whole stream from one node. Each slot uses a different node, so the segments of all nodes are compared.
   */
  async #replay(): Promise<Completion> {
    const { connectOptions, slot } = this.#context
    const servers = [connectOptions.servers].flat().sort()
    const client = await connect({ ...connectOptions, servers: [servers[slot % servers.length]!] })
    try {
      return await this.#record(client.stream(STREAM), { from: 'first', offset: 0 }, Number.POSITIVE_INFINITY)
    } finally {
      await client.close()
    }
  }

  /** Records up to `max` messages of a new reader, which must begin at `offset`. */
  async #record(
    source: Stream,
    { from, key, offset }: Pick<ReadOptions, 'from' | 'key'> & { readonly offset: number },
    max: number,
    onMessage?: (message: StreamMessage) => void,
  ): Promise<Completion> {
    const { emit, process } = this.#context
    const reader = `reader ${process}#${++this.#readers}`
    await emit(reader, 'reading', { offset, ...(key !== undefined && { key }) })
    const rows: Row[] = []
    let count = 0
    try {
      for await (const message of source.read({ from, key, follow: false })) {
        onMessage?.(message)
        if (rows.push(rowOf(message)) === READ_MAX) await emit(reader, 'messages', rows.splice(0))
        if (++count === max) break
      }
    } finally {
      if (rows.length > 0) await emit(reader, 'messages', rows)
    }
    return { type: 'ok', value: { reader, isAtEnd: count < max } }
  }

  #declareLate(): Promise<void> {
    return this.#stream.group('late').declare({ start: 'first', maxLength: LATE_LENGTH_MAX, overflow: 'drop-oldest' })
  }

  #consumerOf(group: GroupName): RecordingConsumer {
    const { emit, process } = this.#context
    const queue = queueOf(group)
    const decide = () => ({ as: 'ack' }) as const
    const options = { client: this.#client, emit, queue, pattern: undefined, prefetch: PREFETCH, decide }
    return this.#consumers.getOrInsertComputed(
      group,
      () => new RecordingConsumer({ ...options, name: `${process} ${queue}` }),
    )
  }

  /** Waits until both groups and the follower have reached the end of the stream. */
  async #drain(): Promise<Completion> {
    await this.#declareLate()
    for (const group of GROUPS) this.#consumerOf(group)
    const lateMs = performance.now() + DRAIN_TIMEOUT_MS
    for (;;) {
      const { next } = (await this.#stream.stats({ consistent: true })).partitions[0]!
      const behind = this.#isFollowing && this.#followed < next ? [`the follower by ${next - this.#followed}`] : []
      for (const name of GROUPS) {
        const { ready, unsettled, delayed, group } = await this.#stream.group(name).stats({ consistent: true })
        const left = ready + unsettled + delayed + group!.lag
        if (left > 0) behind.push(`${queueOf(name)} by ${left}`)
      }
      if (behind.length === 0) return { type: 'ok' }
      if (performance.now() > lateMs) return { type: 'fail', error: `Behind: ${behind.join(', ')}` }
      await sleep(POLL_MS)
    }
  }
}

function rowOf(message: StreamMessage): Row {
  const { offset, key } = message
  const { fields, findings } = inspect(message)
  const { difference } = findings
  return {
    offset,
    id: null,
    ...fields,
    ...(key !== undefined && { key }),
    ...(difference !== undefined && { difference }),
  }
}
