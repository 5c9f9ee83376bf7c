/**
 * Publishes that must be stored exactly once, whatever breaks. Each process publishes through a relay that cuts its
 * connection: in the middle of a frame, between the frame and its confirmation, or in the middle of the confirmation,
 * several times for one publish. The client reconnects to another server, so its session moves all the time. Sometimes
 * the client stays disconnected until its session has expired. check/exactly-once.ts checks the history.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect } from '../../client/index.ts'
import { checkExactlyOnce } from '../check/exactly-once.ts'
import { fields } from '../check/operations.ts'
import type { Completion, Json, Operation } from '../history.ts'
import type { Random } from '../random.ts'
import { completionOf, completionOfBurst, type MessageOutcome } from '../workers/completion.ts'
import type { ClientContext, GeneratorContext, OperationGenerator, Workload, WorkloadClient } from '../workload.ts'
import { connectAll, declareAll } from './clients.ts'
import { DRAIN, Drainer } from './draining.ts'
import { padded } from './padding.ts'
import { RecordingConsumer } from './recording-consumer.ts'
import { type Cut, Relay } from './relay.ts'

const QUEUE = 'exactly-once.stored'
const TOPIC = 'exactly.once'
const PREFETCH = 50
const SESSION_LEASE_MS = 3_000
/** How long a client stays disconnected to make its session expire. */
const AWAY_MS = SESSION_LEASE_MS + 1_500
/**
 * The publish timeout is longer than `AWAY_MS`, so that a publish that was not sent yet can continue in the next
 * session.
 */
const PUBLISH_TIMEOUT_MS = 12_000
/** The connections never live long enough for the client to reset its reconnect delay, so the delay must stay short. */
const RECONNECT = { initialMs: 10, maxMs: 200 }
const SIZES = [10, 10, 300, 5_000, 40_000]
const MESSAGES_MAX = 8

export const exactlyOnce: Workload = {
  name: 'exactly-once',
  about: 'connections are cut at every byte, sessions move and expire: each publish is stored once',
  concurrency: 6,
  rate: 60,
  minSuccesses: { publish: 100, settled: 200, cut: 30 },
  livenessOperation: 'publish',
  needsSockets: true,
  hasMixedSizes: true,
  nodeOptions: { sessionLeaseMs: SESSION_LEASE_MS },

  async setup({ client }) {
    await declareAll(client, { [QUEUE]: {} })
    await client.queue(QUEUE).bind(TOPIC)
  },

  generator,

  async open(context) {
    const { connectOptions, emit, process } = context
    const { servers } = connectOptions
    const relay = await Relay.open([servers].flat(), (cut) => {
      emit(`${process} relay`, 'cut', { ...cut })
    })
    const options = { servers: relay.urls, publishTimeoutMs: PUBLISH_TIMEOUT_MS, reconnect: RECONNECT }
    try {
      const [steady, cut] = await connectAll(connect({ ...connectOptions }), connect({ ...connectOptions, ...options }))
      return new ExactlyOnceClient(steady, cut, relay, context)
    } catch (error) {
      relay.close()
      throw error
    }
  },

  check: (history, { concurrency }) => checkExactlyOnce(history, { concurrency }),
}

function generator({ random, concurrency, drawShape }: GeneratorContext): OperationGenerator {
  const slots = Array.from({ length: concurrency }, (_, slot) => ({ rng: random.fork(`slot ${slot}`), published: 0 }))
  return {
    next(slot): Operation {
      const state = slots[slot]!
      const { rng } = state
      const ids = Array.from({ length: rng.between(1, MESSAGES_MAX) }, () => slot + concurrency * state.published++)
      const size = rng.pick(SIZES)
      const away = rng.chance(0.01)
      const shapes = drawShape && ids.map(drawShape)
      const bytes = shapes?.reduce((sum, { padding }) => sum + padding, 0) ?? ids.length * size
      return {
        f: 'publish',
        value: { ids, ...(shapes ? { shapes } : { size }), cuts: away ? [] : cuts(rng, bytes), away },
      }
    },
    drain: () => [DRAIN],
  }
}

/**
 * Draws the points at which connections are cut during a publish. Half of the publishes have none, and the others up to
 * four.
 */
function cuts(rng: Random, bytes: number): Json[] {
  const all: Json[] = []
  while (all.length < 4 && rng.chance(0.5)) all.push(cut(rng, bytes))
  return all
}

/**
 * Draws the byte at which a connection is cut. `bytes` is the approximate size of the publish. A confirmation takes
 * less than forty bytes.
 */
function cut(rng: Random, bytes: number): Json {
  if (rng.chance(0.4)) return { way: 'up', afterBytes: rng.below(bytes + 100) }
  return { way: 'down', afterBytes: rng.chance(0.5) ? 0 : rng.below(40) }
}

class ExactlyOnceClient implements WorkloadClient {
  readonly #steady: Client
  readonly #cut: Client
  readonly #relay: Relay
  readonly #drainer: Drainer

  constructor(steady: Client, cut: Client, relay: Relay, context: ClientContext) {
    const { emit, process, slot } = context
    this.#steady = steady
    this.#cut = cut
    this.#relay = relay
    const hasConsumer = () => slot < 2
    if (hasConsumer()) {
      const decide = () => ({ as: 'ack' }) as const
      new RecordingConsumer({
        client: steady,
        emit,
        name: `${process} consumer`,
        queue: QUEUE,
        pattern: TOPIC,
        prefetch: PREFETCH,
        decide,
      })
    }
    this.#drainer = new Drainer({ client: steady, emit, context, prefix: QUEUE, hasConsumer })
    this.#recordLosses(context)
  }

  async invoke({ f, value }: Operation): Promise<Completion> {
    const { ids, size = 0, shapes, cuts, away } = fields(value)
    if (f === 'publish') {
      const shapeOf = (i: number): Json => (Array.isArray(shapes) ? shapes[i] : { padding: size })
      return this.#publish(ids as readonly Json[], shapeOf, cuts as unknown as readonly Cut[], away === true)
    }
    try {
      return await this.#drainer.drain()
    } catch (error) {
      return completionOf(error)
    }
  }

  async close(): Promise<void> {
    await Promise.all([this.#steady.close(), this.#cut.close()])
    this.#relay.close()
  }

  /** Publishes all messages in one event-loop turn, so that they take as few frames as possible. */
  async #publish(
    ids: readonly Json[],
    shapeOf: (i: number) => Json,
    cuts: readonly Cut[],
    away: boolean,
  ): Promise<Completion> {
    this.#relay.arm(cuts)
    const published = ids.map((id, i) => this.#publishOne(id, shapeOf(i)))
    if (away) {
      // Some of the messages are sent before the cut.
      await sleep(1)
      this.#relay.sever(AWAY_MS)
    }
    const messages = await Promise.all(published)
    this.#relay.arm([])
    return completionOfBurst(messages)
  }

  async #publishOne(id: Json, shape: Json): Promise<MessageOutcome> {
    try {
      const { id: message } = await this.#cut.publish(TOPIC, padded({ id }, shape))
      return { id, type: 'ok', message }
    } catch (error) {
      return { id, ...completionOf(error) }
    }
  }

  async #recordLosses({ emit, process }: ClientContext): Promise<void> {
    for await (const { type } of this.#cut.status()) {
      if (type === 'sessionLost') await emit(`${process} relay`, 'sessionLost', {})
    }
  }
}
