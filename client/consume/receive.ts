/**
 * Implements `queue.receive`. The cluster creates a one-shot consumer for each call (`receive` in
 * wire/frames/control.ts). That consumer may end before any of its messages has reached this client, for example
 * because the connection was lost. The command is then repeated, which is safe because its messages were requeued.
 *
 * Every message that a receive gets is either returned to the caller or requeued.
 */
import { MeshError } from '../../wire/errors.ts'
import { defaults, limits } from '../../wire/limits.ts'
import { checkQueueName } from '../../wire/model/name-checks.ts'
import { aborted, onAbort } from '../base/abort.ts'
import { delay, integer, positive } from '../base/option-values.ts'
import { rejectUnknown } from '../base/options.ts'
import { within } from '../base/timeouts.ts'
import { type Delivery, EXTEND_MAX_MS, untilAllHeld } from '../message/delivery.ts'
import { validated } from '../message/lazy-content.ts'
import type { Message } from '../message/message.ts'
import type { StandardSchema } from '../message/schema.ts'
import { defaultRetry, requeued } from '../message/settlement.ts'
import type { OnResult } from '../publish/pending-items.ts'
import { Consumer, type ConsumerCallbacks, type ConsumerSettings } from './consumer.ts'
import type { ConsumerContext } from './consumer-setup.ts'

/** Options of `queue.receive`. An unknown option or an invalid value fails with `Validation`. */
export interface ReceiveOptions {
  /** The maximum number of messages to receive, from 1 to 1,000. Default 1. */
  readonly max?: number | undefined
  /**
   * How long to wait for the first message if none is ready (long polling), in milliseconds, up to a day. Default 0.
   */
  readonly waitMs?: number | undefined
  /**
   * The length of a message's lease, in milliseconds, up to a day. A message that is neither settled nor extended
   * within this time is redelivered. Default: the queue's `visibilityTimeoutMs`, or else 30,000.
   */
  readonly visibilityTimeoutMs?: number | undefined
  /**
   * The client renews the lease of each returned message until it is settled, for at most `maxMs` milliseconds.
   * Default: one hour. With `false` a message has one visibility timeout.
   */
  readonly autoExtend?: { readonly maxMs: number } | false | undefined
  /** Aborts the call with `Aborted`. Messages that the call may have received are redelivered. */
  readonly signal?: AbortSignal | undefined
}

/** How long `drain` waits for the confirmation of a receive's settles, milliseconds. */
const CANCEL_TIMEOUT_MS = 2_000

/** Tracks a client's calls of `queue.receive`, until each call has ended and its messages are settled. */
export class Receives {
  readonly #context: ConsumerContext
  readonly #all = new Set<Receive>()
  #closed: MeshError | undefined

  constructor(context: ConsumerContext) {
    this.#context = context
  }

  /** Sends its command in the caller's event-loop turn. Invalid arguments reject before anything is sent. */
  receive(queue: string, schema: StandardSchema | undefined, options: ReceiveOptions): Promise<Message[]> {
    if (this.#closed !== undefined) return Promise.reject(this.#closed)
    try {
      const receive = new Receive(queue, readSettings(queue, schema, options), this.#context, () =>
        this.#all.delete(receive),
      )
      this.#all.add(receive)
      receive.send()
      return receive.messages
    } catch (error) {
      return Promise.reject(error)
    }
  }

  sessionLost(error: MeshError): void {
    for (const receive of [...this.#all]) receive.sessionLost(error)
  }

  /**
   * Fails all pending receives, and waits until every returned message is settled. Resolves with the number of messages
   * that are still unsettled at the deadline.
   */
  async finish(timeoutMs: number): Promise<number> {
    this.#closed ??= new MeshError('Closed', 'the client is draining')
    const closed = this.#closed
    const counts = await Promise.all([...this.#all].map((receive) => receive.finish(closed, timeoutMs)))
    return counts.reduce((sum, count) => sum + count, 0)
  }

  /** Ends all receives locally, because the client is closed. */
  abandon(error: MeshError): void {
    this.#closed ??= error
    this.failAll(error)
  }

  /** Ends all current receives locally with this error. Unlike `abandon`, it still allows later receives. */
  failAll(error: MeshError): void {
    for (const receive of [...this.#all]) receive.abandon(error)
  }
}

interface Settings extends ConsumerSettings {
  readonly schema: StandardSchema | undefined
  readonly signal: AbortSignal | undefined
  readonly waitMs: number
}

const RECEIVE_OPTIONS: readonly (keyof ReceiveOptions)[] = [
  'max',
  'waitMs',
  'visibilityTimeoutMs',
  'autoExtend',
  'signal',
]

function readSettings(queue: string, schema: StandardSchema | undefined, given: ReceiveOptions | undefined): Settings {
  rejectUnknown('receive', given, RECEIVE_OPTIONS)
  const options = given ?? {}
  checkQueueName(queue)
  const { autoExtend, waitMs = 0 } = options
  if (typeof autoExtend !== 'boolean') rejectUnknown('autoExtend', autoExtend, ['maxMs'])
  const visibilityTimeoutMs = positive('visibilityTimeoutMs', options.visibilityTimeoutMs, defaults.visibilityTimeoutMs)
  return {
    schema,
    signal: options.signal,
    prefetch: integer('max', options.max, 1, limits.receiveMessagesMax),
    ...defaultRetry,
    waitMs: delay('waitMs', waitMs),
    visibilityTimeoutMs: delay('visibilityTimeoutMs', visibilityTimeoutMs),
    isDefaultTimeout: options.visibilityTimeoutMs === undefined,
    extendMaxMs: autoExtend === false ? 0 : positive('autoExtend.maxMs', autoExtend?.maxMs, EXTEND_MAX_MS),
  }
}

class Receive implements ConsumerCallbacks {
  readonly messages: Promise<Message[]>
  readonly #queue: string
  readonly #settings: Settings
  readonly #context: ConsumerContext
  readonly #consumer: Consumer
  readonly #onEnd: () => void
  readonly #waitUntilMs: number
  readonly #deadlineMs: number
  readonly #cancelDeadline: () => void
  #unwatch = () => {}
  /** The number of messages that the cluster has assigned to this receive. Undefined until the cluster reports it. */
  #count: number | undefined
  /** True if this receive will get no more messages, because a reconnect has requeued the messages in transit. */
  #isTruncated = false
  #isAnswered = false
  #resolve!: (messages: Message[] | Promise<Message[]>) => void
  #reject!: (error: MeshError) => void

  constructor(queue: string, settings: Settings, context: ConsumerContext, onEnd: () => void) {
    this.#queue = queue
    this.#settings = settings
    this.#context = context
    this.#onEnd = onEnd
    this.#consumer = new Consumer(settings, context.settles, context.clock, this)
    this.messages = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
    this.#waitUntilMs = context.clock.now() + settings.waitMs
    this.#deadlineMs = this.#waitUntilMs + context.commandTimeoutMs
    this.#cancelDeadline = context.clock.setTimer(settings.waitMs + context.commandTimeoutMs, () => this.#late())
    const { signal } = settings
    if (signal === undefined) return
    this.#unwatch = onAbort(signal, () => {
      // Handle an abort only if the cluster has already created the consumer. An earlier abort rejects the pending
      // `receive` command instead, with an error that says whether the command was sent.
      if (this.#consumer.incarnation !== undefined) this.#fail(aborted(signal, 'unknown'))
    })
  }

  send(): void {
    this.#count = undefined
    this.#isTruncated = false
    const { prefetch: max } = this.#settings
    const nowMs = this.#context.clock.now()
    const waitMs = Math.max(0, Math.ceil(this.#waitUntilMs - nowMs))
    const timeoutMs = Math.max(0, this.#deadlineMs - nowMs)
    const command = { type: 'receive', queue: this.#queue, max, waitMs, ...this.#consumer.timeout } as const
    const begin: OnResult = ({ consumer, visibilityTimeoutMs }) => {
      if (typeof consumer !== 'number') throw new MeshError('Protocol', 'the answer to receive names no consumer')
      this.#begin(consumer, visibilityTimeoutMs)
    }
    this.#context.command(command, timeoutMs, begin, this.#settings.signal).catch((error: unknown) => {
      // Repeating a receive after a lost session is safe, because the cluster has requeued that session's messages.
      if (error instanceof MeshError && error.code === 'SessionLost' && !this.#isAnswered) this.send()
      else this.#fail(error as MeshError)
    })
  }

  received(count: number): void {
    if (count === 0) return this.#answer([])
    this.#count = count
    this.ready()
  }

  ready(): void {
    if (this.#isAnswered) return this.#requeueLate()
    if (!this.#isComplete) return
    if (this.#consumer.size === 0) return this.#restart()
    const messages = this.#takeAll()
    if (messages.length > 0) this.#answer(messages)
    // No message can be returned yet. If the leases of all messages were lost, repeat the receive. Otherwise the
    // remaining messages are returned once the cluster has confirmed their leases.
    else if (this.#consumer.size === 0) this.#restart()
  }

  lost(delivery: Delivery): void {
    this.#context.feed.leaseLost(delivery)
  }

  attached(): void {
    this.#isTruncated = this.#consumer.size > 0
  }

  /**
   * Called when the cluster has ended this receive's consumer. If the call has not returned yet, the `receive` command
   * is sent again, which fails if the queue was deleted. Unconfirmed settles fail with the outcome `unknown`. They may
   * have been applied, because the cluster also ends the consumer when its last message is settled.
   */
  cancelled({ message }: MeshError): void {
    this.#endConsumer(new MeshError('LeaseLost', `the receive is over: ${message}`))
    if (this.#isAnswered) this.#onEnd()
    else this.send()
  }

  sessionLost(error: MeshError): void {
    const wasCreated = this.#consumer.incarnation !== undefined
    this.#endConsumer(error)
    if (this.#isAnswered) this.#onEnd()
    // Resend the `receive` command only if it had already created a consumer. Otherwise the command is still pending,
    // and `send` retries it after SessionLost.
    else if (wasCreated) this.send()
  }

  async finish(error: MeshError, timeoutMs: number): Promise<number> {
    this.#fail(error)
    await within(this.#context.clock, timeoutMs, this.#consumer.finished())
    const unfinished = this.#consumer.dispatched
    if (this.#consumer.incarnation !== undefined) {
      await within(this.#context.clock, CANCEL_TIMEOUT_MS, this.#context.settles.barrier())
      this.#cancel(error)
    }
    return unfinished
  }

  abandon(error: MeshError): void {
    this.#fail(error)
    this.#endConsumer(error)
    this.#onEnd()
  }

  #begin(incarnation: number, visibilityTimeoutMs: unknown): void {
    if (this.#isAnswered) {
      // The call has already ended, so the consumer that the cluster has just created is cancelled.
      this.#sendCancel(incarnation)
      return
    }
    this.#consumer.begin(incarnation, this.#queue, visibilityTimeoutMs)
    this.#context.register(this.#consumer)
  }

  get #isComplete(): boolean {
    return this.#isTruncated || (this.#count !== undefined && this.#consumer.lastDelivery >= this.#count)
  }

  #takeAll(): Delivery[] {
    const taken: Delivery[] = []
    for (let next = this.#consumer.take(); next !== undefined; next = this.#consumer.take()) taken.push(next)
    return taken
  }

  /** Requeues messages that arrive after the call has returned. */
  #requeueLate(): void {
    for (const delivery of this.#takeAll()) this.#consumer.settleQuietly(delivery, requeued)
  }

  /** Repeats the receive, because the leases of all its messages were lost before the caller got them. */
  #restart(): void {
    this.#cancel(new MeshError('LeaseLost', 'the deliveries went back to their queue'))
    this.send()
  }

  #late(): void {
    const messages = this.#takeAll()
    if (messages.length > 0) return this.#answer(messages)
    this.#fail(this.#lateError())
  }

  #lateError(): MeshError {
    const { code, message } = this.#context.problem()
    const problem = `receive from '${this.#queue}': no answer before the deadline; ${message}`
    return new MeshError(code, problem, { outcome: 'unknown' })
  }

  #answer(messages: Delivery[]): void {
    const isComplete = this.#isComplete
    this.#isAnswered = true
    this.#cancelDeadline()
    this.#unwatch()
    const validation = validated(messages, this.#settings.schema)
    this.#resolve(validation instanceof Promise ? validation.then(() => this.#stillHeld(messages)) : messages)
    if (messages.length > 0) void this.#endWhenSettled(isComplete)
    else this.#end()
  }

  /** Leaves out the messages that were lost during an asynchronous validation. */
  async #stillHeld(messages: readonly Delivery[]): Promise<Delivery[]> {
    const { clock, commandTimeoutMs } = this.#context
    const deadlineMs = clock.now() + commandTimeoutMs
    for (;;) {
      const asking = untilAllHeld(messages, clock.now())
      if (asking === undefined) return messages.filter(({ isOpen }) => isOpen)
      if (clock.now() >= deadlineMs) break
      await within(clock, deadlineMs - clock.now(), asking)
    }
    this.#cancel(new MeshError('Closed', 'the receive is over'))
    throw this.#lateError()
  }

  #fail(error: MeshError): void {
    if (this.#isAnswered) return
    this.#isAnswered = true
    this.#cancelDeadline()
    this.#unwatch()
    this.#reject(error)
    if (this.#consumer.incarnation === undefined) this.#onEnd()
    else this.#cancel(error)
  }

  /**
   * Ends the receive once the cluster has confirmed the settles of all its messages. Until then the client still holds
   * those messages. If all deliveries have arrived (`isComplete`), the cluster ends the receive's consumer by itself.
   * Otherwise the client cancels that consumer.
   */
  async #endWhenSettled(isComplete: boolean): Promise<void> {
    await this.#consumer.finished()
    await this.#context.settles.barrier()
    const { incarnation } = this.#consumer
    if (incarnation === undefined) return
    if (isComplete) this.#end()
    else this.#cancel(new MeshError('Closed', 'the receive is over'))
  }

  #cancel(error: MeshError): void {
    const { incarnation } = this.#consumer
    this.#end(error)
    if (incarnation !== undefined) this.#sendCancel(incarnation)
  }

  #sendCancel(consumer: number): void {
    this.#context.command({ type: 'cancel', consumer }, this.#context.commandTimeoutMs).catch(() => {})
  }

  #end(error = new MeshError('Closed', 'the receive is over')): void {
    this.#endConsumer(error)
    if (this.#isAnswered) this.#onEnd()
  }

  #endConsumer(error: MeshError): void {
    this.#context.unregister(this.#consumer)
    this.#consumer.end(error)
  }
}
