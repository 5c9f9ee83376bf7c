/**
 * One queue, as RabbitMQ applications use it: through amqplib, with publisher confirms, and with a new connection
 * whenever the last one broke. Every confirmed message must be delivered, none may be unexpected, and none may be
 * redelivered once its ack is final. A channel's unsettled messages must be requeued. check/accounting.ts checks this.
 *
 * AMQP does not confirm acknowledgements. But a channel executes its methods in order. So acks are final once a later
 * method that changes the cluster has been answered.
 *
 * Occasionally a process sends a burst through its own queue, on one channel, to check its order (operation `train`).
 */
import { type Client, connect } from '../../../client/index.ts'
import { checkAccounting } from '../../check/accounting.ts'
import { fields, operationsOf } from '../../check/operations.ts'
import type { Completion, Event, Json, Operation } from '../../history.ts'
import { completionOf } from '../../workers/completion.ts'
import type {
  Anomaly,
  CheckResult,
  ClientContext,
  GeneratorContext,
  OperationGenerator,
  Workload,
  WorkloadClient,
} from '../../workload.ts'
import { DRAIN } from '../draining.ts'
import { inspect, padded } from '../padding.ts'
import { AmqpSession, type Received, requireAmqplib } from './session.ts'

const QUEUE = 'amqp.jobs'
const RECEIVES = 0.3
const RECEIVE_MAX = 20
const RECEIVE_WAIT_MS = 300
const TRAINS = 0.05
const TRAIN_MESSAGES = 20
const PADDING = [0, 0, 0, 0, 100, 2_000, 60_000]
/** Of this many messages, one is nacked once, and one is left unsettled until its channel closes. */
const RETURNED = 16
/** The queue counts as empty if it was empty at two checks this far apart. */
const APART_MS = 1_000
/** How long one drain operation waits for the queue to become empty, in milliseconds. */
const DRAIN_TIMEOUT_MS = 10_000

export const amqp: Workload = {
  name: 'amqp',
  about: 'one queue, used by AMQP clients that reconnect after each fault (needs the package amqplib)',
  concurrency: 8,
  rate: 100,
  minSuccesses: { publish: 200, deliver: 200, settled: 200, train: 5 },
  livenessOperation: 'publish',
  needsSockets: true,
  hasMixedSizes: true,
  // Each node gets a port of its own.
  nodeOptions: { amqp: { listen: '127.0.0.1:0' } },

  async setup() {
    await requireAmqplib()
  },

  generator,

  async open(context) {
    return new AmqpClient(await connect({ ...context.connectOptions }), context)
  },

  check(history, { concurrency }) {
    const accounts = checkAccounting(history, { concurrency })
    return withAnomalies(accounts, reorderings(history))
  },
}

function generator({ random, concurrency, drawShape }: GeneratorContext): OperationGenerator {
  const slots = Array.from({ length: concurrency }, (_, slot) => ({ rng: random.fork(`slot ${slot}`), published: 0 }))
  return {
    next(slot): Operation {
      const state = slots[slot]
      if (state === undefined) throw new RangeError(`no slot ${slot}`)
      const { rng } = state
      if (rng.chance(TRAINS)) return { f: 'train', value: { messages: TRAIN_MESSAGES } }
      if (rng.chance(RECEIVES)) {
        return { f: 'receive', value: { max: rng.between(1, RECEIVE_MAX), waitMs: rng.below(RECEIVE_WAIT_MS) } }
      }
      const id = slot + concurrency * state.published++
      const { padding, form } = { padding: rng.pick(PADDING), ...drawShape?.() }
      // AMQP bodies are JSON, which cannot hold bytes inside an object. So the form `bytes` is sent as `binary`.
      return { f: 'publish', value: { id, padding, ...(form && { form: form === 'text' ? form : 'binary' }) } }
    },
    drain: () => [DRAIN],
  }
}

class AmqpClient implements WorkloadClient {
  readonly #client: Client
  readonly #context: ClientContext
  readonly #session: AmqpSession
  #receives = 0

  constructor(client: Client, context: ClientContext) {
    this.#client = client
    this.#context = context
    this.#session = new AmqpSession(context.adapterUrls?.amqp ?? [], context.process, QUEUE)
  }

  async invoke({ f, value }: Operation): Promise<Completion> {
    const { id = null, max, waitMs, messages } = fields(value)
    if (f === 'drain') return this.#drain()
    return this.#session.perform(async (): Promise<Json> => {
      if (f === 'receive') return { messages: await this.#receive(Number(max), Number(waitMs), dispositionOf) }
      if (f === 'train') return { got: await this.#session.train(Number(messages)) }
      await this.#session.publish(padded({ id }, value))
      return { id, message: String(id) }
    })
  }

  async close(): Promise<void> {
    await Promise.all([this.#session.close(), this.#client.close()])
  }

  /** Receives and settles messages. Records each step before it happens, like recording-consumer.ts. */
  async #receive(max: number, waitMs: number, decide: typeof dispositionOf): Promise<Json[]> {
    const { emit, process } = this.#context
    const consumer = `${process} receive#${++this.#receives}`
    const open: { readonly [key: string]: Json }[] = []
    const ids: Json[] = []
    const handle = async (received: Received) => {
      const { attempt } = received
      const body = inspect(received)
      const { id = null } = body.fields
      ids.push(id)
      const which = { queue: QUEUE, message: String(id), attempt }
      await emit(consumer, 'deliver', { ...which, id, topic: QUEUE, ...body.findings })
      const as = decide(id, attempt)
      if (as === 'keep') return as
      await emit(consumer, 'settle', { ...which, as })
      open.push(which)
      return as
    }
    try {
      await this.#session.receive(max, waitMs, handle)
      for (const which of open) await emit(consumer, 'settled', which)
      return ids
    } catch (error) {
      for (const which of open) await emit(consumer, 'lost', { ...which, error: String(error) })
      throw error
    }
  }

  async #drain(): Promise<Completion> {
    const lateMs = performance.now() + DRAIN_TIMEOUT_MS
    let emptySinceMs = Number.POSITIVE_INFINITY
    let left = 0
    try {
      while (performance.now() < lateMs) {
        const nowMs = performance.now()
        const { ready, unsettled, delayed } = await this.#client.queue(QUEUE).stats({ consistent: true })
        left = ready + unsettled + delayed
        if (left > 0) emptySinceMs = Number.POSITIVE_INFINITY
        else if (nowMs - emptySinceMs >= APART_MS) return { type: 'ok' }
        else emptySinceMs = Math.min(emptySinceMs, nowMs)
        const received = await this.#session.perform(async () => {
          return { messages: await this.#receive(RECEIVE_MAX, RECEIVE_WAIT_MS, () => 'ack') }
        })
        if (received.type !== 'ok') return { ...received, type: 'fail' }
      }
    } catch (error) {
      return completionOf(error)
    }
    return { type: 'fail', error: `NotEmpty: ${QUEUE} ${left}` }
  }
}

function dispositionOf(id: Json, attempt: number): 'ack' | 'nack' | 'keep' {
  if (attempt > 1 || Number(id) % RETURNED > 1) return 'ack'
  return Number(id) % RETURNED === 0 ? 'nack' : 'keep'
}

/** `reordered`: messages of one channel were delivered out of order, incompletely, or twice. */
function reorderings(history: readonly Event[]): Anomaly[] {
  return operationsOf(history).flatMap(({ f, type, invoke, end }) => {
    const { got } = fields(end?.value ?? null)
    if (f !== 'train' || type !== 'ok' || !Array.isArray(got)) return []
    const { messages } = fields(invoke.value)
    if (got.length === messages && got.every((number, i) => number === i)) return []
    const message = `${messages} messages of one channel were delivered as ${got.join(', ')}`
    return [{ type: 'reordered', message, events: [invoke.index, end!.index] }]
  })
}

function withAnomalies(result: CheckResult, more: readonly Anomaly[]): CheckResult {
  const counts = { ...result.counts, reordered: more.length }
  if (more.length === 0) return { ...result, counts }
  return { valid: false, anomalies: [...result.anomalies, ...more], counts }
}
