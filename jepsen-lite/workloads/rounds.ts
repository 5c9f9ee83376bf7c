/**
 * Shared code of the workloads whose messages become dead letters and are redriven. The body of a message determines
 * how each round ends, until a handler accepts the message. Every process redrives occasionally, and the drain does so
 * until all queues stay empty.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, MeshError, type Message } from '../../client/index.ts'
import { fields } from '../check/operations.ts'
import type { Completion, Json, Operation } from '../history.ts'
import type { Random } from '../random.ts'
import { completionOf } from '../workers/completion.ts'
import type { ClientContext, GeneratorContext, OperationGenerator, WorkloadClient } from '../workload.ts'
import { connectClient } from './clients.ts'
import { DRAIN } from './draining.ts'
import { type Inspection, inspect, padded } from './padding.ts'

/** The queue settings of these workloads: messages become dead letters quickly. */
export const ROUNDS = { maxAttempts: 2, retry: { initialMs: 20, factor: 2, maxMs: 100 } } as const
const PREFETCH = 10
/** The share of redrives among the operations. */
const REDRIVES = 0.02
const DELAY_MS_MAX = 400
/** The drain's polling interval. The queues count as empty after several consecutive empty polls. */
const POLL_MS = 200
const EMPTY_POLLS_MIN = 5
const POLLS_MAX = 60

/** How a round ends. `fail once`: the second attempt succeeds. */
type Disposition = 'reject' | 'fail' | 'fail once'

/** Generates publishes and redrives. `more` generates further attributes of a message. */
export function roundsGenerator(
  { random, concurrency, drawShape }: GeneratorContext,
  fates: readonly Disposition[],
  more: (rng: Random, slot: number) => { readonly [name: string]: Json },
): OperationGenerator {
  const slots = Array.from({ length: concurrency }, (_, slot) => ({ rng: random.fork(`slot ${slot}`), published: 0 }))
  return {
    next(slot): Operation {
      const state = slots[slot]!
      const { rng } = state
      if (rng.chance(REDRIVES)) return { f: 'redrive', value: null }
      const drawn: Disposition[] = []
      while (rng.chance(0.3)) drawn.push(rng.pick(fates))
      const id = slot + concurrency * state.published++
      return { f: 'publish', value: { id, fates: drawn, ...more(rng, slot), ...drawShape?.() } }
    },
    drain: () => [DRAIN],
  }
}

/** Draws the delay of a message. Only some messages get one. */
export function drawDelayMs(rng: Random): number {
  return rng.chance(0.1) ? rng.between(1, DELAY_MS_MAX) : 0
}

export interface RoundsOptions {
  readonly letters: string
  /** The workload's queues. Messages are sent to the first. */
  readonly queues: readonly [string, ...string[]]
  readonly holdMs?: (id: Json) => number
  /** Further fields to record for a delivery. */
  readonly seen?: (message: Message, body: Inspection) => { readonly [name: string]: Json }
  /**
   * Returns a function that replaces the ack for messages of a queue, or undefined for a plain ack. `from` names the
   * queue, the round and the attempt.
   */
  readonly acceptOf?: (queue: string) => ((client: Client, message: Message, from: string) => Promise<void>) | undefined
}

export class RoundsClient implements WorkloadClient {
  readonly #client: Client
  readonly #context: ClientContext
  readonly #options: RoundsOptions
  #isDraining = false

  private constructor(client: Client, context: ClientContext, options: RoundsOptions) {
    this.#client = client
    this.#context = context
    this.#options = options
  }

  static async open(context: ClientContext, options: RoundsOptions): Promise<RoundsClient> {
    const client = await connectClient(context)
    const made = new RoundsClient(client, context, options)
    for (const queue of options.queues) {
      const handler = (message: Message) => made.#handle(queue, message)
      await client.queue(queue).consume(handler, { prefetch: PREFETCH, concurrency: PREFETCH })
    }
    return made
  }

  async invoke({ f, value }: Operation): Promise<Completion> {
    const { letters, queues } = this.#options
    try {
      if (f === 'drain') {
        this.#isDraining = true
        return await this.#drain()
      }
      if (f === 'redrive') return { type: 'ok', value: { moved: await this.#client.queue(letters).redrive() } }
      const { id = null, fates = [], key = null, delayMs, ttlMs } = fields(value)
      const options = {
        ...(key !== null && { key: String(key) }),
        ...(Number(delayMs) > 0 && { delayMs: Number(delayMs) }),
        ...(Number(ttlMs) > 0 && { ttlMs: Number(ttlMs) }),
      }
      await this.#client.queue(queues[0]).send(padded({ id, key, fates }, value), options)
      return { type: 'ok', value: { id } }
    } catch (error) {
      return completionOf(error)
    }
  }

  close(): Promise<void> {
    return this.#client.close()
  }

  /** Redrives dead letters until all queues stay empty. From now on the consumers accept every message. */
  async #drain(): Promise<Completion> {
    const { letters, queues } = this.#options
    let emptyPolls = 0
    for (let poll = 0; poll < POLLS_MAX; poll++) {
      const dead = await this.#messagesIn(letters)
      let left = dead
      for (const queue of queues) left += await this.#messagesIn(queue)
      if (dead > 0) await this.#client.queue(letters).redrive()
      emptyPolls = left > 0 ? 0 : emptyPolls + 1
      if (emptyPolls === EMPTY_POLLS_MIN) return { type: 'ok' }
      await sleep(POLL_MS)
    }
    return { type: 'fail', error: 'NotEmpty: there are still messages' }
  }

  async #messagesIn(queue: string): Promise<number> {
    const { ready, unsettled, delayed } = await this.#client.queue(queue).stats({ consistent: true })
    return ready + unsettled + delayed
  }

  /**
   * Settles a message as its body specifies for this round, and records each step before it happens, like
   * recording-consumer.ts.
   */
  async #handle(queue: string, message: Message): Promise<void> {
    const { acceptOf, holdMs, seen } = this.#options
    const { emit, process } = this.#context
    const consumer = `${process} ${queue}`
    const body = inspect(message)
    const { id = null, fates } = body.fields
    const round = message.deadLetters.reduce((deaths, { count }) => deaths + count, 0)
    // Attempts count from 1 again after a redrive, so each round is recorded as another queue.
    const which = { queue: `${queue} ${round}`, message: message.id, attempt: message.attempt }
    await emit(consumer, 'deliver', { ...which, id, topic: message.topic, ...body.findings, ...seen?.(message, body) })
    if (holdMs !== undefined) await sleep(holdMs(id))
    const disposition = this.#isDraining || !Array.isArray(fates) ? undefined : fates[round]
    const isFailing = disposition === 'fail' || (disposition === 'fail once' && message.attempt === 1)
    const accept = acceptOf?.(queue)
    const as = disposition === 'reject' ? 'reject' : isFailing ? 'nack' : accept === undefined ? 'ack' : 'move'
    await emit(consumer, 'settle', { ...which, as })
    try {
      if (as === 'move') await accept!(this.#client, message, `${which.queue} ${which.attempt}`)
      else await message[as]()
      await emit(consumer, 'settled', which)
    } catch (error) {
      if (!(error instanceof MeshError)) throw error
      const unsent = as === 'move' && completionOf(error).type === 'fail'
      await emit(consumer, 'lost', { ...which, error: error.code, unsent })
      // If the transaction was not applied, the message must not count as done when the handler returns.
      if (as === 'move') throw error
    }
  }
}
