/**
 * Order: some queues with one consumer at a time, and publishers that send bursts of messages without waiting for
 * confirmations. First attempts must be delivered in publish order, across all publishers. check/fifo.ts checks the
 * history.
 *
 * The first slots consume, one queue each. If a slot's process is retired or killed, the next process consumes under a
 * new session. The former consumer may still exist then, and could return messages that it never handled. So the queues
 * have a single active consumer.
 */
import type { Client, Message } from '../../client/index.ts'
import { checkFifo } from '../check/fifo.ts'
import { fields } from '../check/operations.ts'
import type { Completion, Json, Operation } from '../history.ts'
import { completionOf, completionOfBurst, type MessageOutcome } from '../workers/completion.ts'
import type { ClientContext, GeneratorContext, OperationGenerator, Workload, WorkloadClient } from '../workload.ts'
import { connectClient } from './clients.ts'
import { DRAIN, Drainer } from './draining.ts'
import { padded } from './padding.ts'
import { RecordingConsumer } from './recording-consumer.ts'

const PREFIX = 'fifo.'
const QUEUES = 2
/** The most messages that one operation publishes. */
const BURST_MAX = 8
const PREFETCH = 20
/**
 * One in this many messages is nacked once. It returns to its position, so that redeliveries mix with first deliveries.
 */
const NACKED = 20

export const fifo: Workload = {
  name: 'fifo',
  about: 'queues with one consumer at a time: first attempts come in the order of publishing',
  concurrency: 10,
  rate: 100,
  minSuccesses: { publish: 300, deliver: 1000, settled: 1000 },
  livenessOperation: 'publish',
  hasMixedSizes: true,

  async setup({ client }) {
    for (const queue of queues) {
      await client.queue(queue).declare({ singleActive: true })
      await client.queue(queue).bind(queue)
    }
  },

  generator,

  async open(context) {
    return new FifoClient(await connectClient(context), context)
  },

  check: (history, { concurrency }) => checkFifo(history, concurrency),
}

const queues = Array.from({ length: QUEUES }, (_, number) => `${PREFIX}${number}`)

function generator({ random, concurrency, drawShape }: GeneratorContext): OperationGenerator {
  const slots = Array.from({ length: concurrency }, (_, slot) => ({ rng: random.fork(`slot ${slot}`), published: 0 }))
  return {
    // Consumers publish too, so that their own publishes and deliveries are mixed.
    next(slot): Operation {
      const state = slots[slot]
      if (state === undefined) throw new RangeError(`no slot ${slot}`)
      const { rng } = state
      const queue = rng.pick(queues)
      const ids = Array.from({ length: rng.between(1, BURST_MAX) }, () => slot + concurrency * state.published++)
      return { f: 'publish', value: { queue, ids, ...(drawShape && { shapes: ids.map(drawShape) }) } }
    },
    drain: () => [DRAIN],
  }
}

class FifoClient implements WorkloadClient {
  readonly #client: Client
  readonly #drainer: Drainer

  constructor(client: Client, context: ClientContext) {
    const { emit, process, slot } = context
    this.#client = client
    const own = queues[slot]
    if (own !== undefined) {
      const name = `${process} ${own}`
      new RecordingConsumer({ client, emit, name, queue: own, pattern: own, prefetch: PREFETCH, decide })
    }
    // Prevent the drain from adding consumers, since the order can be checked only if each queue has a single consumer.
    const hasConsumer = () => true
    this.#drainer = new Drainer({ client, emit, context, prefix: PREFIX, hasConsumer })
  }

  async invoke({ f, value }: Operation): Promise<Completion> {
    if (f === 'drain') return this.#drainer.drain().catch(completionOf)
    const { queue, ids, shapes } = fields(value)
    const shapeOf = (i: number): Json => (Array.isArray(shapes) ? shapes[i] : null)
    const sent = (Array.isArray(ids) ? ids : []).map((id, i) => this.#publish(String(queue), id, shapeOf(i)))
    return completionOfBurst(await Promise.all(sent))
  }

  close(): Promise<void> {
    return this.#client.close()
  }

  async #publish(queue: string, id: Json, shape: Json): Promise<MessageOutcome> {
    try {
      await this.#client.publish(queue, padded({ id }, shape))
      return { id, type: 'ok' }
    } catch (error) {
      return { id, ...completionOf(error) }
    }
  }
}

function decide({ attempt }: Message, id: Json) {
  return { as: attempt === 1 && Number(id) % NACKED === 0 ? 'nack' : 'ack' } as const
}
