/**
 * One queue, many publishers, competing consumers: every confirmed message must be delivered, none may be stored twice,
 * and none may be unexpected. Half of the processes consume by a subscription, the others call `receive` occasionally.
 * Some messages are large, and some are nacked at their first attempt. check/accounting.ts checks the history.
 */
import { type Client, MeshError, type Message } from '../../client/index.ts'
import { checkAccounting } from '../check/accounting.ts'
import { fields } from '../check/operations.ts'
import type { Completion, Json, Operation } from '../history.ts'
import { completionOf } from '../workers/completion.ts'
import type { ClientContext, GeneratorContext, OperationGenerator, Workload, WorkloadClient } from '../workload.ts'
import { connectClient } from './clients.ts'
import { DRAIN, Drainer } from './draining.ts'
import { inspect, padded } from './padding.ts'
import { RecordingConsumer } from './recording-consumer.ts'

const PREFIX = 'queue.'
const QUEUE = `${PREFIX}jobs`
const TOPIC = 'jobs.new'
const PREFETCH = 10
/** The share of receives among the operations of a process without a subscription. */
const RECEIVES = 0.3
const RECEIVE_MAX = 8
const RECEIVE_WAIT_MS = 500
/**
 * The sizes of the padding in message bodies, in bytes. Most messages are small, some fill a good part of a frame, and
 * a few need an entry of their own.
 */
const PADDING = [0, 0, 0, 0, 0, 0, 100, 100, 2_000, 60_000]
/** One in this many messages is nacked once. */
const NACKED = 16
const NACK_DELAY_MS = 50

export const queue: Workload = {
  name: 'queue',
  about: 'one queue: every acknowledged message is delivered, none is stored twice or unexpected',
  concurrency: 10,
  rate: 200,
  minSuccesses: { publish: 500, deliver: 500, settled: 500, receive: 50 },
  livenessOperation: 'publish',
  hasMixedSizes: true,

  async setup({ client }) {
    await client.queue(QUEUE).declare()
    await client.queue(QUEUE).bind('jobs.*')
  },

  generator,

  async open(context) {
    return new QueueClient(await connectClient(context), context)
  },

  check: (history, { concurrency }) => checkAccounting(history, { concurrency }),
}

function generator({ random, concurrency, drawShape }: GeneratorContext): OperationGenerator {
  const slots = Array.from({ length: concurrency }, (_, slot) => ({ rng: random.fork(`slot ${slot}`), published: 0 }))
  return {
    next(slot): Operation {
      const state = slots[slot]
      if (state === undefined) throw new RangeError(`no slot ${slot}`)
      if (!isSubscriber(slot) && state.rng.chance(RECEIVES)) {
        return {
          f: 'receive',
          value: { max: state.rng.between(1, RECEIVE_MAX), waitMs: state.rng.below(RECEIVE_WAIT_MS) },
        }
      }
      const id = slot + concurrency * state.published++
      return { f: 'publish', value: { id, padding: state.rng.pick(PADDING), ...drawShape?.() } }
    },
    drain: () => [DRAIN],
  }
}

function isSubscriber(slot: number): boolean {
  return slot % 2 === 0
}

class QueueClient implements WorkloadClient {
  readonly #client: Client
  readonly #context: ClientContext
  readonly #drainer: Drainer

  constructor(client: Client, context: ClientContext) {
    const { emit, process, slot } = context
    this.#client = client
    this.#context = context
    if (isSubscriber(slot)) {
      const name = `${process} ${QUEUE}`
      new RecordingConsumer({ client, emit, name, queue: QUEUE, pattern: 'jobs.*', prefetch: PREFETCH, decide })
    }
    const hasConsumer = (name: string) => isSubscriber(slot) && name === QUEUE
    this.#drainer = new Drainer({ client, emit, context, prefix: PREFIX, hasConsumer })
  }

  async invoke({ f, value }: Operation): Promise<Completion> {
    try {
      if (f === 'drain') return await this.#drainer.drain()
      if (f === 'receive') return await this.#receive(value)
      const { id = null } = fields(value)
      const { id: message } = await this.#client.publish(TOPIC, padded({ id }, value))
      return { type: 'ok', value: { id, message } }
    } catch (error) {
      return completionOf(error)
    }
  }

  close(): Promise<void> {
    return this.#client.close()
  }

  async #receive(value: Json): Promise<Completion> {
    const { max, waitMs } = fields(value)
    const messages = await this.#client.queue(QUEUE).receive({ max: Number(max), waitMs: Number(waitMs) })
    await Promise.all(messages.map((message) => this.#settle(message)))
    return { type: 'ok', value: { messages: messages.map(({ id }) => id) } }
  }

  /** Settles a message, and records each step before it happens, like recording-consumer.ts. */
  async #settle(message: Message): Promise<void> {
    const { emit, process } = this.#context
    const consumer = `${process} receive`
    const body = inspect(message)
    const { id = null } = body.fields
    const which = { queue: QUEUE, message: message.id, attempt: message.attempt }
    await emit(consumer, 'deliver', { ...which, id, topic: message.topic, ...body.findings })
    const { as } = decide(message, id)
    await emit(consumer, 'settle', { ...which, as })
    try {
      await (as === 'ack' ? message.ack() : message.nack({ delayMs: NACK_DELAY_MS }))
      await emit(consumer, 'settled', which)
    } catch (error) {
      if (!(error instanceof MeshError)) throw error
      await emit(consumer, 'lost', { ...which, error: error.code })
    }
  }
}

function decide({ attempt }: Message, id: Json) {
  return attempt === 1 && Number(id) % NACKED === 0
    ? ({ as: 'nack', delayMs: NACK_DELAY_MS } as const)
    : ({ as: 'ack' } as const)
}
