/**
 * A standard queue and a FIFO queue, through SQS's protocol. Each process sends and receives, singly and in batches. Its
 * visibility timeouts are short, and it changes some, deletes some messages late, and abandons others. check/sqs/ checks
 * the history.
 *
 * A send to the FIFO queue is repeated at the next node, with the same deduplication ids, until its outcome is known. One
 * to the standard queue is repeated only if no node has got it, so both queues must be free of duplicates.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { checkSqs } from '../../check/sqs/check.ts'
import type { Completion, Operation } from '../../history.ts'
import type { Random } from '../../random.ts'
import { completionOfBurst, type MessageOutcome } from '../../workers/completion.ts'
import type { ClientContext, GeneratorContext, OperationGenerator, Workload, WorkloadClient } from '../../workload.ts'
import { DRAIN } from '../draining.ts'
import { padded } from '../padding.ts'
import { slotsOf } from '../slots.ts'
import { Endpoints, urlOf } from './endpoints.ts'
import { type ReceivePlan, Receiver } from './receiver.ts'

const STANDARD = 'tasks'
const FIFO = 'orders.fifo'
const QUEUES = [STANDARD, FIFO]
const GROUPS = 6
const BATCH_MAX = 10
/** A delay that is longer than the workload's usual visibility timeout. */
const LATE_MS = 1_200
const SETUP_MS = 30_000
/** The queues count as empty if they were empty at two checks this far apart. */
const APART_MS = 1_000
/** How long one drain operation waits for the queues to become empty, in milliseconds. */
const DRAIN_TIMEOUT_MS = 10_000
const POLL_MS = 100
const COUNTS = ['', 'NotVisible', 'Delayed'].map((state) => `ApproximateNumberOfMessages${state}`)

type SendPlan = {
  readonly queue: string
  readonly ids: readonly number[]
  readonly isBatch: boolean
  /** This and the next fields are for the FIFO queue. */
  readonly group?: string
  /** The timeout of the first attempt, if it is so short that the outcome is mostly unknown. */
  readonly firstMs?: number
  /** Whether the messages are sent again after their confirmation. */
  readonly isResent?: boolean
}

export const sqs: Workload = {
  name: 'sqs',
  about: "SQS's protocol: a standard and a FIFO queue, with short visibility timeouts and receipts used at other nodes",
  concurrency: 8,
  rate: 60,
  minSuccesses: { send: 60, deliver: 100, settled: 60, changed: 10 },
  livenessOperation: 'send',
  needsSockets: true,
  // Each node gets a port of its own.
  nodeOptions: { sqs: { listen: '127.0.0.1:0' } },

  async setup({ adapterUrls }) {
    const endpoints = new Endpoints(adapterUrls?.sqs ?? [], 0)
    const lateMs = performance.now() + SETUP_MS
    for (const QueueName of QUEUES) {
      const input = { QueueName, Attributes: QueueName === FIFO ? { FifoQueue: 'true' } : {} }
      for (;;) {
        const created = await endpoints.call(endpoints.node, 'CreateQueue', input)
        if (created.type === 'ok') break
        if (performance.now() > lateMs) throw new Error(`the queue ${QueueName} could not be created: ${created.error}`)
        await sleep(POLL_MS)
      }
    }
  },

  generator,

  open: async (context) => new SqsClient(context),

  check: checkSqs,
}

function generator(context: GeneratorContext): OperationGenerator {
  const slots = slotsOf(context)
  return {
    next(slot): Operation {
      const { rng, nextId } = slots[slot]!
      const queue = rng.pick(QUEUES)
      const isBatch = rng.chance(0.4)
      if (rng.chance(0.6)) return { f: 'receive', value: drawReceive(rng, queue, isBatch) }
      const length = isBatch ? rng.between(1, BATCH_MAX) : 1
      const plan: SendPlan = { queue, isBatch, ids: Array.from({ length }, nextId) }
      if (queue === STANDARD) return { f: 'send', value: plan }
      const repeats = { isResent: rng.chance(0.15), ...(rng.chance(0.1) && { firstMs: rng.between(1, 10) }) }
      return { f: 'send', value: { ...plan, group: `group-${rng.below(GROUPS)}`, ...repeats } }
    },
    drain: () => [DRAIN],
  }
}

function drawReceive(rng: Random, queue: string, isBatch: boolean): ReceivePlan {
  const max = rng.chance(0.5) ? BATCH_MAX : rng.between(1, BATCH_MAX)
  return {
    queue,
    max,
    waitSeconds: rng.chance(0.1) ? 1 : 0,
    visibilitySeconds: rng.chance(0.05) ? 0 : rng.pick([1, 1, 2]),
    ...(rng.chance(0.25) && { changeSeconds: rng.pick([0, 1, 3]) }),
    holdMs: rng.chance(0.06) ? LATE_MS : rng.pick([0, 0, 50]),
    deletes: rng.chance(0.15) ? rng.below(max) : max,
    isBatch,
  }
}

class SqsClient implements WorkloadClient {
  readonly #endpoints: Endpoints
  readonly #receiver: Receiver

  constructor(context: ClientContext) {
    this.#endpoints = new Endpoints(context.adapterUrls?.sqs ?? [], context.process)
    this.#receiver = new Receiver(this.#endpoints, context)
  }

  invoke({ f, value }: Operation): Promise<Completion> {
    if (f === 'drain') return this.#drain()
    return f === 'send' ? this.#send(value as SendPlan) : this.#receiver.receive(value as ReceivePlan)
  }

  async close(): Promise<void> {
    // There is nothing to close, since `fetch` manages the connections.
  }

  async #send({ queue, ids, isBatch, group, firstMs, isResent }: SendPlan): Promise<Completion> {
    const endpoints = this.#endpoints
    const entries = ids.map((id) => ({
      MessageBody: JSON.stringify(padded({ id })),
      ...(group !== undefined && { MessageGroupId: group, MessageDeduplicationId: `${id}` }),
    }))
    const request = { action: 'SendMessage', queue, entries, isBatch }
    const attempts = { nodes: [...endpoints.all, endpoints.node], isIdempotent: queue === FIFO, firstMs }
    const outcomes = await endpoints.callEach<{ readonly MessageId: string }>(request, attempts)
    if (isResent && outcomes.every(({ type }) => type === 'ok')) {
      await endpoints.callEach(request, { nodes: endpoints.others(endpoints.node), isIdempotent: false })
    }
    const messages = outcomes.map(
      (outcome, i): MessageOutcome =>
        outcome.type === 'ok'
          ? { id: ids[i]!, type: outcome.type, message: outcome.result.MessageId }
          : { id: ids[i]!, ...outcome },
    )
    return completionOfBurst(messages)
  }

  async #drain(): Promise<Completion> {
    const lateMs = performance.now() + DRAIN_TIMEOUT_MS
    let emptySinceMs = Number.POSITIVE_INFINITY
    let left: string[] = []
    while (performance.now() < lateMs) {
      const nowMs = performance.now()
      left = []
      for (const queue of QUEUES) if (!(await this.#isEmpty(queue))) left.push(queue)
      if (left.length > 0) emptySinceMs = Number.POSITIVE_INFINITY
      else if (nowMs - emptySinceMs >= APART_MS) return { type: 'ok' }
      else emptySinceMs = Math.min(emptySinceMs, nowMs)
      const plan = {
        max: BATCH_MAX,
        waitSeconds: 0,
        visibilitySeconds: 3,
        holdMs: 0,
        deletes: BATCH_MAX,
        isBatch: true,
      }
      for (const queue of left) await this.#receiver.receive({ ...plan, queue })
      await sleep(POLL_MS)
    }
    return { type: 'fail', error: `NotEmpty: ${left.join(', ')}` }
  }

  /** Whether the queue has no visible, in-flight or delayed messages. False if the call fails. */
  async #isEmpty(queue: string): Promise<boolean> {
    const counts = await this.#endpoints.call<{ readonly Attributes: Readonly<Record<string, string>> }>(
      this.#endpoints.node,
      'GetQueueAttributes',
      { QueueUrl: urlOf(queue), AttributeNames: COUNTS },
    )
    return counts.type === 'ok' && COUNTS.every((name) => counts.result.Attributes[name] === '0')
  }
}
