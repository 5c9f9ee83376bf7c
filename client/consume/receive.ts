/**
 * Receives: a queue is asked once for its messages. The cluster makes a consumer for each receive, which takes messages
 * once (`receive` in wire/frames/control.ts). That consumer may end before any of its messages has reached this client,
 * for example because the connection was lost. Then another consumer is made, since the first one has left nothing
 * behind.
 *
 * Every message that a receive gets is either handed out or goes back to its queue.
 */
import { MeshError } from '../../wire/errors.ts'
import { defaults, limits } from '../../wire/limits.ts'
import { checkQueueName } from '../../wire/model/name-checks.ts'
import { aborted, onAbort } from '../base/abort.ts'
import { delay, EXTEND_MAX_MS, integer, positive, refuseUnknown } from '../base/options.ts'
import { within } from '../base/timeouts.ts'
import { fitted } from '../message/lazy-content.ts'
import type { Delivery, Message } from '../message/message.ts'
import { defaultRetry } from '../message/retry.ts'
import type { StandardSchema } from '../message/schema.ts'
import { givenBack } from '../message/settlement.ts'
import type { OnResult } from '../publish/pending-items.ts'
import { Consumer, type ConsumerSettings, type ConsumerUser } from './consumer.ts'
import type { ClaimHost } from './consumer-setup.ts'

export interface ReceiveOptions {
  /** The most messages to take. Default 1. */
  readonly max?: number
  /** How long to wait for the first message if there is none, milliseconds. Default 0. */
  readonly waitMs?: number
  /**
   * A message whose holder is silent for this long is delivered again, milliseconds. Default: the setting of the queue
   * (`declare`), or else 30 000.
   */
  readonly visibilityTimeoutMs?: number
  /**
   * As for a subscription: the client extends the messages that it handed out until they are settled, for `maxMs` at
   * most (default: one hour). False: never.
   */
  readonly autoExtend?: { readonly maxMs: number } | false
  /** Ends the waiting. Messages that the call may have taken come again. */
  readonly signal?: AbortSignal
}

/**
 * When the client is drained: how long the cluster may take to take back the messages that a receive still holds,
 * milliseconds.
 */
const CANCEL_TIMEOUT_MS = 2_000

/** All receives of a client that wait or hold messages. */
export class Receives {
  readonly #host: ClaimHost
  readonly #all = new Set<Receive>()
  #closed: MeshError | undefined

  constructor(host: ClaimHost) {
    this.#host = host
  }

  /** This function is not `async`, so that invalid arguments are reported before anything is sent. */
  receive(queue: string, schema: StandardSchema | undefined, options: ReceiveOptions): Promise<Message[]> {
    if (this.#closed !== undefined) return Promise.reject(this.#closed)
    try {
      const receive = new Receive(queue, readSettings(queue, schema, options), this.#host, () =>
        this.#all.delete(receive),
      )
      this.#all.add(receive)
      receive.ask()
      return receive.messages
    } catch (error) {
      return Promise.reject(error)
    }
  }

  sessionLost(error: MeshError): void {
    for (const receive of [...this.#all]) receive.sessionLost(error)
  }

  /**
   * Ends all waiting, and waits until every message that was handed out is settled. Resolves with the number of
   * messages that were not.
   */
  async finish(timeoutMs: number): Promise<number> {
    this.#closed ??= new MeshError('Closed', 'the client is draining')
    const closed = this.#closed
    const counts = await Promise.all([...this.#all].map((receive) => receive.finish(closed, timeoutMs)))
    return counts.reduce((sum, count) => sum + count, 0)
  }

  /** The client is closed. */
  abandon(error: MeshError): void {
    this.#closed ??= error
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

/** Throws MeshError Validation. */
function readSettings(queue: string, schema: StandardSchema | undefined, given: ReceiveOptions | undefined): Settings {
  refuseUnknown('receive', given, RECEIVE_OPTIONS)
  const options = given ?? {}
  checkQueueName(queue)
  const { autoExtend, waitMs = 0 } = options
  if (typeof autoExtend !== 'boolean') refuseUnknown('autoExtend', autoExtend, ['maxMs'])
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

class Receive implements ConsumerUser {
  /** Resolves with the messages that the queue had. */
  readonly messages: Promise<Message[]>
  readonly #queue: string
  readonly #settings: Settings
  readonly #host: ClaimHost
  readonly #consumer: Consumer
  readonly #onEnd: () => void
  readonly #waitUntilMs: number
  readonly #deadlineMs: number
  readonly #cancelDeadline: () => void
  #unwatch = () => {}
  /** The number of deliveries that the consumer has got; undefined until it is known. */
  #count: number | undefined
  /**
   * True if no more deliveries arrive than those that are here. The others went back to the queue when the client was
   * attached again.
   */
  #isCut = false
  #isAnswered = false
  #resolve!: (messages: Message[] | Promise<Message[]>) => void
  #reject!: (error: MeshError) => void

  constructor(queue: string, settings: Settings, host: ClaimHost, onEnd: () => void) {
    this.#queue = queue
    this.#settings = settings
    this.#host = host
    this.#onEnd = onEnd
    this.#consumer = new Consumer(settings, host.settles, host.clock, this)
    this.messages = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
    this.#waitUntilMs = host.clock.now() + settings.waitMs
    this.#deadlineMs = this.#waitUntilMs + host.commandTimeoutMs
    this.#cancelDeadline = host.clock.setTimer(settings.waitMs + host.commandTimeoutMs, () => this.#late())
    const { signal } = settings
    if (signal === undefined) return
    this.#unwatch = onAbort(signal, () => {
      // Without a consumer, the command is aborted, and its error says whether it was sent.
      if (this.#consumer.incarnation !== undefined) this.#fail(aborted(signal, 'unknown'))
    })
  }

  /** Asks the cluster, for the first time or again. */
  ask(): void {
    this.#count = undefined
    this.#isCut = false
    const { prefetch: max } = this.#settings
    const nowMs = this.#host.clock.now()
    const waitMs = Math.max(0, Math.ceil(this.#waitUntilMs - nowMs))
    const timeoutMs = Math.max(0, this.#deadlineMs - nowMs)
    const command = { type: 'receive', queue: this.#queue, max, waitMs, ...this.#consumer.timeout } as const
    const begin: OnResult = ({ consumer, visibilityTimeoutMs }) => {
      if (typeof consumer !== 'number') throw new MeshError('Protocol', 'the answer to receive names no consumer')
      this.#begin(consumer, visibilityTimeoutMs)
    }
    this.#host.command(command, timeoutMs, begin, this.#settings.signal).catch((error: unknown) => {
      // Messages that the consumer may have got went back to the queue with the session.
      if (error instanceof MeshError && error.code === 'SessionLost' && !this.#isAnswered) this.ask()
      else this.#fail(error as MeshError)
    })
  }

  received(count: number): void {
    if (count === 0) return this.#answer([])
    this.#count = count
    this.ready()
  }

  ready(): void {
    if (this.#isAnswered) return this.#sendBack()
    if (!this.#isWhole) return
    if (this.#consumer.size === 0) return this.#askAnew()
    const messages = this.#takeAll()
    if (messages.length > 0) this.#answer(messages)
    // If the consumer is empty, its messages have gone back meanwhile. Otherwise the cluster has yet to confirm that
    // they are still held.
    else if (this.#consumer.size === 0) this.#askAnew()
  }

  lost(delivery: Delivery): void {
    this.#host.feed.leaseLost(delivery)
  }

  attached(): void {
    this.#isCut = this.#consumer.size > 0
  }

  /**
   * The cluster no longer has this consumer. If its queue is gone, the next request to the cluster says so. Settles
   * under way may have ended the consumer, so nobody can tell whether they were applied.
   */
  cancelled({ message }: MeshError): void {
    this.#part(new MeshError('LeaseLost', `the receive is over: ${message}`))
    if (this.#isAnswered) this.#onEnd()
    else this.ask()
  }

  sessionLost(error: MeshError): void {
    const wasMade = this.#consumer.incarnation !== undefined
    this.#part(error)
    if (this.#isAnswered) this.#onEnd()
    // If the consumer was not made yet, the command fails together with the session.
    else if (wasMade) this.ask()
  }

  async finish(error: MeshError, timeoutMs: number): Promise<number> {
    this.#fail(error)
    await within(this.#host.clock, timeoutMs, this.#consumer.finished())
    const unfinished = this.#consumer.handed
    if (this.#consumer.incarnation !== undefined) {
      await within(this.#host.clock, CANCEL_TIMEOUT_MS, this.#host.settles.barrier())
      this.#cancel(error)
    }
    return unfinished
  }

  abandon(error: MeshError): void {
    this.#fail(error)
    this.#part(error)
    this.#onEnd()
  }

  #begin(incarnation: number, visibilityTimeoutMs: unknown): void {
    if (this.#isAnswered) {
      // The caller has given up waiting.
      this.#tellCancelled(incarnation)
      return
    }
    this.#consumer.begin(incarnation, this.#queue, visibilityTimeoutMs)
    this.#host.enroll(this.#consumer)
  }

  get #isWhole(): boolean {
    return this.#isCut || (this.#count !== undefined && this.#consumer.lastDelivery >= this.#count)
  }

  #takeAll(): Delivery[] {
    const taken: Delivery[] = []
    for (let next = this.#consumer.take(); next !== undefined; next = this.#consumer.take()) taken.push(next)
    return taken
  }

  /** Sends back the messages that arrive after the answer was given. */
  #sendBack(): void {
    for (const delivery of this.#takeAll()) this.#consumer.settleQuietly(delivery, givenBack)
  }

  /** All messages of the consumer were lost before they could be handed out. */
  #askAnew(): void {
    this.#cancel(new MeshError('LeaseLost', 'the deliveries went back to their queue'))
    this.ask()
  }

  #late(): void {
    const messages = this.#takeAll()
    if (messages.length > 0) return this.#answer(messages)
    const { code, message } = this.#host.problem()
    const problem = `receive from '${this.#queue}': no answer before the deadline; ${message}`
    this.#fail(new MeshError(code, problem, { outcome: 'unknown' }))
  }

  #answer(messages: Delivery[]): void {
    const isWhole = this.#isWhole
    this.#isAnswered = true
    this.#cancelDeadline()
    this.#unwatch()
    this.#resolve(fitted(messages, this.#settings.schema))
    if (messages.length > 0) void this.#endWhenSettled(isWhole)
    else this.#end()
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
   * The cluster ends the consumer by itself when the last delivery is settled. Until the cluster has confirmed that,
   * the deliveries count as held.
   */
  async #endWhenSettled(isWhole: boolean): Promise<void> {
    await this.#consumer.finished()
    await this.#host.settles.barrier()
    const { incarnation } = this.#consumer
    if (incarnation === undefined) return
    if (isWhole) this.#end()
    else this.#cancel(new MeshError('Closed', 'the receive is over'))
  }

  #cancel(error: MeshError): void {
    const { incarnation } = this.#consumer
    this.#end(error)
    if (incarnation !== undefined) this.#tellCancelled(incarnation)
  }

  #tellCancelled(consumer: number): void {
    this.#host.command({ type: 'cancel', consumer }, this.#host.commandTimeoutMs).catch(() => {})
  }

  #end(error = new MeshError('Closed', 'the receive is over')): void {
    this.#part(error)
    if (this.#isAnswered) this.#onEnd()
  }

  #part(error: MeshError): void {
    this.#host.dismiss(this.#consumer)
    this.#consumer.end(error)
  }
}
