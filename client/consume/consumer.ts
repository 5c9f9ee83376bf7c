/**
 * The client's side of one consumer of a queue. Each time that the cluster creates the consumer anew, it gets a new
 * number, its *incarnation*. This class tracks each delivery, buffered or dispatched, until it is settled or lost.
 * lease-renewal.ts renews the leases.
 *
 * Invariants:
 * 1. `open` holds every delivery of the current incarnation that is neither settled nor lost, in order of number.
 * 2. Dispatching pauses when the client sends a hello frame to re-attach its session. It resumes when the cluster has
 *    confirmed that this client still holds the buffered messages.
 * 3. The hello frame lists the deliveries that the client holds. The cluster requeues any delivery that arrives later.
 * 4. No application code starts on a message unless `#holds` has just accepted it. If too little of its lease may be
 *    left, the lease is renewed first.
 * 5. Dispatching also pauses after a long block of the event loop, during which the node may have detached the session,
 *    and while an embedded node has no leader.
 */

import { Deque } from '../../wire/collections/deque.ts'
import { SequenceMap } from '../../wire/collections/sequence-map.ts'
import { MeshError } from '../../wire/errors.ts'
import type { IncomingDelivery } from '../../wire/frames/deliver.ts'
import { type JobReport, ReportKind } from '../../wire/frames/job-reports.ts'
import { SettleOutcome } from '../../wire/frames/settle.ts'
import type { DeliveryAck } from '../../wire/frames/transaction-acks.ts'
import type { Clock } from '../base/clock.ts'
import type { Logger } from '../base/logger.ts'
import { Delivery, type DeliveryHolder, type DeliveryOwner, type LeaseSettings } from '../message/delivery.ts'
import { type Children, readChildren } from '../message/flow-reads.ts'
import { ForwardedDelivery } from '../message/forwarded-delivery.ts'
import { finalReport, reportOf } from '../message/job-report.ts'
import { type RetrySettings, requeued, type Settlement } from '../message/settlement.ts'
import { type LeaseHolder, LeaseRenewal, type OpenDelivery } from './lease-renewal.ts'
import { ACK_WAIT_MS, type Settle, type SettleSender } from './settle-sender.ts'

export interface ConsumerSettings extends LeaseSettings {
  readonly prefetch: number
  /** True for a subscription without a queue name. No other consumer reads its queue, which ends with the session. */
  readonly isPrivate?: boolean
}

/** Implemented by the owner of a consumer: a subscription, a receive, or an adapter's consumer. */
export interface ConsumerCallbacks {
  /** Buffers a delivery until it is dispatched. If this callback is absent, the consumer uses its own buffer. */
  buffer?(delivery: Delivery): void
  /** Called when a buffered message may have become available for dispatch. */
  ready(): void
  /** Called when the lease of a dispatched message is lost. */
  lost(delivery: Delivery): void
  cancelled(error: MeshError): void
  /** Called for a `queue.receive` with the number of messages that the cluster has assigned to it. */
  received?(count: number): void
  /** Called when the cluster has suspended the consumer. It gets no more messages until `resume` is called. */
  suspended?(): void
  /** Called after the session was attached again. The cluster has requeued the deliveries that were in transit. */
  attached?(): void
}

/** The acknowledgement of a larger message never waits. */
const WAITING_ACK_BYTES_MAX = 16 * 1024

const returned: Settlement = { outcome: SettleOutcome.returned, ms: 0 }

export class Consumer implements DeliveryHolder, LeaseHolder {
  readonly settings: ConsumerSettings
  readonly #settles: SettleSender
  readonly #clock: Clock
  readonly #leases: LeaseRenewal
  readonly #callbacks: ConsumerCallbacks
  /** The number that the cluster gave this consumer; undefined while the consumer does not exist there. */
  #incarnation: number | undefined
  /** A private queue gets a new name after a lost session. */
  #queue = ''
  readonly #open = new SequenceMap<OpenDelivery>()
  readonly #buffer = new Deque<Delivery>()
  #dispatched = 0
  /** An upper bound of the acknowledgements that wait to be sent. They still count toward the prefetch. */
  #waitingAcks = 0
  #lastDelivery = 0
  #isAttached = false
  /**
   * True from a disconnect or the start of a re-attachment until the cluster has confirmed which deliveries the client
   * still holds. Buffered messages are not dispatched meanwhile, because the cluster may have requeued them.
   */
  #isUnconfirmed = false
  /**
   * Incremented at each disconnect, hello frame and re-attachment, to detect outdated responses. After a re-attachment,
   * the client renews its leases to learn which deliveries it still holds. That response counts only if this number has
   * not changed meanwhile.
   */
  #generation = 0
  /**
   * The number of the last delivery that arrived before the client sent a hello frame to re-attach. The frame cannot
   * list later deliveries, so the cluster requeues them (invariant 3).
   */
  #heldUpTo = Number.POSITIVE_INFINITY
  /** The number of long blocks of the event loop after which the deliveries were confirmed (invariant 5). */
  #blocks = 0
  #isStopped = false
  #reportsStarts = false
  #isSuspended = false
  #isRenewing = false
  /** The dispatched messages whose start waits for the cluster, each with the function that ends the wait. */
  #asking: Map<OpenDelivery, () => void> | undefined
  #idle: (() => void)[] = []

  constructor(settings: ConsumerSettings, settles: SettleSender, clock: Clock, callbacks: ConsumerCallbacks) {
    this.settings = settings
    this.#settles = settles
    this.#clock = clock
    this.#leases = new LeaseRenewal(settings, settles, clock, this)
    this.#callbacks = callbacks
  }

  get incarnation(): number | undefined {
    return this.#incarnation
  }

  get queue(): string {
    return this.#queue
  }

  get idPrefix(): string {
    return this.#settles.idPrefix
  }

  get logger(): Logger {
    return this.#settles.logger
  }

  /** The number of the latest delivery received. Numbers restart at 1 when the cluster recreates the consumer. */
  get lastDelivery(): number {
    return this.#lastDelivery
  }

  get size(): number {
    return this.#open.size
  }

  get reportsStarts(): boolean {
    return this.#reportsStarts
  }

  /**
   * Whether the cluster has stopped delivering to this consumer until `resume` is called, because a delivery timed out
   * or the client gave its buffered messages back.
   */
  get isSuspended(): boolean {
    return this.#isSuspended
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  /** The number of dispatched messages that are neither settled nor lost. */
  get dispatched(): number {
    return this.#dispatched
  }

  get timeout(): { readonly visibilityTimeoutMs: number; readonly isDefaultTimeout?: true } {
    const { visibilityTimeoutMs, isDefaultTimeout } = this.settings
    return isDefaultTimeout ? { visibilityTimeoutMs, isDefaultTimeout } : { visibilityTimeoutMs }
  }

  /** A `visibilityTimeoutMs` in the cluster's result is the queue's setting, and replaces the client's default. */
  begin(incarnation: number, queue: string, visibilityTimeoutMs: unknown, reportsStarts = false): void {
    this.#reportsStarts = reportsStarts
    if (typeof visibilityTimeoutMs === 'number') this.settings.visibilityTimeoutMs = visibilityTimeoutMs
    this.#incarnation = incarnation
    this.#queue = queue
    this.#lastDelivery = 0
    this.#leases.begin(!this.settings.isDefaultTimeout || typeof visibilityTimeoutMs === 'number')
    this.#blocks = this.#settles.silence.countBlocks(this.#clock.now())
    this.#isAttached = true
    this.#isUnconfirmed = false
    this.#heldUpTo = Number.POSITIVE_INFINITY
  }

  /**
   * The ranges of delivery numbers that the application may have seen: dispatched deliveries that are still open, and
   * those whose settles are unconfirmed. The command `cancel` lists them, and the cluster requeues all other deliveries
   * without counting an attempt.
   */
  get touched(): [first: number, count: number][] {
    if (this.#incarnation === undefined) return []
    const numbers: number[] = []
    for (const { number, dispatchedMs } of this.#open.values()) if (dispatchedMs !== undefined) numbers.push(number)
    return mergeRanges([...rangesOf(numbers), ...this.#settles.unconfirmed(this.#incarnation)])
  }

  openDeliveries(): Iterable<OpenDelivery> {
    return this.#open.values()
  }

  /**
   * Removes the next message from the buffer `waiting`, and marks it as dispatched. Returns undefined if there is none,
   * if dispatching is paused, or if its lease must be renewed first. `waiting` must begin with a message of this
   * consumer.
   */
  take(waiting = this.#buffer): Delivery | undefined {
    if (this.#isStopped) return undefined
    const nowMs = this.#clock.now()
    for (let delivery = waiting.first; delivery !== undefined; delivery = waiting.first) {
      if (delivery.isOpen && !this.#holds(delivery, nowMs)) return undefined
      waiting.shift()
      if (!delivery.isOpen) continue
      this.#leases.onDispatch(delivery, nowMs)
      this.#dispatched++
      // If the queue stores job results, report the job's start together with its message id. The state machine does
      // not otherwise know that id, and needs it to record a result if the job ends by a timeout or a crash.
      if (delivery.row.keepsResults === true)
        this.#settles.add(this.#reported(delivery, reportOf(delivery.row, ReportKind.started)))
      return delivery
    }
    return undefined
  }

  untilHeld(delivery: Delivery, nowMs: number): Promise<void> | undefined {
    // Its signal is aborted, so it must not start even if the cluster would still renew it.
    if (delivery.isExpired) this.discard(delivery)
    if (!delivery.isOpen || this.#holds(delivery, nowMs)) return undefined
    return new Promise((resolve) => {
      this.#asking ??= new Map()
      this.#asking.set(delivery, resolve)
    })
  }

  /**
   * The check before every start of application code on a delivery (ADR 86). If the client may have lost it, asks the
   * cluster and returns false. `#resume` follows the answer.
   */
  #holds(delivery: Delivery, nowMs: number): boolean {
    if (!this.#isAttached || this.#isUnconfirmed) return false
    if (this.#blocks !== this.#settles.silence.countBlocks(nowMs)) {
      this.#isUnconfirmed = true
      this.revalidate()
      return false
    }
    if (this.#leases.isEnough(delivery, nowMs)) return true
    void this.#renewUnstarted(delivery)
    return false
  }

  #resume(): void {
    for (const resolve of this.#asking?.values() ?? []) resolve()
    this.#asking = undefined
    this.#callbacks.ready()
  }

  forward(delivery: Delivery): ForwardedDelivery {
    const forwarded = new ForwardedDelivery(delivery.row, this)
    // The lease may have been lost after `queue.receive` resolved, but before the adapter's code continued.
    if (delivery.isOpen) this.#open.replace(delivery.number, forwarded)
    else forwarded.lose(timedOut())
    return forwarded
  }

  /** Accepts the deliveries of a frame. Drops duplicates, since nodes may resend deliveries (TRAPS.md, no. 34). */
  deliver(rows: readonly IncomingDelivery[]): void {
    const arrived: Delivery[] = []
    for (const row of rows) {
      if (row.delivery <= this.#lastDelivery) continue
      this.#lastDelivery = row.delivery
      const delivery = new Delivery(row, this)
      arrived.push(delivery)
      this.#open.set(row.delivery, delivery)
      if (this.#callbacks.buffer === undefined) this.#buffer.push(delivery)
      else this.#callbacks.buffer(delivery)
    }
    this.#leases.arrived(arrived)
    this.#limitWaitingAcks()
    this.#callbacks.ready()
  }

  received(count: number): void {
    this.#callbacks.received?.(count)
  }

  suspended(): void {
    this.#isSuspended = true
    this.#callbacks.suspended?.()
  }

  resume(): void {
    this.#isSuspended = false
    this.#settles.resume(this.#incarnation!)
  }

  returnBuffered(): void {
    for (const delivery of this.#open.values()) this.#returnUnlessDispatched(delivery)
  }

  #returnUnlessDispatched(delivery: OpenDelivery): void {
    if (delivery.dispatchedMs !== undefined) return
    delivery.markSettled()
    this.#release(delivery)
    this.#settles.add(this.#settleOf(delivery, this.#reportsStarts ? returned : requeued))
  }

  cancelled(error: MeshError): void {
    this.#callbacks.cancelled(error)
  }

  settle(delivery: OpenDelivery, settlement: Settlement): Promise<void> {
    const settle = this.#settleOf(delivery, settlement)
    this.#release(delivery)
    const settled = this.#settles.settle(settle)
    if (delivery instanceof Delivery) this.#settles.trace(delivery, settlement.outcome, settled)
    this.#afterSettle()
    return settled
  }

  /** Settles a message without a promise, for callers that do not wait for the confirmation. */
  settleQuietly(delivery: OpenDelivery, settlement: Settlement): void {
    delivery.markSettled()
    this.#release(delivery)
    const mayWait = this.settings.isPrivate === true && this.#mayWait(delivery as Delivery, settlement)
    this.#settles.add(this.#settleOf(delivery, settlement), mayWait)
    if (mayWait) {
      this.#waitingAcks++
      this.#limitWaitingAcks()
    }
    if (delivery instanceof Delivery) this.#settles.trace(delivery, settlement.outcome, undefined)
    this.#afterSettle()
  }

  /**
   * Whether nothing waits for this settle in a private queue: no next message of its key, no result, no quota, and no
   * lease that a blocked event loop could outlast (ADR 100). A node in this process, as in tests, gets it at once.
   */
  #mayWait(delivery: Delivery, { outcome }: Settlement): boolean {
    const { attempt, key, keepsResults, hasQuota, message } = delivery.row
    return (
      outcome === SettleOutcome.accepted &&
      attempt === 1 &&
      (key ?? keepsResults ?? hasQuota) === undefined &&
      message.length <= WAITING_ACK_BYTES_MAX &&
      delivery.confirmedUntilMs - this.#clock.now() > ACK_WAIT_MS + 2 * this.#settles.silence.blockedMsMax
    )
  }

  /** Sends the waiting acknowledgements before the cluster has to hold messages back. */
  #limitWaitingAcks(): void {
    if (this.#waitingAcks === 0 || 2 * (this.#waitingAcks + this.#open.size) < this.settings.prefetch) return
    this.#waitingAcks = 0
    this.#settles.sendSoon()
  }

  isOf(settles: object): boolean {
    return settles === this.#settles
  }

  ackOf({ number }: OpenDelivery): DeliveryAck {
    return { consumer: this.#incarnation!, delivery: number }
  }

  settled(delivery: OpenDelivery): void {
    this.#release(delivery)
    this.#afterSettle()
  }

  extend(delivery: Delivery, ms: number): Promise<void> {
    return this.#leases.extend(delivery, ms)
  }

  report(delivery: OpenDelivery, report: JobReport): Promise<void> {
    return this.#settles.settle(this.#reported(delivery, report))
  }

  reportAhead(delivery: OpenDelivery, settlement: Settlement): Promise<void> | undefined {
    const report = this.#finalReport(delivery, settlement)
    return report && this.report(delivery, report)
  }

  retryOf({ lease }: Delivery): RetrySettings {
    return lease ?? this.settings
  }

  allowUnawaited(what: string, promise: Promise<void>): Promise<void> {
    return this.#settles.mayFloat(what, promise)
  }

  expired(delivery: Delivery): void {
    delivery.isExpired = true
    delivery.abortSignal(new MeshError('LeaseLost', 'the message was handled for longer than its visibility timeout'))
    this.#callbacks.lost(delivery)
    // The calls above run the application's listeners, which may have settled the message. Notify the subscription only
    // if the message is still open.
    if (this.#open.get(delivery.number) === delivery) delivery.owner?.expired(delivery)
  }

  discard(delivery: Delivery): void {
    this.#lose(delivery, timedOut())
    this.#notifyIdle()
  }

  /**
   * Returns the ranges of the deliveries that are unsettled, or whose settles are unconfirmed. The hello frame of a
   * reconnect lists them, so that the client keeps them. Also pauses dispatching, since that frame is about to be sent.
   */
  held(): [first: number, count: number][] {
    if (this.#incarnation === undefined) return []
    this.helloSent()
    const open = this.#open
      .values()
      .map(({ number }) => number)
      .filter((number) => number <= this.#heldUpTo)
    return mergeRanges([...rangesOf(open), ...this.#settles.unconfirmed(this.#incarnation)])
  }

  /** Pauses dispatching. The cluster requeues all later deliveries, because the hello frame does not list them. */
  helloSent(): void {
    this.#generation++
    this.#isUnconfirmed = true
    this.#heldUpTo = Math.min(this.#heldUpTo, this.#lastDelivery)
  }

  detached(): void {
    this.#isAttached = false
    this.#generation++
    this.#isUnconfirmed ||= this.#open.size > 0
    this.#leases.pause()
  }

  /**
   * Called when the session is attached again. The cluster has requeued the deliveries that arrived after the client
   * sent its hello frame, so they are marked as lost. The leases of all other deliveries are renewed.
   */
  attached(): void {
    const error = new MeshError('LeaseLost', 'the delivery arrived while the client was moving to another node')
    for (const delivery of this.#open.values()) {
      if (delivery.number > this.#heldUpTo) this.#lose(delivery, error)
    }
    if (this.#heldUpTo !== Number.POSITIVE_INFINITY) this.#callbacks.attached?.()
    this.revalidate()
  }

  /**
   * Resumes the consumer after a re-attachment or a failed handover. First renews the leases of the open deliveries.
   * Dispatching waits for the cluster's response, which lists the deliveries that were requeued meanwhile.
   */
  revalidate(): void {
    this.#isAttached = true
    this.#heldUpTo = Number.POSITIVE_INFINITY
    this.#blocks = this.#settles.silence.countBlocks(this.#clock.now())
    if (this.#open.size === 0) {
      this.#isUnconfirmed = false
      return
    }
    const generation = ++this.#generation
    this.#leases.doubt()
    this.#leases.start()
    const isExtended = this.settings.extendMaxMs > 0
    // With `autoExtend: false`, renew only the leases of buffered messages, and not of those being handled.
    const renewed = this.#open.values().filter(({ dispatchedMs }) => isExtended || dispatchedMs === undefined)
    void this.#leases.renew(renewed).then(() => {
      if (!this.#isAttached || generation !== this.#generation) return
      this.#isUnconfirmed = false
      this.#resume()
    })
  }

  /** Marks a range of deliveries as lost, because the cluster has reported that it had already requeued them. */
  stale(first: number, count: number): void {
    const error = timedOut()
    for (const delivery of this.#open.values()) {
      if (delivery.number >= first && delivery.number < first + count) this.#lose(delivery, error)
    }
    this.#afterSettle()
  }

  /** Handles the notice that the message of this delivery was removed from its queue, or that its flow was cancelled. */
  removed(number: number, unlessStarted = false): void {
    const delivery = this.#open.get(number)
    if (delivery === undefined) return
    if (unlessStarted) this.#returnUnlessDispatched(delivery)
    else {
      this.#release(delivery)
      delivery.removed()
    }
    this.#afterSettle()
  }

  /**
   * Resets this object because its consumer in the cluster is gone or being cancelled. All open deliveries are lost
   * with `error`, and pending settles fail. `begin` can start it again.
   */
  end(error: MeshError): void {
    for (const delivery of this.#open.values()) this.#lose(delivery, error)
    this.#buffer.clear()
    if (this.#incarnation !== undefined) this.#settles.forget(this.#incarnation, error)
    this.#incarnation = undefined
    this.#isSuspended = false
    this.#isUnconfirmed = false
    this.#leases.stop()
    this.#notifyIdle()
  }

  /** Stops dispatching. Messages that are already dispatched can still be settled. */
  stop(): void {
    this.#isStopped = true
  }

  /** Subscriptions of one client to the same queue can get each other's messages. */
  isUsedByOthers(owner: DeliveryOwner): boolean {
    for (const { owner: each } of this.#open.values()) if (each !== undefined && each !== owner) return true
    return false
  }

  /** Requeues a closed subscription's unsettled messages, after any transaction that includes them has ended. */
  requeueAllOf(owner: DeliveryOwner, error: MeshError): void {
    for (const delivery of this.#open.values()) {
      if (delivery.owner !== owner) continue
      const requeue = () => {
        if (!delivery.isOpen) return
        this.#settles.add(this.#settleOf(delivery, requeued))
        this.#lose(delivery, error)
      }
      const isEnlisted = delivery.afterTransaction(() => {
        requeue()
        this.#afterSettle()
      })
      if (!isEnlisted) requeue()
    }
    this.#afterSettle()
  }

  /** Resolves when every dispatched message is settled or lost. */
  async finished(): Promise<void> {
    if (this.#dispatched > 0) await new Promise<void>((resolve) => this.#idle.push(resolve))
  }

  /** Renews `next` and the buffered messages. They may have waited so long that the cluster has requeued them. */
  async #renewUnstarted(next: Delivery): Promise<void> {
    if (this.#isRenewing) return
    this.#isRenewing = true
    // The other messages of a batch ask in this turn too, and share the renewal.
    if (next.dispatchedMs !== undefined) await undefined
    const isUnstarted = (each: OpenDelivery) => each.dispatchedMs === undefined || this.#asking?.has(each) === true
    await this.#leases.renew(this.#open.values().filter(isUnstarted))
    this.#isRenewing = false
    this.#resume()
  }

  children({ row: { session, sequence } }: Delivery): Promise<Children> {
    return readChildren(this.#settles.query, { queue: this.#queue, session, sequence, idPrefix: this.idPrefix })
  }

  #reported({ number }: OpenDelivery, report: JobReport): Settle {
    return { consumer: this.#incarnation!, delivery: number, outcome: SettleOutcome.reported, ms: 0, report }
  }

  #finalReport(delivery: OpenDelivery, settlement: Settlement): JobReport | undefined {
    if (delivery.row.keepsResults !== true) return undefined
    return finalReport(delivery.row, settlement, (error) => {
      this.logger.warn('the result of a job is stored without its value', {
        queue: this.#queue,
        id: `${this.idPrefix}${delivery.row.session}-${delivery.row.sequence}`,
        error,
      })
    })
  }

  #settleOf(delivery: OpenDelivery, settlement: Settlement): Settle {
    const { number } = delivery
    const { outcome, ms, error } = settlement
    if (delivery.row.keepsResults === true) {
      const report = this.#finalReport(delivery, settlement)
      // List the fields one by one. An object spread would take longer than everything else in settling a job.
      const { errorName, errorStack } = settlement
      return { consumer: this.#incarnation!, delivery: number, outcome, ms, error, errorName, errorStack, report }
    }
    if (error !== undefined) return { ...settlement, consumer: this.#incarnation!, delivery: number }
    return { consumer: this.#incarnation!, delivery: number, outcome, ms, error }
  }

  #release(delivery: OpenDelivery): void {
    if (!this.#open.delete(delivery.number)) return
    if (delivery.dispatchedMs !== undefined) this.#dispatched--
    this.#asking?.get(delivery)?.()
    if (delivery.owner !== undefined) delivery.owner.release(delivery)
  }

  #afterSettle(): void {
    this.#notifyIdle()
    this.#callbacks.ready()
  }

  #lose(delivery: OpenDelivery, error: MeshError): void {
    this.#release(delivery)
    delivery.lose(error)
    // An adapter needs no callback: it learns of the lost lease when it settles the message.
    if (delivery instanceof ForwardedDelivery) return
    // A lost lease is not reported if the application never saw the message, was already told that the lease had
    // expired, or gave the message up by closing.
    if (delivery.dispatchedMs === undefined || delivery.isExpired || error.code === 'Closed') return
    this.#callbacks.lost(delivery)
  }

  #notifyIdle(): void {
    if (this.#dispatched > 0 || this.#idle.length === 0) return
    const idle = this.#idle
    this.#idle = []
    for (const resolve of idle) resolve()
  }
}

function timedOut(): MeshError {
  return new MeshError(
    'LeaseLost',
    'the message went back to its queue: this client had it for longer than its visibility timeout',
  )
}

function rangesOf(numbers: Iterable<number>): [first: number, count: number][] {
  const ranges: [number, number][] = []
  for (const number of numbers) {
    const last = ranges[ranges.length - 1]
    if (last !== undefined && last[0] + last[1] === number) last[1]++
    else ranges.push([number, 1])
  }
  return ranges
}

function mergeRanges(ranges: [first: number, count: number][]): [first: number, count: number][] {
  const result: [number, number][] = []
  for (const [first, count] of ranges.sort((a, b) => a[0] - b[0])) {
    const last = result[result.length - 1]
    if (last !== undefined && first <= last[0] + last[1]) last[1] = Math.max(last[1], first + count - last[0])
    else result.push([first, count])
  }
  return result
}
