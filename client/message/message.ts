/**
 * Messages, as handlers and iterators get them, and what can be done with them.
 */

import type { Deque } from '../../wire/collections/deque.ts'
import { MeshError } from '../../wire/errors.ts'
import type { Death, DeathReason, IncomingDelivery } from '../../wire/frames/deliver.ts'
import type { DeliveryAck } from '../../wire/frames/transaction-acks.ts'
import { defaults } from '../../wire/limits.ts'
import type { Headers } from '../../wire/message/message.ts'
import { abortable, type CallOptions, signalOf } from '../base/abort.ts'
import { bindOnAccess } from '../base/bound-methods.ts'
import { delay } from '../base/options.ts'
import { Content } from './lazy-content.ts'
import type { RetrySettings } from './retry.ts'
import { accepted, type Ending, type NackOptions, nackEnding, type RejectOptions, rejectEnding } from './settlement.ts'

/** The type of a body if the program names none. As with JSON.parse, TypeScript then allows any use of the body. */
// biome-ignore lint/suspicious/noExplicitAny: programs that name no type could do nothing with an `unknown` body
export type Body = any

/** The times that a message left a queue as a dead letter for one reason. All but `count` is about the last time. */
export interface DeadLetter {
  /** The queue that the message left. */
  readonly queue: string
  /**
   * `rejected` by a handler, `failed` as often as `maxAttempts` of the queue says, `expired` because of its age, or
   * pushed out because of the `length` of the queue.
   */
  readonly reason: DeathReason
  /** How often that queue had delivered the message. */
  readonly attempts: number
  /** How often it left that queue for this reason. */
  readonly count: number
  readonly timestamp: Date
  /** The text of the last error, if a handler gave one. */
  readonly error?: string
}

export interface Message<T = unknown> {
  /**
   * The same id as the publisher's `PubAck.id`, for each attempt and each queue. It consists of the cluster's label,
   * the group, the session and the sequence.
   */
  readonly id: string
  readonly topic: string
  /** The exchange of AMQP that the message was published to, with `topic` as its routing key. Undefined for others. */
  readonly exchange: string | undefined
  /**
   * The value that was published. If its publisher sent bytes and named JSON, text or MessagePack as their
   * `contentType`, this is the decoded value. Only a BigInt that a number can hold exactly arrives as a number (`5n` as
   * 5). Byte arrays in the body are views of `raw`. Throws MeshError Protocol if the body cannot be decoded;
   * subscriptions hand out no such message.
   */
  readonly body: T
  /** The body as it was sent, still encoded. With a `contentType` these are the bytes that its publisher gave. */
  readonly raw: Uint8Array
  /** Values of any kind that a body can have. Most are strings. */
  readonly headers: Headers
  /** The MIME type that the publisher named, such as `application/json`. Undefined for messages with other bodies than bytes. */
  readonly contentType: string | undefined
  /** How often a handler may have had this message from this queue before, plus one. */
  readonly attempt: number
  /** How the message became a dead letter, the latest time first. Empty for most messages. */
  readonly deadLetters: readonly DeadLetter[]
  /** The key that it was published with. */
  readonly key: string | undefined
  /** The priority that it was published with, or 4. */
  readonly priority: number
  /**
   * Only for queues with `singleActive`: rises each time another consumer takes over, so a database can refuse what a
   * former one still writes.
   */
  readonly fencingToken: number | undefined
  /** When the cluster accepted the message. */
  readonly timestamp: Date
  readonly correlationId: string | undefined
  readonly replyTo: string | undefined
  /** Aborted when this client no longer holds the message. Another client may then handle it too. */
  readonly signal: AbortSignal
  /**
   * The message is done. Like the other three calls, `ack` resolves when the cluster has applied it. It rejects with
   * LeaseLost if the delivery was no longer open, and with another error at the client's `publishTimeoutMs`. A message
   * can be settled only once: a second time is a TypeError. Requests and replies have nothing to settle, so for them
   * the call resolves at once. Each of the four takes a `signal`, which ends the waiting; the message stays settled.
   */
  ack(): Promise<void>
  ack(options: CallOptions): Promise<void>
  /**
   * Puts the message back to its place in the queue, after `delayMs`. This is a failure, as if the handler had thrown,
   * unless `failed` is false. Without `delayMs` the pause is the one after a failed handler: that of `retry` of the
   * subscription or of the queue, or else none the first time, then 100 ms, doubling up to 30 s.
   */
  nack(options?: NackOptions): Promise<void>
  /** This queue never delivers the message again. It becomes a dead letter. */
  reject(): Promise<void>
  reject(options: RejectOptions): Promise<void>
  /**
   * Keeps the message for this client for `ms` from now on, or longer if it would be kept longer anyway, whatever
   * happens to the client. The client extends its messages by itself as long as it can.
   */
  extend(ms: number, options?: CallOptions): Promise<void>
}

/** How long a message stays with its handler, and when it is delivered again. */
export interface LeaseSettings extends RetrySettings {
  /** If the user gave no timeout, the queue's own replaces this one when the consumer is made. */
  visibilityTimeoutMs: number
  readonly isDefaultTimeout: boolean
  /** How long a message is extended while it is handled, milliseconds; 0: not at all. */
  readonly extendMaxMs: number
}

/** The subscription that has a delivery in hand. */
export interface DeliveryTaker {
  /** The delivery is settled or lost. */
  letGo(delivery: Delivery): void
  /** The lease of the delivery has expired by the client's clock. The delivery stays open. */
  expired(delivery: Delivery): void
}

/** The consumer through which a delivery came. Settles of the delivery go to it. */
export interface DeliveryHolder {
  /** Takes the first message of a line that begins with a message of this holder. */
  take(waiting: Deque<Delivery>): Delivery | undefined
  /** Whether the holder hands out nothing more. The messages that wait then go back to the queue. */
  readonly isStopped: boolean
  settleQuietly(delivery: Delivery, ending: Ending): void
  /** Marks a delivery with an expired lease as lost. Sends nothing: the cluster times the delivery out by itself. */
  discard(delivery: Delivery): void
  /** The prefix of message ids. */
  readonly idPrefix: string
  settle(delivery: Delivery, ending: Ending): Promise<void>
  extend(delivery: Delivery, ms: number): Promise<void>
  /** Whether this holder settles its messages through `settles`. */
  isOf(settles: object): boolean
  /** The delivery, as a transaction names it. */
  ackOf(delivery: Delivery): DeliveryAck
  /** A transaction has acknowledged the message. */
  settled(delivery: Delivery): void
  /** The pauses before the message comes again after a failure. */
  retryOf(delivery: Delivery): RetrySettings
  /** Returns the same promise, which nobody has to await (client/base/unawaited-promises.ts). */
  mayFloat(what: string, promise: Promise<void>): Promise<void>
}

/** `refusal` says why the message was not acknowledged. */
type AfterTransaction = (refusal: MeshError | undefined) => void

const nothing = new Uint8Array(0)

/** A message of a queue, held by a consumer until it is settled or lost. */
export class Delivery extends Content implements Message {
  readonly number: number
  readonly holder: DeliveryHolder
  /** The message as it arrived. */
  row: IncomingDelivery
  /** The subscription that has the message in hand. */
  taker: DeliveryTaker | undefined
  /** The settings of that subscription. Undefined: those of the consumer apply. */
  lease: LeaseSettings | undefined
  readonly #idPrefix: string
  /** `enlisted`: the message is part of a transaction that has no outcome yet. */
  #state: 'open' | 'enlisted' | 'settled' | MeshError = 'open'
  /** Called when the message is no longer enlisted. */
  #afterTransaction: AfterTransaction[] = []
  #controller: AbortController | undefined
  /**
   * When the message was handed out; undefined while it is buffered. This time and the next ones are by the client's
   * clock.
   */
  handedMs: number | undefined
  /** Rises with each message that arrives for the subscriptions of the queue. */
  arrival = 0
  /** This client holds the message at least until this time. */
  sureUntilMs = 0
  /** The latest end that was asked for, whether or not the cluster has answered. */
  askedUntilMs = 0
  /**
   * True if, by the client's clock, the time is over while the message is still handled. The cluster may still accept a
   * settle.
   */
  isExpired = false
  /** True once the cluster was told that a handler has the message. */
  isStartReported = false

  static {
    bindOnAccess(Delivery.prototype, ['ack', 'nack', 'reject', 'extend'])
  }

  constructor(row: IncomingDelivery, holder: DeliveryHolder) {
    super(row.message)
    this.number = row.delivery
    this.row = row
    this.holder = holder
    this.#idPrefix = holder.idPrefix
  }

  /** The message was passed on, and can now only be settled. So its bytes need no memory any more. */
  passedOn(): void {
    this.row = { ...this.row, message: nothing }
    this.forgetBytes()
  }

  get id(): string {
    return `${this.#idPrefix}${this.row.session}-${this.row.sequence}`
  }

  get topic(): string {
    return this.row.topic
  }

  get exchange(): string | undefined {
    return this.row.exchange
  }

  get attempt(): number {
    return this.row.attempt
  }

  get timestamp(): Date {
    return new Date(this.row.wallMs)
  }

  get deadLetters(): readonly DeadLetter[] {
    return deadLettersOf(this.row.deaths)
  }

  get key(): string | undefined {
    return this.row.key
  }

  get priority(): number {
    return this.row.priority ?? defaults.priority
  }

  get fencingToken(): number | undefined {
    return this.row.fence
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController()
      if (this.#state instanceof MeshError) this.#controller.abort(this.#state)
    }
    return this.#controller.signal
  }

  /**
   * Whether the other message is handed out first if both wait for a handler. Undefined if their keys take turns: the
   * one that came first is handed out first then.
   */
  isBehind(other: Delivery): boolean | undefined {
    const isSameKey = this.key !== undefined && this.key === other.key
    if (!isSameKey && this.priority !== other.priority) return this.priority < other.priority
    return this.key === other.key ? this.#isYoungerThan(other) : undefined
  }

  /**
   * Timestamps decide only where nothing else can, since the cluster's clock may be set back. Returns false for messages
   * whose order is unknown.
   */
  #isYoungerThan(other: Delivery): boolean {
    if (this.row.session === other.row.session) return this.row.sequence > other.row.sequence
    const isLater = this.number > other.number
    // One consumer gets first attempts in the order of the queue.
    if (this.holder === other.holder && (isLater ? this : other).attempt === 1) return isLater
    return this.row.wallMs > other.row.wallMs
  }

  get isOpen(): boolean {
    return this.#state === 'open'
  }

  ack(options?: CallOptions): Promise<void> {
    return this.#settle('ack', () => accepted, signalOf(options))
  }

  nack(options?: NackOptions): Promise<void> {
    const readEnding = () => nackEnding(options, this.attempt, this.holder.retryOf(this))
    return this.#settle('nack', readEnding, signalOf(options))
  }

  reject(options?: RejectOptions): Promise<void> {
    return this.#settle('reject', () => rejectEnding(options), signalOf(options))
  }

  extend(ms: number, options?: CallOptions): Promise<void> {
    return this.#attempt('extend', () => this.holder.extend(this, delay('ms', ms)), signalOf(options))
  }

  /** Settles the message in any way that the cluster knows. */
  end(ending: Ending): Promise<void> {
    return this.#settle('settle', () => ending, undefined)
  }

  /** The holder has settled the message itself. The user can no longer settle it. */
  markSettled(): void {
    this.#state = 'settled'
  }

  /**
   * Makes the message part of a transaction. Until that has its outcome, nothing else can settle the message, and this
   * client holds it. Throws if the message cannot be settled.
   */
  enlist(): DeliveryAck {
    const problem = this.#problem()
    if (problem !== undefined) throw problem
    this.#state = 'enlisted'
    return this.holder.ackOf(this)
  }

  /** The transaction was applied, or `refusal` says why not. A message of a refused transaction is open again. */
  decided(refusal: MeshError | undefined): void {
    if (this.#state !== 'enlisted') return
    this.#state = refusal === undefined ? 'settled' : 'open'
    if (refusal === undefined) this.holder.settled(this)
    this.#tellDecided(refusal)
  }

  /**
   * If the message is part of a transaction, calls `then` when that has its outcome or the message is lost. Otherwise
   * returns false.
   */
  afterTransaction(then: AfterTransaction): boolean {
    if (this.#state !== 'enlisted') return false
    this.#afterTransaction.push(then)
    return true
  }

  #tellDecided(refusal: MeshError | undefined): void {
    for (const tell of this.#afterTransaction.splice(0)) tell(refusal)
  }

  /** This client no longer holds the message. */
  lose(error: MeshError): void {
    if (this.#state !== 'open' && this.#state !== 'enlisted') return
    this.#state = error
    this.#controller?.abort(error)
    this.#tellDecided(error)
  }

  /** Tells the handler to stop. A settle may still arrive in time. */
  warn(error: MeshError): void {
    this.#controller ??= new AbortController()
    this.#controller.abort(error)
  }

  /** `readEnding` throws if the user passed an invalid option. The message can still be settled then. */
  #settle(what: string, readEnding: () => Ending, signal: AbortSignal | undefined): Promise<void> {
    const settle = () => {
      const ending = readEnding()
      this.#state = 'settled'
      return this.holder.settle(this, ending)
    }
    return this.#attempt(what, settle, signal)
  }

  #attempt(what: string, action: () => Promise<void>, signal: AbortSignal | undefined): Promise<void> {
    const problem = this.#problem()
    let done: Promise<void>
    try {
      done = problem === undefined ? abortable(signal, action) : Promise.reject(problem)
    } catch (error) {
      done = Promise.reject(error)
    }
    return this.holder.mayFloat(what, done)
  }

  #problem(): Error | undefined {
    if (this.#state === 'settled') return new TypeError(`message ${this.id} was settled before`)
    if (this.#state === 'enlisted') return new TypeError(`message ${this.id} is part of a transaction`)
    return this.#state === 'open' ? undefined : this.#state
  }
}

/** The clock of the cluster is read in milliseconds, and programs get dates. */
export function deadLettersOf(deaths: readonly Death[] = []): DeadLetter[] {
  return deaths.map(({ queue, reason, attempts, count, wallMs, error }) => {
    return { queue, reason, attempts, count, timestamp: new Date(wallMs), ...(error !== undefined && { error }) }
  })
}

export interface VolatileFields {
  readonly id: string
  readonly topic: string
  readonly wallMs: number
  readonly bytes: Uint8Array
}

/** A request or a reply. It was never in a queue, so there is nothing to settle. */
export class VolatileMessage extends Content implements Message {
  readonly id: string
  readonly topic: string
  readonly exchange = undefined
  readonly attempt = 1
  readonly deadLetters = []
  readonly key = undefined
  readonly priority = defaults.priority
  readonly fencingToken = undefined
  readonly #wallMs: number
  #controller: AbortController | undefined
  #abortedBy: MeshError | undefined

  constructor({ id, topic, wallMs, bytes }: VolatileFields) {
    super(bytes)
    this.id = id
    this.topic = topic
    this.#wallMs = wallMs
  }

  get timestamp(): Date {
    return new Date(this.#wallMs)
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController()
    if (this.#abortedBy !== undefined) this.#controller.abort(this.#abortedBy)
    return this.#controller.signal
  }

  abort(error: MeshError): void {
    this.#abortedBy = error
    this.#controller?.abort(error)
  }

  async ack(): Promise<void> {}
  async nack(): Promise<void> {}
  async reject(): Promise<void> {}
  async extend(): Promise<void> {}
}
