/**
 * Fan-out: a published message must go once into every queue that is bound to its topic, into all of them or none. Some
 * queues are bound for the whole run, by patterns of every kind, and one of them by three patterns that match the same
 * topic. Others are bound and unbound all the time. check/fanout.ts checks the history.
 */
import type { Client, Message } from '../../client/index.ts'
import { checkFanout } from '../check/fanout.ts'
import { fields } from '../check/operations.ts'
import type { Completion, Operation } from '../history.ts'
import { completionOf } from '../workers/completion.ts'
import type { ClientContext, GeneratorContext, OperationGenerator, Workload, WorkloadClient } from '../workload.ts'
import { connectClient } from './clients.ts'
import { DRAIN, Drainer } from './draining.ts'
import { padded } from './padding.ts'
import { RecordingConsumer } from './recording-consumer.ts'

/** Queues that are bound before the first fault and stay bound. */
const BOUND: Readonly<Record<string, readonly string[]>> = {
  'fanout.all': ['fan.#'],
  'fanout.red': ['fan.*.red'],
  'fanout.first': ['fan.1.*'],
  'fanout.exact': ['fan.2.blue'],
  'fanout.thrice': ['fan.*.red', 'fan.#.red', 'fan.1.red'],
}
const TOPICS = ['fan.1.red', 'fan.1.blue', 'fan.2.red', 'fan.2.blue', 'fan.3.red', 'fan.3.blue']
/** The patterns that the processes bind and unbind on their own queues. */
const CHANGING = ['fan.1.red', 'fan.*.blue', 'fan.3.#']

/**
 * The prefix of the queues that the processes bind and unbind. Each process has its own, so that a late binding of a
 * retired process harms no other.
 */
const OWN_PREFIX = 'fanout.own.'
const PREFETCH = 20

export const fanout: Workload = {
  name: 'fanout',
  about: 'every acknowledged publish is once in each bound queue, in all of them or none; bindings change all the time',
  concurrency: 6,
  rate: 120,
  minSuccesses: { publish: 200, settled: 200, bind: 10, unbind: 5 },
  livenessOperation: 'publish',
  hasMixedSizes: true,

  async setup({ client }) {
    for (const [name, patterns] of Object.entries(BOUND)) {
      const queue = client.queue(name)
      await queue.declare()
      for (const pattern of patterns) await queue.bind(pattern)
    }
  },

  generator,

  async open(context) {
    const client = await connectClient(context)
    try {
      await client.queue(own(context.process)).declare()
      return new FanoutClient(client, context)
    } catch (error) {
      await client.close()
      throw error
    }
  },

  check: (history, { concurrency }) => checkFanout(history, { concurrency, bound: BOUND, own }),
}

function own(process: number): string {
  return `${OWN_PREFIX}${process}`
}

function generator({ random, concurrency, drawShape }: GeneratorContext): OperationGenerator {
  const slots = Array.from({ length: concurrency }, (_, slot) => ({ rng: random.fork(`slot ${slot}`), published: 0 }))
  return {
    next(slot): Operation {
      const state = slots[slot]!
      const { rng } = state
      if (rng.chance(0.15)) return { f: rng.chance(0.6) ? 'bind' : 'unbind', value: { pattern: rng.pick(CHANGING) } }
      return {
        f: 'publish',
        value: { id: slot + concurrency * state.published++, topic: rng.pick(TOPICS), ...drawShape?.() },
      }
    },
    drain: () => [DRAIN],
  }
}

class FanoutClient implements WorkloadClient {
  readonly #client: Client
  readonly #own: string
  readonly #drainer: Drainer

  constructor(client: Client, context: ClientContext) {
    const { emit, process, slot, concurrency } = context
    this.#client = client
    this.#own = own(process)
    const decide = ({ attempt }: Message) => ({ as: attempt === 1 && process % 3 === 0 ? 'nack' : 'ack' }) as const
    const take = (queue: string, pattern: string | undefined) =>
      new RecordingConsumer({ client, emit, name: `${process} ${queue}`, queue, pattern, prefetch: PREFETCH, decide })
    // Each queue has two consumers, if there are enough processes.
    const queues = Object.keys(BOUND)
    const taken = queues.filter((_, i) => i % concurrency === slot || (i + 1) % concurrency === slot)
    for (const queue of taken) take(queue, BOUND[queue]![0]!)
    // Consume the process's own queue without a pattern, since a subscription would add a binding, and the workload
    // tests changes of those bindings.
    take(this.#own, undefined)
    const hasConsumer = (queue: string) => queue === this.#own || taken.includes(queue)
    this.#drainer = new Drainer({ client, emit, context, prefix: 'fanout.', hasConsumer })
  }

  async invoke({ f, value }: Operation): Promise<Completion> {
    const { id = null, topic, pattern } = fields(value)
    try {
      if (f === 'drain') return await this.#drainer.drain()
      if (f === 'publish') await this.#client.publish(String(topic), padded({ id }, value), { requireQueue: false })
      else if (f === 'bind') await this.#client.queue(this.#own).bind(String(pattern))
      else await this.#client.queue(this.#own).unbind(String(pattern))
      return { type: 'ok' }
    } catch (error) {
      return completionOf(error)
    }
  }

  close(): Promise<void> {
    return this.#client.close()
  }
}
