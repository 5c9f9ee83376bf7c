/**
 * Receives messages at one node, and uses their receipt handles at the others. It records each step before it happens,
 * like recording-consumer.ts. check/sqs/visibility.ts describes the events.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Completion, Json } from '../../history.ts'
import type { ClientContext } from '../../workload.ts'
import { inspect } from '../padding.ts'
import { type Endpoints, urlOf } from './endpoints.ts'

/** A receive call, and the steps that are then applied to its messages, in the order of these fields. */
export type ReceivePlan = {
  readonly queue: string
  readonly max: number
  readonly waitSeconds: number
  readonly visibilitySeconds: number
  /** The new visibility timeout. Absent: it is not changed. */
  readonly changeSeconds?: number
  readonly holdMs: number
  /**
   * How many of the received messages are deleted. The others return to the queue when their visibility timeout ends.
   */
  readonly deletes: number
  readonly isBatch: boolean
}

interface Message {
  readonly MessageId: string
  readonly ReceiptHandle: string
  readonly Body: string
  readonly Attributes: Readonly<Record<string, string | undefined>>
}

/** An SQS call that takes receipt handles, and the events that the history records for it. */
interface Step {
  readonly action: string
  readonly input: object
  readonly begun: string
  readonly value: Readonly<Record<string, Json>>
  readonly confirmed: string
  readonly failed: string
}

const DELETION: Step = {
  action: 'DeleteMessage',
  input: {},
  begun: 'settle',
  value: { as: 'ack' },
  confirmed: 'settled',
  failed: 'lost',
}

function changeTo(seconds: number): Step {
  return {
    action: 'ChangeMessageVisibility',
    input: { VisibilityTimeout: seconds },
    begun: 'change',
    value: { visibilityMs: 1000 * seconds },
    confirmed: 'changed',
    failed: 'unchanged',
  }
}

export class Receiver {
  readonly #endpoints: Endpoints
  readonly #context: ClientContext
  #receives = 0

  constructor(endpoints: Endpoints, context: ClientContext) {
    this.#endpoints = endpoints
    this.#context = context
  }

  async receive(plan: ReceivePlan): Promise<Completion> {
    const { queue, max, waitSeconds, visibilitySeconds, changeSeconds, holdMs, deletes, isBatch } = plan
    const endpoints = this.#endpoints
    const consumer = `${this.#context.process} receive#${++this.#receives}`
    const emit = (f: string, value: Json) => this.#context.emit(consumer, f, value)
    const { node } = endpoints
    await emit('poll', { queue, node, visibilityMs: 1000 * visibilitySeconds })
    const received = await endpoints.call<{ readonly Messages?: readonly Message[] }>(node, 'ReceiveMessage', {
      QueueUrl: urlOf(queue),
      MaxNumberOfMessages: max,
      WaitTimeSeconds: waitSeconds,
      VisibilityTimeout: visibilitySeconds,
      MessageSystemAttributeNames: ['All'],
    })
    if (received.type !== 'ok') return received
    const { Messages: all = [] } = received.result
    await Promise.all(all.map((message) => emit('deliver', deliveryOf(queue, message))))

    const perform = async ({ action, input, begun, value, confirmed, failed }: Step, messages: readonly Message[]) => {
      if (messages.length === 0) return
      const names = messages.map((message) => nameOf(queue, message))
      await Promise.all(names.map((name) => emit(begun, { ...name, ...value })))
      const entries = messages.map(({ ReceiptHandle }) => ({ ReceiptHandle, ...input }))
      const attempts = { nodes: endpoints.others(node), isIdempotent: true }
      const outcomes = await endpoints.callEach({ action, queue, entries, isBatch }, attempts)
      const events = outcomes.map((outcome, i) =>
        outcome.type === 'ok'
          ? emit(confirmed, names[i]!)
          : emit(failed, { ...names[i], error: outcome.error, unsent: outcome.type === 'fail' }),
      )
      await Promise.all(events)
    }
    if (changeSeconds !== undefined) await perform(changeTo(changeSeconds), all)
    if (all.length > 0 && holdMs > 0) await sleep(holdMs)
    await perform(DELETION, all.slice(0, deletes))
    return { type: 'ok', value: { queue, messages: all.map(({ MessageId }) => MessageId) } }
  }
}

function nameOf(queue: string, { MessageId, Attributes }: Message) {
  return { queue, message: MessageId, attempt: Number(Attributes.ApproximateReceiveCount) }
}

function deliveryOf(queue: string, message: Message): Json {
  const { fields, findings } = inspect({
    get body() {
      return JSON.parse(message.Body) as unknown
    },
  })
  const { MessageGroupId: group = null, SequenceNumber: sequence = null } = message.Attributes
  return { ...nameOf(queue, message), id: fields.id ?? null, topic: queue, group, sequence, ...findings }
}
