/**
 * Tests the cluster's guarantees to consumers. The body of a message determines how it is settled at each attempt: it
 * is acked, nacked, rejected, or held until its consumer closes.
 * - Shared queues have consumers with different prefetch.
 * - Each process has a `solo` queue with one consumer that takes one message at a time, so every redelivery must be the
 *   next delivery.
 * - Each process has a `wide` queue with two consumers that close together, so that the messages of both are requeued
 *   interleaved.
 * - Clients lose their connection for so long that their messages go to other consumers, and still try to settle them.
 * - Sessions compete for exclusive queues.
 *
 * check/consumers.ts checks the history.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect, MeshError, type Message } from '../../client/index.ts'
import { checkConsumers } from '../check/consumers.ts'
import { fields } from '../check/operations.ts'
import type { Completion, Json, Operation } from '../history.ts'
import type { Random } from '../random.ts'
import { completionOf } from '../workers/completion.ts'
import type { ClientContext, GeneratorContext, OperationGenerator, Workload, WorkloadClient } from '../workload.ts'
import { DRAIN, Drainer } from './draining.ts'
import { padded } from './padding.ts'
import { type Disposition, RecordingConsumer } from './recording-consumer.ts'
import { Relay } from './relay.ts'

const SHARED = ['consumers.shared.0', 'consumers.shared.1', 'consumers.shared.2']
/** Kinds of queues that each process has for itself. */
const OWN = ['solo', 'wide']
const EXCLUSIVE = ['consumers.exclusive.0', 'consumers.exclusive.1']
/** The prefetch of consumers of the shared queues, by slot. */
const PREFETCHES = [1, 2, 5, 20]
const WIDE_PREFETCH = 6
/** The lease of a session. It is short, so that sessions can expire during a run. */
const SESSION_LEASE_MS = 5_000
/** If a client is disconnected for longer than this, its messages go to other consumers. */
const DETACH_GRACE_MS = 300
const AWAY_MS = [100, 500, 900]
const RECONNECT = { initialMs: 10, maxMs: 200 }
/** The redelivery delay of a delayed nack, in milliseconds. */
const DELAY_MS = 150

export const consumers: Workload = {
  name: 'consumers',
  about: 'prefetch, attempts, redelivery in place, no message lost before its ack; exclusive queues',
  concurrency: 6,
  rate: 150,
  minSuccesses: { publish: 200, settled: 200, own: 5, away: 5 },
  livenessOperation: 'publish',
  needsSockets: true,
  hasMixedSizes: true,
  nodeOptions: { sessionLeaseMs: SESSION_LEASE_MS, detachGraceMs: DETACH_GRACE_MS },

  async setup({ client }) {
    for (const name of SHARED) {
      await client.queue(name).declare()
      await client.queue(name).bind(name)
    }
  },

  generator,

  async open(context) {
    const { connectOptions } = context
    const { servers } = connectOptions
    const relay = await Relay.open([servers].flat(), () => {})
    let client: Client | undefined
    try {
      client = await connect({ ...connectOptions, servers: relay.urls, reconnect: RECONNECT })
      for (const kind of OWN) {
        const queue = client.queue(ownOf(kind, context.process))
        await queue.declare()
        await queue.bind(queue.name)
      }
      return new ConsumersClient(client, relay, context)
    } catch (error) {
      await client?.close()
      relay.close()
      throw error
    }
  },

  check: (history, { concurrency }) =>
    checkConsumers(history, {
      concurrency,
      soloOf: (process) => ownOf('solo', process),
      topicOf,
      isDelayed: (queue) => SHARED.includes(queue),
    }),
}

function ownOf(kind: string, process: number): string {
  return `consumers.${kind}.${process}`
}

/**
 * Returns the topic for a destination. If `to` names a kind of per-process queue, that is the topic of this process's
 * queue.
 */
function topicOf(process: number, to: string): string {
  return OWN.includes(to) ? ownOf(to, process) : to
}

function generator({ random, concurrency, drawShape }: GeneratorContext): OperationGenerator {
  const slots = Array.from({ length: concurrency }, (_, slot) => ({ rng: random.fork(`slot ${slot}`), published: 0 }))
  return {
    next(slot): Operation {
      const state = slots[slot]!
      const { rng } = state
      if (rng.chance(0.04)) return { f: 'renew', value: { which: rng.pick([...OWN, 'shared']) } }
      if (rng.chance(0.015)) return { f: 'away', value: { ms: rng.pick(AWAY_MS) } }
      if (rng.chance(0.08)) return { f: 'own', value: { queue: rng.pick(EXCLUSIVE), holdMs: rng.between(5, 60) } }
      const to = rng.chance(0.5) ? rng.pick(OWN) : rng.pick(SHARED)
      return {
        f: 'publish',
        value: { id: slot + concurrency * state.published++, to, fates: fates(rng, to), ...drawShape?.() },
      }
    },
    drain: () => [DRAIN],
  }
}

/**
 * How a message may be settled before it is acked. A delayed message leaves its position for a while, so queues whose
 * order is checked have no delays.
 */
const DISPOSITIONS: Readonly<Record<string, readonly string[]>> = {
  solo: ['nack', 'nack', 'keep'],
  wide: ['keep', 'keep', 'nack'],
}
const SHARED_DISPOSITIONS = ['nack', 'delay', 'reject', 'keep']

function fates(rng: Random, to: string): string[] {
  const all: string[] = []
  while (rng.chance(to === 'wide' ? 0.6 : 0.35)) all.push(rng.pick(DISPOSITIONS[to] ?? SHARED_DISPOSITIONS))
  return all
}

class ConsumersClient implements WorkloadClient {
  readonly #client: Client
  readonly #relay: Relay
  readonly #context: ClientContext
  readonly #consumers: Readonly<Record<string, readonly RecordingConsumer[]>>
  readonly #drainer: Drainer
  #isDraining = false
  #sessionsLost = 0

  constructor(client: Client, relay: Relay, context: ClientContext) {
    const { emit, process, slot } = context
    this.#client = client
    this.#relay = relay
    this.#context = context
    const shared = SHARED[slot % SHARED.length]!
    const [solo, wide] = OWN.map((kind) => ownOf(kind, process)) as [string, string]
    const decide = (message: Message, _: Json, body: Json) => this.#dispositionOf(message, body)
    const consumer = (name: string, queue: string, prefetch: number) =>
      new RecordingConsumer({ client, emit, name: `${process} ${name}`, queue, pattern: queue, prefetch, decide })
    this.#consumers = {
      solo: [consumer('solo', solo, 1)],
      wide: [consumer('wide a', wide, WIDE_PREFETCH), consumer('wide b', wide, WIDE_PREFETCH)],
      shared: [consumer('shared', shared, PREFETCHES[slot % PREFETCHES.length]!)],
    }
    const hasConsumer = (queue: string) => [solo, wide, shared].includes(queue)
    this.#drainer = new Drainer({ client, emit, context, prefix: 'consumers.', hasConsumer })
    this.#countLosses()
  }

  async invoke({ f, value }: Operation): Promise<Completion> {
    const { id = null, to, fates = [], which, queue, holdMs, ms } = fields(value)
    try {
      if (f === 'drain') return await this.#drain()
      if (f === 'own') return await this.#own(String(queue), Number(holdMs))
      if (f === 'away') await this.#away(Number(ms))
      else if (f === 'renew') await this.#renew(String(which))
      else await this.#client.publish(topicOf(this.#context.process, String(to)), padded({ id, fates }, value))
      return { type: 'ok' }
    } catch (error) {
      return completionOf(error)
    }
  }

  async close(): Promise<void> {
    await this.#client.close()
    this.#relay.close()
  }

  async #away(ms: number): Promise<void> {
    this.#relay.sever(ms)
    await sleep(ms)
  }

  /** Closes all consumers of this kind before any of them subscribes again. */
  async #renew(which: string): Promise<void> {
    const gone = new AbortController()
    const gate = new Promise<void>((resolve) => gone.signal.addEventListener('abort', () => resolve()))
    await Promise.all(this.#consumers[which]!.map((consumer) => consumer.renew(gate)))
    gone.abort()
  }

  #dispositionOf(message: Message, body: Json): Disposition {
    const { fates } = fields(body)
    const disposition = this.#isDraining || !Array.isArray(fates) ? undefined : fates[message.attempt - 1]
    switch (disposition) {
      case 'nack':
      case 'reject':
      case 'keep':
        return { as: disposition }
      case 'delay':
        return { as: 'nack', delayMs: DELAY_MS }
      default:
        return { as: 'ack', holdMs: message.attempt }
    }
  }

  async #drain(): Promise<Completion> {
    if (!this.#isDraining) {
      this.#isDraining = true
      for (const which of Object.keys(this.#consumers)) await this.#renew(which)
    }
    return this.#drainer.drain()
  }

  /**
   * Takes an exclusive queue, holds it, proves that it was held, and deletes it. Fails if it belongs to another
   * session.
   */
  async #own(name: string, holdMs: number): Promise<Completion> {
    const { emit, process } = this.#context
    const owner = `${process} owner`
    const queue = this.#client.queue(name)
    const lost = this.#sessionsLost
    await queue.declare({ exclusive: true })
    await emit(owner, 'owned', { queue: name })
    await sleep(holdMs)
    await emit(owner, 'proving', { queue: name })
    try {
      await queue.bind(name)
    } catch (error) {
      const isGone = error instanceof MeshError && (error.code === 'NotFound' || error.code === 'Precondition')
      if (isGone && lost === this.#sessionsLost) await emit(owner, 'vanished', { queue: name, error: error.code })
      throw error
    }
    await emit(owner, 'proved', { queue: name })
    await queue.delete()
    return { type: 'ok' }
  }

  async #countLosses(): Promise<void> {
    for await (const { type } of this.#client.status()) if (type === 'sessionLost') this.#sessionsLost++
  }
}
