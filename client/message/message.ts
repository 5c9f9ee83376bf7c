/** The `Message` that handlers and iterators get, and its two implementations: deliveries, and requests or replies. */

import type { Deque } from '../../wire/collections/deque.ts'
import { MeshError } from '../../wire/errors.ts'
import type { DeadLetterNotice, DeathReason, IncomingDelivery } from '../../wire/frames/deliver.ts'
import { type JobReport, ReportKind } from '../../wire/frames/job-reports.ts'
import type { DeliveryAck } from '../../wire/frames/transaction-acks.ts'
import { defaults } from '../../wire/limits.ts'
import { decodeMessage, type Headers } from '../../wire/message/message.ts'
import { childError, type FailedChild } from '../../wire/model/flow.ts'
import { abortable, type CallOptions } from '../base/abort.ts'
import { bindOnAccess } from '../base/bound-methods.ts'
import type { Logger } from '../base/logger.ts'
import { checkOptions, defined, delay, isOptions } from '../base/options.ts'
import { type ChildOutcome, type Children, outcomesOf, resultsOf } from './flow-reads.ts'
import type { ForwardedDelivery } from './forwarded-delivery.ts'
import { ProgressSender, reportOf } from './job-report.ts'
import { LazyContent } from './lazy-content.ts'
import { checkSchema, type StandardSchema } from './schema.ts'
import {
  type AckOptions,
  accepted,
  acceptedWith,
  type NackOptions,
  nackSettlement,
  type RejectOptions,
  type RetrySettings,
  rejectSettlement,
  SETTLE_OPTIONS,
  type Settlement,
} from './settlement.ts'

/** The default type of a message body. Like the result of `JSON.parse`, it allows any use without a type check. */
// biome-ignore lint/suspicious/noExplicitAny: programs that name no type could do nothing with an `unknown` body
export type Body = any

/**
 * Records that a message was dead-lettered from one queue for one reason. If that has happened several times, `count`
 * says how often, and the other fields describe the last time.
 */
export interface DeadLetter {
  /** The queue that the message left. */
  readonly queue: string
  /**
   * - `rejected`: a consumer rejected the message.
   * - `failed`: it reached the queue's `maxAttempts`, or its `child` in a flow did not complete.
   * - `expired`: its time to live ended.
   * - `length`: the queue was over its length limit.
   */
  readonly reason: DeathReason
  /** How often the source queue had delivered the message. */
  readonly attempts: number
  /** How often the message was dead-lettered from that queue for this reason. */
  readonly count: number
  /** When the message was dead-lettered. */
  readonly timestamp: Date
  /** The text of the last error, if a handler gave one. */
  readonly error?: string
  /** The name of the handler's error, such as `TypeError`. */
  readonly errorName?: string
  /** The stack trace of the handler's error, up to 4,096 characters. */
  readonly errorStack?: string
  /** Set if the message is a parent job in a flow: the child job whose failure made the parent fail. */
  readonly child?: { readonly id: string; readonly queue: string }
  /** The job of the flow that failed first. Set only if that job is a descendant of `child`. */
  readonly descendant?: { readonly id: string; readonly queue: string }
}

/**
 * A delivered message, a request or a reply. Queues deliver at-least-once: the same message may arrive again, with the
 * same `id` and a higher `attempt`.
 */
export interface Message<T = unknown> {
  /**
   * The id that `publish` returned. It is the same for each attempt and in each queue, so it can serve as an
   * idempotency key. Treat it as opaque.
   */
  readonly id: string
  /** The topic that the message was published to. For `queue.send` it is the name of the queue. */
  readonly topic: string
  /** The AMQP exchange that the message was published to, with `topic` as its routing key. Otherwise undefined. */
  readonly exchange: string | undefined
  /**
   * The value that was published. Bytes with a `contentType` of JSON, text or MessagePack arrive decoded. A BigInt that
   * a number can hold exactly arrives as a number (`5n` as 5). Byte arrays in the body are views of `raw`.
   *
   * Reading it throws `Protocol` if the body cannot be decoded, and `Validation` if it does not match the schema.
   * Subscriptions never deliver such a message; `receive` and `peek` do.
   */
  readonly body: T
  /** The body as it was sent, still encoded. With a `contentType` these are the publisher's bytes. */
  readonly raw: Uint8Array
  /** The headers as published, or an empty object. Values can have any type that a body can have. */
  readonly headers: Headers
  /**
   * The MIME type that the publisher named, such as `application/json`. Only bodies that were sent as bytes have one.
   */
  readonly contentType: string | undefined
  /** The number of this delivery from this queue, starting at 1. Above 1, a handler may have had the message before. */
  readonly attempt: number
  /** The message's dead-letter records, the latest first. Empty if it never was a dead letter. */
  readonly deadLetters: readonly DeadLetter[]
  /** The ordering key that the message was published with. */
  readonly key: string | undefined
  /** The priority that the message was published with, from 0 to 255. Default 4. */
  readonly priority: number
  /** Only for the message of a group: its partition in the stream. */
  readonly partition?: number | undefined
  /** The message's offset in its partition of the stream. Set only if a stream group has delivered the message. */
  readonly offset?: number | undefined
  /**
   * Only for queues with `singleActive`: a number that rises each time another consumer becomes active. A database can
   * use it to reject late writes of a previous consumer.
   */
  readonly fencingToken: number | undefined
  /** When the cluster accepted the message. Timestamps go back if the cluster's clock is set back by more than 2 s. */
  readonly timestamp: Date
  /** Only for the message of a schedule: the due time of its run. */
  readonly scheduledFor?: Date | undefined
  /** The `correlationId` that the message was published with. */
  readonly correlationId: string | undefined
  /** The `replyTo` that the message was published with. */
  readonly replyTo: string | undefined
  /**
   * Aborted when the handler should stop: the message's lease is lost, the message was removed with `queue.remove`, or
   * the subscription's `timeoutMs` has passed. Unless it was removed, another consumer may then get the message.
   */
  readonly signal: AbortSignal
  /**
   * Acknowledges the message, which removes it from the queue.
   *
   * These rules also apply to `nack`, `reject` and `extend`:
   * - The call resolves when the cluster has applied it. It need not be awaited; a failure is then logged.
   * - It rejects with `LeaseLost` if the lease has ended, with `SessionLost` if the session has, and with `NoQuorum` or
   *   `Connection` after the client's `publishTimeoutMs`.
   * - A message can be settled only once. A further call rejects with a `TypeError`.
   * - For requests and replies the call does nothing and resolves at once. The same holds for settling a message whose
   *   `signal` was aborted by `queue.remove`.
   */
  ack(): Promise<void>
  /** Acknowledges the message like `ack()`, with the `result` of the job, or with a `signal` that stops the waiting. */
  ack(options: AckOptions): Promise<void>
  /**
   * Requeues the message at its original position, to be redelivered after `delayMs` or the usual backoff. This counts
   * as a failure, as if the handler had thrown, unless `failed` is false. Rejects like `ack`, and with `Validation` for
   * invalid options.
   */
  nack(options?: NackOptions): Promise<void>
  /** Makes the message a dead letter, so that this queue does not deliver it again. Rejects like `ack`. */
  reject(): Promise<void>
  /** Rejects the message like `reject()`, with a reason that is stored with the dead letter, or with a `signal`. */
  reject(options: RejectOptions): Promise<void>
  /**
   * Extends the lease to at least `ms` milliseconds from now, up to a day. It then lasts even if the connection is
   * lost. A lease is never shortened. Most handlers need no such call, because of `autoExtend`. Rejects like `ack`, and
   * with `Validation` for an invalid `ms`.
   */
  extend(ms: number, options?: CallOptions): Promise<void>
  /**
   * Reports the progress of the job, as `JobMessage` describes. Every message of the SDK has this method. It is
   * optional in this type, so that an application's tests can build messages without it.
   */
  progress?(value: unknown): Promise<void>
  /** Returns the results of the job's children (see `FlowMessage`). Like `progress`, this method is optional. */
  childResults?<R = Body>(schema?: StandardSchema<R, Body>): Promise<R[]>
  /** Returns the result or error of each child job (see `FlowMessage`). Like `progress`, this method is optional. */
  childOutcomes?<R = Body>(schema?: StandardSchema<R, Body>): Promise<ChildOutcome<R>[]>
}

/** A message as a handler gets it: a `Message` whose method `progress` is always present. */
export interface JobMessage<T = unknown, P = unknown> extends Message<T> {
  /**
   * Reports the progress of the job, which `queue.job` shows until this delivery ends. The value can be anything that a
   * body can be, up to 64 KiB. The call need not be awaited, and of calls in quick succession only the first and the
   * latest are sent. It does nothing unless the queue has the setting `results`. Rejects like `ack`, and with
   * `Validation` or `PayloadTooLarge` for a value that cannot be sent.
   */
  progress(value: P): Promise<void>
}

/** What the handler of a queue gets: a job, which may be a parent in a flow. */
export interface FlowMessage<T = unknown, P = unknown, Output = unknown> extends JobMessage<T, P> {
  /** Acknowledges the message, as `Message` describes. */
  ack(): Promise<void>
  /** Acknowledges the message, and reports its job's `result`. `queue.returning` sets the type of the result. */
  ack(options: AckOptions & { readonly result?: Output | undefined }): Promise<void>
  /**
   * Returns the results of the job's children in a flow, in the order of `children`. The array is empty for a message
   * without children. With `onChildFailure: 'continue'`, a failed child's result is undefined.
   *
   * Rejects with `ResultOmitted` if a result could not be stored, and with `NoResult` after the message was
   * acknowledged. For a dead letter, it rejects with `Remote` while a child is failed, and with
   * `Precondition` while a child has not ended.
   *
   * A schema validates each result, also the undefined one of a failed child. A mismatch rejects with `Validation`.
   */
  childResults<R = Body>(schema?: StandardSchema<R, Body>): Promise<R[]>
  /**
   * Returns the result or the error of each child, as `Promise.allSettled` does, in the order of `children`. Use it with
   * `onChildFailure: 'continue'`. A schema validates the results of the completed children. Rejects with `NoResult` after
   * the message was acknowledged.
   */
  childOutcomes<R = Body>(schema?: StandardSchema<R, Body>): Promise<ChildOutcome<R>[]>
}

export interface LeaseSettings extends RetrySettings {
  /** The lease duration. If the application sets none, the queue's setting applies once the consumer exists. */
  visibilityTimeoutMs: number
  readonly isDefaultTimeout: boolean
  /** How long the lease is renewed while the message is handled, milliseconds; 0: not at all. */
  readonly extendMaxMs: number
}

/** The subscription to which a delivery was dispatched. */
export interface DeliveryOwner {
  /** Called when the delivery is settled or lost. */
  release(delivery: Delivery): void
  /** Called when the delivery's lease has expired by the client's clock. The delivery is not yet marked as lost. */
  expired(delivery: Delivery): void
}

export interface DeliveryHolder {
  /**
   * Removes and returns the next message of the buffer `waiting`, or undefined if no message can be dispatched now. The
   * first message in the buffer must belong to this consumer.
   */
  take(waiting: Deque<Delivery>): Delivery | undefined
  /** Whether the consumer has stopped dispatching. Its buffered messages are then about to be requeued. */
  readonly isStopped: boolean
  settleQuietly(delivery: Delivery, settlement: Settlement): void
  /** Replaces a dispatched delivery with an object without the message's bytes. An adapter settles that object. */
  forward(delivery: Delivery): ForwardedDelivery
  /** Marks a delivery with an expired lease as lost. Sends nothing: the cluster times the delivery out by itself. */
  discard(delivery: Delivery): void
  readonly idPrefix: string
  readonly logger: Logger
  settle(delivery: Delivery, settlement: Settlement): Promise<void>
  extend(delivery: Delivery, ms: number): Promise<void>
  /** Sends a job's progress or result to the cluster, without settling the delivery. */
  report(delivery: Delivery, report: JobReport): Promise<void>
  children(delivery: Delivery): Promise<Children>
  /**
   * Sends a job's result before the transaction that will settle the job. Returns undefined if the queue does not store
   * results.
   */
  reportAhead(delivery: Delivery, settlement: Settlement): Promise<void> | undefined
  /** Whether this consumer belongs to the client that owns the `SettleSender` `settles`. */
  isOf(settles: object): boolean
  ackOf(delivery: Delivery): DeliveryAck
  /** Called when a transaction that acknowledges or rejects the delivery was applied. The consumer then forgets it. */
  settled(delivery: Delivery): void
  retryOf(delivery: Delivery): RetrySettings
  /** Wraps a promise that the application need not await (client/base/unawaited-promises.ts). */
  allowUnawaited(what: string, promise: Promise<void>): Promise<void>
}

/**
 * A callback for the end of a transaction that settles a message. `rejection` is set if the message was not settled.
 */
type AfterTransaction = (rejection: MeshError | undefined) => void

/** The error with which a message's signal is aborted when `queue.remove` has removed the message. */
class RemovedError extends MeshError {
  constructor() {
    super('LeaseLost', 'the message was removed from its queue', { outcome: 'not-applied' })
  }
}

const nothing = new Uint8Array(0)

/** A message of a queue, held by a consumer until it is settled or lost. */
export class Delivery extends LazyContent implements FlowMessage {
  readonly number: number
  readonly holder: DeliveryHolder
  /** The fields of the delivery and the encoded message, as they arrived in the node's frame. */
  row: IncomingDelivery
  owner: DeliveryOwner | undefined
  /** The lease settings of the subscription that got the message. If undefined, those of the consumer apply. */
  lease: LeaseSettings | undefined
  readonly #idPrefix: string
  /**
   * `open`: the message can be settled. `enlisted`: it is part of a transaction that has no outcome yet. A MeshError:
   * its lease is lost for that reason.
   */
  #state: 'open' | 'enlisted' | 'settled' | MeshError = 'open'
  /** The callbacks to run when the message's transaction has its outcome, or when the message is lost. */
  #afterTransaction: AfterTransaction[] = []
  #progress: ProgressSender | undefined
  #controller: AbortController | undefined
  /** When the message was dispatched, or undefined while it is buffered. These times use the client's clock. */
  dispatchedMs: number | undefined
  /**
   * The message's arrival number, counted over all consumers that this client has on the queue. When the next buffered
   * message is chosen for dispatch, this number breaks ties after priority and key.
   */
  arrival = 0
  /** The time until which the cluster is known to keep the lease, by the client's clock. */
  confirmedUntilMs = 0
  /** The furthest expiry time that the client has requested for the lease, confirmed or not. */
  requestedUntilMs = 0
  /**
   * True if the lease has expired by the client's clock while the message is being handled. The cluster may still
   * accept a settle.
   */
  isExpired = false
  isStartReported = false
  /** True if the application's latest settlement of the message was an acknowledgement without a result. */
  isAckedWithoutResult = false

  static {
    bindOnAccess(Delivery.prototype, ['ack', 'nack', 'reject', 'extend', 'progress', 'childResults', 'childOutcomes'])
  }

  constructor(row: IncomingDelivery, holder: DeliveryHolder) {
    super(row.message)
    this.number = row.delivery
    this.row = row
    this.holder = holder
    this.#idPrefix = holder.idPrefix
  }

  releaseBytes(): void {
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
    return deadLettersOf(this.row.deaths, this.#idPrefix)
  }

  get key(): string | undefined {
    return this.row.key
  }

  get priority(): number {
    return this.row.priority ?? defaults.priority
  }

  get partition(): number | undefined {
    return this.row.partition
  }

  get offset(): number | undefined {
    return this.row.offset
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
   * Whether this buffered message must be dispatched after `other`. Messages with the same key keep their queue order.
   * Otherwise the higher priority goes first. Returns undefined for different keys with equal priority, where the order
   * of arrival decides.
   */
  isBehind(other: Delivery): boolean | undefined {
    const isSameKey = this.key !== undefined && this.key === other.key
    if (!isSameKey && this.priority !== other.priority) return this.priority < other.priority
    return this.key === other.key ? this.#isYoungerThan(other) : undefined
  }

  /**
   * Whether this message comes after `other` in the queue. False if their order is unknown. Timestamps are only the
   * last resort for the comparison, because the cluster's clock may be set back.
   */
  #isYoungerThan(other: Delivery): boolean {
    if (this.row.session === other.row.session) return this.row.sequence > other.row.sequence
    const isLater = this.number > other.number
    // First attempts arrive in queue order. So delivery numbers give the order, unless the later one is a redelivery.
    if (this.holder === other.holder && (isLater ? this : other).attempt === 1) return isLater
    return this.row.wallMs > other.row.wallMs
  }

  get isOpen(): boolean {
    return this.#state === 'open'
  }

  ack(options?: AckOptions): Promise<void> {
    return this.#settle('ack', () => acceptedWith(isOptions(options) ? options.result : undefined), options)
  }

  nack(options?: NackOptions): Promise<void> {
    return this.#settle('nack', () => nackSettlement(options, this.attempt, this.holder.retryOf(this)), options)
  }

  reject(options?: RejectOptions): Promise<void> {
    return this.#settle('reject', () => rejectSettlement(options), options)
  }

  extend(ms: number, options?: CallOptions): Promise<void> {
    return this.#attempt('extend', () => this.holder.extend(this, delay('ms', ms)), options)
  }

  progress(value: unknown): Promise<void> {
    if (this.row.keepsResults !== true) return Promise.resolve()
    // Progress reports are sent one at a time. A waiting report is dropped if the message is settled meanwhile.
    this.#progress ??= new ProgressSender(async (report) => {
      if (this.isOpen) await this.holder.report(this, report)
    })
    const send = () => this.#progress!.add(reportOf(this.row, ReportKind.progress, value))
    return this.#attempt('progress', send)
  }

  async childResults<R>(schema?: StandardSchema<R, Body>): Promise<R[]> {
    checkSchema('childResults', schema)
    return await resultsOf(await this.#children(), schema)
  }

  async childOutcomes<R>(schema?: StandardSchema<R, Body>): Promise<ChildOutcome<R>[]> {
    checkSchema('childOutcomes', schema)
    return await outcomesOf(await this.#children(), schema)
  }

  async #children(): Promise<Children> {
    const isParent = decodeMessage(this.row.message).properties?.childCount !== undefined
    return isParent ? await this.holder.children(this) : { outcomes: [], continues: false }
  }

  protected override shownFields(): object {
    return defined({ partition: this.partition, offset: this.offset })
  }

  /** Settles the message with any outcome. The SDK and the adapters use this instead of `ack`, `nack` or `reject`. */
  end(settlement: Settlement): Promise<void> {
    return this.#settle('settle', () => settlement)
  }

  /** Records that the SDK has settled the message, so the application no longer can. */
  markSettled(): void {
    this.#state = 'settled'
  }

  /** Until the transaction has its outcome, nothing else can settle the message. Throws if it cannot be settled. */
  enlist(settlement: Settlement): DeliveryAck {
    const problem = this.#problem()
    if (problem !== undefined) throw problem
    this.#state = 'enlisted'
    this.isAckedWithoutResult = settlement === accepted
    return this.holder.ackOf(this)
  }

  /** Records the outcome of this message's transaction. After a `rejection`, the message can be settled again. */
  decided(rejection: MeshError | undefined): void {
    if (this.#state !== 'enlisted') return
    this.#state = rejection === undefined ? 'settled' : 'open'
    if (rejection === undefined) this.holder.settled(this)
    this.#notifyDecided(rejection)
  }

  /**
   * Registers a callback for when the message's pending transaction ends or its lease is lost. Returns false, and
   * registers nothing, if the message is not part of a transaction.
   */
  afterTransaction(then: AfterTransaction): boolean {
    if (this.#state !== 'enlisted') return false
    this.#afterTransaction.push(then)
    return true
  }

  #notifyDecided(rejection: MeshError | undefined): void {
    for (const notify of this.#afterTransaction.splice(0)) notify(rejection)
  }

  lose(error: MeshError): void {
    if (this.#state !== 'open' && this.#state !== 'enlisted') return
    this.#state = error
    this.#controller?.abort(error)
    this.#notifyDecided(error)
  }

  removed(): void {
    this.lose(new RemovedError())
  }

  get isRemoved(): boolean {
    return this.#state instanceof RemovedError
  }

  /** Aborts the message's signal without marking the message as lost, because the cluster may still accept a settle. */
  abortSignal(error: MeshError): void {
    this.#controller ??= new AbortController()
    this.#controller.abort(error)
  }

  /** `readSettlement` throws if the application passed an invalid option; the message then stays open. */
  #settle(what: string, readSettlement: () => Settlement, options?: unknown): Promise<void> {
    if (this.#state !== 'open' && this.isRemoved) return Promise.resolve()
    const settle = () => {
      const settlement = readSettlement()
      this.#state = 'settled'
      this.isAckedWithoutResult = settlement === accepted
      return this.holder.settle(this, settlement)
    }
    return this.#attempt(what, settle, options)
  }

  #attempt(what: string, action: () => Promise<void>, options?: unknown): Promise<void> {
    const problem = this.#problem()
    let done: Promise<void>
    try {
      const signal = checkOptions(what, options, this.holder.logger, SETTLE_OPTIONS[what])
      done = problem === undefined ? abortable(signal, action) : Promise.reject(problem)
    } catch (error) {
      done = Promise.reject(error)
    }
    return this.holder.allowUnawaited(what, done)
  }

  #problem(): Error | undefined {
    if (this.#state === 'settled') {
      const reason: MeshError | undefined = this.#controller?.signal.reason
      if (reason?.code === 'Timeout') return new MeshError('LeaseLost', reason.message, { cause: reason })
      return new TypeError(`message ${this.id} was settled before`)
    }
    if (this.#state === 'enlisted') return new TypeError(`message ${this.id} is part of a transaction`)
    return this.#state === 'open' ? undefined : this.#state
  }
}

export function deadLettersOf(deaths: readonly DeadLetterNotice[] | undefined, idPrefix: string): DeadLetter[] {
  return (deaths ?? []).map(({ queue, reason, attempts, count, wallMs, error, errorName, errorStack, child }) => {
    const record = {
      queue,
      reason,
      attempts,
      count,
      timestamp: new Date(wallMs),
      ...defined({ error, errorName, errorStack }),
    }
    if (child === undefined) return record
    const named = (job: FailedChild) => ({ id: `${idPrefix}${job.session}-${job.sequence}`, queue: job.queue })
    const descendant = child.cause && named(child.cause)
    return { ...record, ...childError(child, idPrefix), child: named(child), ...defined({ descendant }) }
  })
}

export interface RequestReplyFields {
  readonly id: string
  readonly topic: string
  readonly wallMs: number
  readonly bytes: Uint8Array
}

/** A request, a reply or a broadcast. It was never in a queue, so there is nothing to settle. */
export class RequestReplyMessage extends LazyContent implements FlowMessage {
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

  constructor({ id, topic, wallMs, bytes }: RequestReplyFields) {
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
  async progress(): Promise<void> {}
  async childResults(): Promise<never[]> {
    return []
  }
  async childOutcomes(): Promise<never[]> {
    return []
  }
}
