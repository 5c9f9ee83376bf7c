/**
 * A consumer that records its deliveries and their settlements under its own name. check/deliveries.ts reads
 * these events:
 *
 *   subscribe, deliver, settle (about to be sent), settled (confirmed by the cluster), lost, closed, connected,
 *   disconnected, sessionLost
 *
 * `lost` with `unsent` means that the message was lost before the recorded settle was sent.
 *
 * workers/open-calls.ts reads how each call ends: `answered` ends subscribe, whatever its result; `settled`, or
 * `lost` with an error, ends settle; `closed`, or `ended` (by the cluster), ends `close`.
 *
 * Each step is recorded before it happens. A message is settled only when its delivery is in the history, so that a
 * kill of this process cannot remove a message only from the history. The consumer accepts more messages at a time than
 * its prefetch, so that it notices if the cluster sends too many.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, MeshError, type Message, type Subscription } from '../../client/index.ts'
import type { Json } from '../history.ts'
import type { ClientContext } from '../workload.ts'
import { type Inspection, inspect } from './padding.ts'

/** How a message is settled at one attempt. */
export type Disposition =
  | { readonly as: 'ack' | 'nack' | 'reject'; readonly holdMs?: number; readonly delayMs?: number }
  /** The message is held until the consumer closes. */
  | { readonly as: 'keep' }

export interface RecordingConsumerOptions {
  readonly client: Client
  readonly emit: ClientContext['emit']
  /** The consumer's name, which is unique in the run. Each of its subscriptions appends a number to it. */
  readonly name: string
  readonly queue: string
  /**
   * The pattern of the subscription. A subscription binds its queue to the pattern and takes only messages that match
   * it. So the queue must already be bound to it, and all of the queue's messages must match. If undefined, the
   * consumer receives repeatedly instead, and the bindings stay as they are.
   */
  readonly pattern: string | undefined
  readonly prefetch: number
  readonly decide: (message: Message, id: Json, fields: Inspection['fields']) => Disposition
}

/** The backoff before a rejected or ended subscription is retried. */
const BACKOFF_MS = 200
/** How long a receive waits for a message. */
const RECEIVE_MS = 1_000
/**
 * The timeout for closing a consumer. It is very short, so that the consumer does not wait for its unsettled messages.
 */
const CLOSE_MS = 1

export class RecordingConsumer {
  readonly #options: RecordingConsumerOptions
  #name: string
  #generation = 0
  #subscription: Subscription | undefined
  #isOver = false
  /** The consumer subscribes again only after this promise has resolved. */
  #gate: Promise<void> = Promise.resolve()
  #ended: Promise<void>

  constructor(options: RecordingConsumerOptions) {
    this.#options = options
    this.#name = options.name
    this.#followStatus()
    this.#ended = this.#run()
  }

  /**
   * Closes the consumer with all messages that it holds, and subscribes again as a new consumer: at once, or when
   * `gate` resolves.
   */
  async renew(gate: Promise<void> = Promise.resolve()): Promise<void> {
    this.#gate = gate
    const subscription = this.#subscription
    if (subscription === undefined) return
    await this.#record(this.#name, 'close', { queue: this.#options.queue })
    await subscription.close({ timeoutMs: CLOSE_MS })
  }

  /** Closes the consumer, which releases its messages. */
  async close(): Promise<void> {
    this.#isOver = true
    await this.renew()
    await this.#ended
  }

  async #run(): Promise<void> {
    while (!this.#isOver) {
      try {
        await this.#subscribe()
      } catch (error) {
        if (!(error instanceof MeshError)) throw error
        if (error.code === 'Closed') return
        await sleep(BACKOFF_MS)
      }
    }
  }

  /** Resolves when the subscription was closed. Rejects if it was refused, or if the cluster ended it. */
  async #subscribe(): Promise<void> {
    const { client, queue, pattern, prefetch, name } = this.#options
    await this.#gate
    const consumer = `${name}#${++this.#generation}`
    this.#name = consumer
    await this.#record(consumer, 'subscribe', { queue, prefetch })
    if (pattern === undefined) return this.#receive(consumer)
    const handler = (message: Message) => this.#handle(consumer, message)
    const concurrency = 2 * prefetch + 10
    try {
      this.#subscription = await client.subscribe(pattern, handler, { queue, prefetch, concurrency })
    } finally {
      await this.#record(consumer, 'answered', { queue })
    }
    const { closed } = this.#subscription
    if (this.#isOver) await this.renew()
    const how = await closed.then(
      () => 'closed',
      () => 'ended',
    )
    this.#subscription = undefined
    await this.#record(consumer, how, { queue })
    return closed
  }

  async #receive(consumer: string): Promise<void> {
    const { client, queue, prefetch } = this.#options
    let messages: Message[] = []
    try {
      messages = await client.queue(queue).receive({ max: prefetch, waitMs: RECEIVE_MS })
    } finally {
      await this.#record(consumer, 'answered', { queue })
    }
    await Promise.all(messages.map((message) => this.#handle(consumer, message)))
    await this.#record(consumer, 'closed', { queue })
  }

  async #handle(consumer: string, message: Message): Promise<void> {
    const { queue, decide } = this.#options
    const { fields, findings } = inspect(message)
    const { id = null } = fields
    const which = { queue, message: message.id, attempt: message.attempt }
    const isLost = new Promise<void>((resolve) => {
      message.signal.addEventListener('abort', () => resolve(this.#record(consumer, 'lost', which)))
    })
    const run = message.scheduledFor && { scheduledForMs: message.scheduledFor.getTime(), wallMs: Date.now() }
    await this.#record(consumer, 'deliver', { ...which, id, topic: message.topic, ...findings, ...run })
    const disposition = decide(message, id, fields)
    // The handler must not return now, since that would ack the message.
    if (disposition.as === 'keep') return isLost
    await sleep(disposition.holdMs ?? 0)
    if (message.signal.aborted) return
    // Bytes in a body are a view of a buffer, which must not be reused while the handler runs.
    const { corrupt, difference = null } = inspect(message).findings
    await this.#record(consumer, 'settle', {
      ...which,
      as: disposition.as,
      ...(corrupt === true && { corrupt, difference }),
    })
    if (message.signal.aborted) return this.#record(consumer, 'lost', { ...which, error: 'LeaseLost', unsent: true })
    try {
      await settle(message, disposition)
      await this.#record(consumer, 'settled', which)
    } catch (error) {
      if (!(error instanceof MeshError)) throw error
      await this.#record(consumer, 'lost', { ...which, error: error.code })
    }
  }

  async #followStatus(): Promise<void> {
    const { client } = this.#options
    for await (const { type } of client.status()) {
      if (type === 'connected' || type === 'disconnected' || type === 'sessionLost')
        await this.#record(this.#name, type, {})
    }
  }

  #record(name: string, f: string, value: Json): Promise<void> {
    return this.#options.emit(name, f, value)
  }
}

function settle(message: Message, { as, ...disposition }: Exclude<Disposition, { as: 'keep' }>): Promise<void> {
  if (as === 'ack') return message.ack()
  return as === 'nack' ? message.nack({ delayMs: disposition.delayMs ?? 0 }) : message.reject()
}
