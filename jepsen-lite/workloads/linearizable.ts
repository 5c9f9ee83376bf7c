/**
 * Many short-lived queues with some dozens of operations each: publish, receive (with an ack) and the consistent
 * length, by several processes at a time. Each queue's history must be possible for a single FIFO queue.
 * check/fifo-queue.ts checks it.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, MeshError, type Message, type Queue } from '../../client/index.ts'
import { checkFifoQueues } from '../check/fifo-queue.ts'
import { fields } from '../check/operations.ts'
import type { Completion, Json, Operation } from '../history.ts'
import { completionOf } from '../workers/completion.ts'
import type { GeneratorContext, OperationGenerator, Workload, WorkloadClient } from '../workload.ts'
import { connectClient } from './clients.ts'

/** The number of slots that share a queue. */
const SHARE = 4
/** The number of operations of each slot on one queue before it moves on to the next. */
const OPERATIONS = 12
/** The share of publishes among operations other than `length`. The rest are receives. */
const PUBLISHES = 0.53
const LENGTHS = 0.15
/**
 * One of the slots that share a queue is a *reader*. It mostly reads lengths, and only from the first node of the list.
 * If that node lags, the other slots are not slowed down, and their publishes are confirmed meanwhile. So a stale read
 * becomes visible.
 */
const READER_LENGTHS = 0.9
/** The number of queues declared in advance, so that a reader need not wait until its node knows the queue. */
const AHEAD = 8
/** The share of receives that wait, if the queue is empty, for up to WAIT_MS. */
const WAITS = 0.25
const WAIT_MS = 200
/** The timeout and the polling interval of one drain operation, in milliseconds. */
const DRAIN_TIMEOUT_MS = 10_000
const POLL_MS = 100

export const linearizable: Workload = {
  name: 'linearizable',
  about: 'publish, receive and length of many short-lived queues: each is linearizable as a FIFO queue',
  concurrency: 12,
  rate: 150,
  minSuccesses: { publish: 200, receive: 200, length: 100 },
  livenessOperation: 'publish',

  async setup() {},

  generator,

  async open({ connectOptions, node, slot }) {
    const all = [connectOptions.servers].flat()
    const servers = isReader(slot) ? all.slice(0, 1) : all
    return new LinearizableClient(await connectClient({ connectOptions: { ...connectOptions, servers }, node }))
  },

  check: (history) => checkFifoQueues(history),
}

function isReader(slot: number): boolean {
  return slot % SHARE === SHARE - 1
}

function nameOf(group: number, number: number): string {
  return `lin.${group}.${number}`
}

/** Yields the names of the next queues that the clients of this queue will move on to. */
function* followersOf(name: string): Iterable<string> {
  const [group, number] = name.split('.').slice(1).map(Number) as [number, number]
  for (let i = 1; i <= AHEAD; i++) yield nameOf(group, number + i)
}

function generator({ random, concurrency }: GeneratorContext): OperationGenerator {
  const slots = Array.from({ length: concurrency }, (_, slot) => ({
    rng: random.fork(`slot ${slot}`),
    done: 0,
    published: 0,
  }))
  const stateOf = (slot: number) => {
    const state = slots[slot]
    if (state === undefined) throw new RangeError(`no slot ${slot}`)
    return state
  }
  return {
    next(slot): Operation {
      const state = stateOf(slot)
      const { rng } = state
      const queue = nameOf(Math.floor(slot / SHARE), Math.floor(state.done++ / OPERATIONS))
      if (rng.chance(isReader(slot) ? READER_LENGTHS : LENGTHS)) return { f: 'length', value: { queue } }
      if (rng.chance(PUBLISHES)) return { f: 'publish', value: { queue, id: slot + concurrency * state.published++ } }
      return { f: 'receive', value: { queue, waitMs: rng.chance(WAITS) ? rng.below(WAIT_MS) : 0 } }
    },
    /** The slots that share queues also share their drain. */
    drain(slot) {
      const group = Math.floor(slot / SHARE)
      const sharers = slots.slice(group * SHARE, (group + 1) * SHARE)
      const queues = Math.max(...sharers.map(({ done }) => Math.ceil(done / OPERATIONS)))
      const own = (_: unknown, number: number) => number % sharers.length === slot % SHARE
      const names = Array.from({ length: queues }, (_, number) => nameOf(group, number)).filter(own)
      return names.map((queue) => ({ f: 'drain', value: { queue } }))
    },
  }
}

class LinearizableClient implements WorkloadClient {
  readonly #client: Client
  readonly #declared = new Map<string, Promise<void>>()

  constructor(client: Client) {
    this.#client = client
  }

  async invoke({ f, value }: Operation): Promise<Completion> {
    const { queue: name, id, waitMs } = fields(value)
    const queue = this.#client.queue(String(name))
    try {
      if (f !== 'length') await this.#declare(queue)
    } catch (error) {
      // The queue may or may not be declared now, but the operation was never begun.
      return { type: 'fail', error: completionOf(error).error ?? 'not declared' }
    }
    try {
      switch (f) {
        case 'publish':
          await this.#client.publish(queue.name, id)
          return { type: 'ok' }
        case 'receive':
          return await receive(queue, Number(waitMs))
        case 'length': {
          const { ready } = await queue.stats({ consistent: true })
          return { type: 'ok', value: { queue: queue.name, length: ready } }
        }
        case 'drain':
          return await drain(queue)
        default:
          throw new RangeError(`no operation ${f}`)
      }
    } catch (error) {
      // A queue that does not exist is empty. If a publish to it was confirmed before, the checker reports a stale
      // read.
      const isAbsent = f === 'length' && error instanceof MeshError && error.code === 'NotFound'
      return isAbsent ? { type: 'ok', value: { queue: queue.name, length: 0 } } : completionOf(error)
    }
  }

  close(): Promise<void> {
    return this.#client.close()
  }

  /** Declares the queue, and the next ones without waiting for them. */
  #declare(queue: Queue): Promise<void> {
    for (const name of followersOf(queue.name)) this.#declareOne(this.#client.queue(name)).catch(() => {})
    return this.#declareOne(queue)
  }

  /** Declares a queue once. If that fails, the next call tries again. */
  #declareOne(queue: Queue): Promise<void> {
    const { name } = queue
    const declared = this.#declared.getOrInsertComputed(name, () => queue.declare().then(() => queue.bind(name)))
    declared.catch(() => {
      if (this.#declared.get(name) === declared) this.#declared.delete(name)
    })
    return declared
  }
}

/**
 * The receive takes effect when the cluster delivers the message. If its ack is not confirmed, it completes as :info.
 */
async function receive(queue: Queue, waitMs: number): Promise<Completion> {
  const [message] = await queue.receive({ waitMs })
  if (message === undefined) return { type: 'ok' }
  const got = { queue: queue.name, ...gotOf(message) }
  try {
    await message.ack()
    return { type: 'ok', value: got }
  } catch (error) {
    return { ...completionOf(error), type: 'info', value: got }
  }
}

/**
 * Receives until the queue has no ready, delayed or in-flight message. Reports the received messages in every outcome.
 */
async function drain(queue: Queue): Promise<Completion> {
  const got: Json[] = []
  const value = () => ({ queue: queue.name, got: [...got] })
  const lateMs = performance.now() + DRAIN_TIMEOUT_MS
  try {
    while (performance.now() < lateMs) {
      const [message] = await queue.receive()
      if (message !== undefined) {
        await message.ack()
        got.push(gotOf(message))
        continue
      }
      const { ready, unsettled, delayed } = await queue.stats({ consistent: true })
      if (ready + unsettled + delayed === 0) return { type: 'ok', value: value() }
      await sleep(POLL_MS)
    }
    return { type: 'fail', value: value(), error: 'NotEmpty: a client still holds messages' }
  } catch (error) {
    return { ...completionOf(error), type: 'info', value: value() }
  }
}

function gotOf({ body, attempt }: Message) {
  return { id: Number(body), attempt }
}
