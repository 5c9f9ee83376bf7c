/** The `Message` that a queue has delivered, with the state of its lease and its settlement. */

import type { Deque } from '../../wire/collections/deque.ts'
import { MeshError } from '../../wire/errors.ts'
import type { IncomingDelivery } from '../../wire/frames/deliver.ts'
import { type JobReport, ReportKind } from '../../wire/frames/job-reports.ts'
import type { DeliveryAck } from '../../wire/frames/transaction-acks.ts'
import { defaults } from '../../wire/limits.ts'
import { decodeMessage } from '../../wire/message/message.ts'
import { abortable, type CallOptions } from '../base/abort.ts'
import { bindOnAccess } from '../base/bound-methods.ts'
import type { Logger } from '../base/logger.ts'
import { delay } from '../base/option-values.ts'
import { defined, isOptions } from '../base/options.ts'
import { type DeadLetter, deadLettersOf } from './dead-letter.ts'
import { type ChildOutcome, type Children, outcomesOf, resultsOf } from './flow-reads.ts'
import type { ForwardedDelivery } from './forwarded-delivery.ts'
import { ProgressSender, reportOf } from './job-report.ts'
import { LazyContent } from './lazy-content.ts'
import type { Body, FlowMessage } from './message.ts'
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
  type Settlement,
  settleSignal,
} from './settlement.ts'

/** For how long the client renews a message's lease by default (`autoExtend.maxMs`), milliseconds. */
export const EXTEND_MAX_MS = 60 * 60_000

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
  /**
   * For a message that was taken earlier, and whose handler starts only now. Returns undefined if it may start, or is no
   * longer open. Otherwise the cluster is asked, and the caller calls again when the promise has resolved.
   */
  untilHeld(delivery: Delivery, nowMs: number): Promise<void> | undefined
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

/** Like `DeliveryHolder.untilHeld`, for messages that start together. */
export function untilAllHeld(deliveries: readonly Delivery[], nowMs: number): Promise<unknown> | undefined {
  let waits: Promise<void>[] | undefined
  for (const delivery of deliveries) {
    const wait = delivery.holder.untilHeld(delivery, nowMs)
    if (wait === undefined) continue
    waits ??= []
    waits.push(wait)
  }
  return waits && Promise.all(waits)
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
      const signal = settleSignal(what, options, this.holder.logger)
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
