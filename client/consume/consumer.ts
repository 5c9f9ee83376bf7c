/**
 * A consumer of a queue, through all its incarnations. It keeps its deliveries, buffered or handed out, until each is
 * settled or lost (lease-renewal.ts decides how long that is). It is the last stop on the way of a message.
 *
 * Invariants:
 * 1. `open` holds every delivery of the current incarnation that is neither settled nor lost, in order of number.
 * 2. From a hello on nothing is handed out. After the re-attachment, buffered messages are handed out only when the
 *    cluster has confirmed that this client still holds them.
 * 3. A delivery that arrives after a hello is not in the hello's list of held deliveries, so the new attachment gives
 *    it back to the queue.
 * 4. A message is not handed out if too little of its lease may be left. The cluster is asked for more time first.
 */

import { Deque } from '../../wire/collections/deque.ts'
import { NumberTable } from '../../wire/collections/sequence-map.ts'
import { MeshError } from '../../wire/errors.ts'
import type { IncomingDelivery } from '../../wire/frames/deliver.ts'
import { SettleOutcome } from '../../wire/frames/settle.ts'
import type { DeliveryAck } from '../../wire/frames/transaction-acks.ts'
import type { Clock } from '../base/clock.ts'
import { Delivery, type DeliveryHolder, type DeliveryTaker, type LeaseSettings } from '../message/message.ts'
import type { RetrySettings } from '../message/retry.ts'
import { type Ending, givenBack } from '../message/settlement.ts'
import { type LeaseHolder, Leases } from './lease-renewal.ts'
import type { Settle, Settles } from './settle-sender.ts'

export interface ConsumerSettings extends LeaseSettings {
  readonly prefetch: number
}

/** The user of a consumer: it hands out the messages, and hears of events. */
export interface ConsumerUser {
  /**
   * Keeps a message that has arrived until somebody takes it. Without this method the consumer buffers its messages
   * itself.
   */
  keep?(delivery: Delivery): void
  /** There may be a message to take. */
  ready(): void
  /** This client no longer holds a message that was handed out. */
  lost(delivery: Delivery): void
  /** The cluster has ended the consumer. */
  cancelled(error: MeshError): void
  /** A receive has got `count` deliveries, and gets no more. */
  received?(count: number): void
  /** The consumer gets no more messages until `resume` is called. */
  suspended?(): void
  /** The client is attached again. Deliveries that were assigned before do not arrive any more. */
  attached?(): void
}

const returned: Ending = { outcome: SettleOutcome.returned, ms: 0 }

export class Consumer implements DeliveryHolder, LeaseHolder {
  readonly settings: ConsumerSettings
  readonly #settles: Settles
  readonly #clock: Clock
  readonly #leases: Leases
  readonly #user: ConsumerUser
  /** The number that the cluster gave this consumer; undefined while the cluster has no such consumer. */
  #incarnation: number | undefined
  #queue = ''
  readonly #open = new NumberTable<Delivery>()
  readonly #buffer = new Deque<Delivery>()
  #handed = 0
  #lastDelivery = 0
  #isAttached = false
  /** Invariant 2: the cluster has not confirmed yet what this client holds. */
  #isInDoubt = false
  /** Rises with each cause of doubt, so that the answer to an earlier question does not end a later doubt. */
  #doubts = 0
  /** Invariant 3: the number of the last delivery that the pending hello can name. */
  #heldUpTo = Number.POSITIVE_INFINITY
  #isStopped = false
  #reportsStarts = false
  #isSuspended = false
  /** True while the cluster is being asked for more time for the buffered messages. */
  #isRenewing = false
  #idle: (() => void)[] = []

  constructor(settings: ConsumerSettings, settles: Settles, clock: Clock, user: ConsumerUser) {
    this.settings = settings
    this.#settles = settles
    this.#clock = clock
    this.#leases = new Leases(settings, settles, clock, this)
    this.#user = user
  }

  get incarnation(): number | undefined {
    return this.#incarnation
  }

  /** The queue of the current incarnation. */
  get queue(): string {
    return this.#queue
  }

  get idPrefix(): string {
    return this.#settles.idPrefix
  }

  /** The highest delivery number of this incarnation so far. */
  get lastDelivery(): number {
    return this.#lastDelivery
  }

  /** The number of deliveries that are neither settled nor lost. */
  get size(): number {
    return this.#open.size
  }

  /** Whether the consumer holds nothing and would take messages. */
  get isIdle(): boolean {
    return this.#isAttached && !this.#isStopped && !this.#isSuspended && this.#open.size === 0
  }

  get reportsStarts(): boolean {
    return this.#reportsStarts
  }

  /** Whether the cluster sends no messages, because a delivery timed out or buffered ones were returned. */
  get isSuspended(): boolean {
    return this.#isSuspended
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  /** The number of messages that are handed out and neither settled nor lost. */
  get handed(): number {
    return this.#handed
  }

  /** The visibility timeout, as the commands to the cluster name it. */
  get timeout(): { readonly visibilityTimeoutMs: number; readonly isDefaultTimeout?: true } {
    const { visibilityTimeoutMs, isDefaultTimeout } = this.settings
    return isDefaultTimeout ? { visibilityTimeoutMs, isDefaultTimeout } : { visibilityTimeoutMs }
  }

  /** The cluster has made this consumer. If the user gave no visibility timeout, the queue's own comes with the answer. */
  begin(incarnation: number, queue: string, visibilityTimeoutMs: unknown, reportsStarts = false): void {
    this.#reportsStarts = reportsStarts
    if (typeof visibilityTimeoutMs === 'number') this.settings.visibilityTimeoutMs = visibilityTimeoutMs
    this.#incarnation = incarnation
    this.#queue = queue
    this.#lastDelivery = 0
    this.#leases.begin()
    this.#isAttached = true
    this.#isInDoubt = false
    this.#heldUpTo = Number.POSITIVE_INFINITY
  }

  /**
   * The deliveries that somebody has in hand, or had in hand and settled without a confirmation. The others come to the
   * next consumer as if this one had never got them.
   */
  get touched(): [first: number, count: number][] {
    if (this.#incarnation === undefined) return []
    const inHand: number[] = []
    for (const { number, handedMs } of this.#open.values()) if (handedMs !== undefined) inHand.push(number)
    return joined([...runsOf(inHand), ...this.#settles.unconfirmed(this.#incarnation)])
  }

  openDeliveries(): Iterable<Delivery> {
    return this.#open.values()
  }

  /** Returns the next message to hand out, if there is one. `waiting` must begin with a message of this consumer. */
  take(waiting = this.#buffer): Delivery | undefined {
    if (this.#isInDoubt || this.#isStopped) return undefined
    const nowMs = this.#clock.now()
    for (let delivery = waiting.first; delivery !== undefined; delivery = waiting.first) {
      if (delivery.isOpen && !this.#leases.isEnough(delivery, nowMs)) {
        void this.#renewBuffer()
        return undefined
      }
      waiting.shift()
      if (!delivery.isOpen) continue
      this.#leases.handOut(delivery, nowMs)
      this.#handed++
      return delivery
    }
    return undefined
  }

  /**
   * Takes the deliveries of a frame. Those that were seen before are dropped, since nodes may send deliveries again
   * (trap 34).
   */
  deliver(rows: readonly IncomingDelivery[]): void {
    const arrived: Delivery[] = []
    for (const row of rows) {
      if (row.delivery <= this.#lastDelivery) continue
      this.#lastDelivery = row.delivery
      const delivery = new Delivery(row, this)
      arrived.push(delivery)
      this.#open.set(row.delivery, delivery)
      if (this.#user.keep === undefined) this.#buffer.push(delivery)
      else this.#user.keep(delivery)
    }
    this.#leases.arrived(arrived)
    this.#user.ready()
  }

  /** The cluster has said how many deliveries there are. It says so only for a receive. */
  received(count: number): void {
    this.#user.received?.(count)
  }

  /** The cluster has suspended the consumer. */
  suspended(): void {
    this.#isSuspended = true
    this.#user.suspended?.()
  }

  resume(): void {
    this.#isSuspended = false
    this.#settles.resume(this.#incarnation!)
  }

  returnBuffered(): void {
    for (const delivery of this.#open.values()) {
      if (delivery.handedMs !== undefined) continue
      delivery.markSettled()
      this.#release(delivery)
      this.#settles.add(this.#settleOf(delivery, this.#reportsStarts ? returned : givenBack))
    }
  }

  cancelled(error: MeshError): void {
    this.#user.cancelled(error)
  }

  settle(delivery: Delivery, ending: Ending): Promise<void> {
    const settle = this.#settleOf(delivery, ending)
    this.#release(delivery)
    const settled = this.#settles.settle(settle)
    this.#settles.trace(delivery, ending.outcome, settled)
    this.#afterSettle()
    return settled
  }

  /** Settles a message for a handler. Nobody waits for the answer, so there is no promise. */
  settleQuietly(delivery: Delivery, ending: Ending): void {
    delivery.markSettled()
    this.#release(delivery)
    this.#settles.add(this.#settleOf(delivery, ending))
    this.#settles.trace(delivery, ending.outcome, undefined)
    this.#afterSettle()
  }

  isOf(settles: object): boolean {
    return settles === this.#settles
  }

  ackOf({ number }: Delivery): DeliveryAck {
    return { consumer: this.#incarnation!, delivery: number }
  }

  settled(delivery: Delivery): void {
    this.#release(delivery)
    this.#afterSettle()
  }

  extend(delivery: Delivery, ms: number): Promise<void> {
    return this.#leases.extend(delivery, ms)
  }

  retryOf({ lease }: Delivery): RetrySettings {
    return lease ?? this.settings
  }

  mayFloat(what: string, promise: Promise<void>): Promise<void> {
    return this.#settles.mayFloat(what, promise)
  }

  expired(delivery: Delivery): void {
    delivery.isExpired = true
    delivery.warn(new MeshError('LeaseLost', 'the message was handled for longer than its visibility timeout'))
    this.#user.lost(delivery)
    // A listener of the signal or of the status may have settled the message.
    if (this.#open.get(delivery.number) === delivery) delivery.taker?.expired(delivery)
  }

  discard(delivery: Delivery): void {
    this.#lose(delivery, timedOut())
    this.#tellIdle()
  }

  /** Returns every delivery without a confirmed settle, for the hello that is sent now. */
  held(): [first: number, count: number][] {
    if (this.#incarnation === undefined) return []
    this.greeted()
    const open = this.#open
      .values()
      .map(({ number }) => number)
      .filter((number) => number <= this.#heldUpTo)
    return joined([...runsOf(open), ...this.#settles.unconfirmed(this.#incarnation)])
  }

  /** A hello was sent that names only deliveries which have arrived so far. */
  greeted(): void {
    this.#doubts++
    this.#isInDoubt = true
    this.#heldUpTo = Math.min(this.#heldUpTo, this.#lastDelivery)
  }

  detached(): void {
    this.#isAttached = false
    this.#doubts++
    this.#isInDoubt ||= this.#open.size > 0
    this.#leases.pause()
  }

  /** The cluster has answered the hello. Every delivery that the hello did not name has gone back to the queue. */
  attached(): void {
    const error = new MeshError('LeaseLost', 'the delivery arrived while the client was moving to another node')
    for (const delivery of this.#open.values()) {
      if (delivery.number > this.#heldUpTo) this.#lose(delivery, error)
    }
    if (this.#heldUpTo !== Number.POSITIVE_INFINITY) this.#user.attached?.()
    this.goOn()
  }

  /**
   * Continues on the current attachment, whichever that is by now. Asks the cluster to extend the deliveries that are
   * held. If one of them went back to the queue meanwhile, the answer reports it as stale.
   */
  goOn(): void {
    this.#isAttached = true
    this.#heldUpTo = Number.POSITIVE_INFINITY
    if (this.#open.size === 0) {
      this.#isInDoubt = false
      return
    }
    const doubts = ++this.#doubts
    this.#leases.start()
    const isExtended = this.settings.extendMaxMs > 0
    // If the user never extends messages that are being handled, this question must not extend them either.
    const asked = this.#open.values().filter(({ handedMs }) => isExtended || handedMs === undefined)
    void this.#leases.renew(asked).then(() => {
      if (!this.#isAttached || doubts !== this.#doubts) return
      this.#isInDoubt = false
      this.#user.ready()
    })
  }

  /** The cluster has reported that this client no longer holds these deliveries. */
  stale(first: number, count: number): void {
    const error = timedOut()
    for (const delivery of this.#open.values()) {
      if (delivery.number >= first && delivery.number < first + count) this.#lose(delivery, error)
    }
    this.#afterSettle()
  }

  /** The incarnation is over, and everything that it held is lost. */
  end(error: MeshError): void {
    for (const delivery of this.#open.values()) this.#lose(delivery, error)
    this.#buffer.clear()
    if (this.#incarnation !== undefined) this.#settles.forget(this.#incarnation, error)
    this.#incarnation = undefined
    this.#isSuspended = false
    this.#isInDoubt = false
    this.#leases.stop()
    this.#tellIdle()
  }

  /** Hands out no more messages. Those that are handed out can still be settled. */
  stop(): void {
    this.#isStopped = true
  }

  /** Whether somebody other than `taker` has messages in hand that came through this consumer. */
  isInHandsBeside(taker: DeliveryTaker): boolean {
    for (const { taker: each } of this.#open.values()) if (each !== undefined && each !== taker) return true
    return false
  }

  /** Gives back the messages that `taker` has in hand and will not settle any more. */
  giveBackOf(taker: DeliveryTaker, error: MeshError): void {
    for (const delivery of this.#open.values()) {
      if (delivery.taker !== taker) continue
      const giveBack = () => {
        if (!delivery.isOpen) return
        this.#settles.add(this.#settleOf(delivery, givenBack))
        this.#lose(delivery, error)
      }
      const isEnlisted = delivery.afterTransaction(() => {
        giveBack()
        this.#afterSettle()
      })
      if (!isEnlisted) giveBack()
    }
    this.#afterSettle()
  }

  /** Resolves when every message that was handed out is settled or lost. */
  async finished(): Promise<void> {
    if (this.#handed > 0) await new Promise<void>((resolve) => this.#idle.push(resolve))
  }

  /**
   * Asks the cluster for more time for the buffered messages. Behind slow ones they may have waited so long that they
   * have gone back to the queue.
   */
  async #renewBuffer(): Promise<void> {
    if (this.#isRenewing) return
    this.#isRenewing = true
    await this.#leases.renew(this.#open.values().filter(({ handedMs }) => handedMs === undefined))
    this.#isRenewing = false
    this.#user.ready()
  }

  #settleOf({ number }: Delivery, { outcome, ms, error }: Ending): Settle {
    return { consumer: this.#incarnation!, delivery: number, outcome, ms, error }
  }

  #release(delivery: Delivery): void {
    if (!this.#open.delete(delivery.number)) return
    if (delivery.handedMs !== undefined) this.#handed--
    delivery.taker?.letGo(delivery)
  }

  #afterSettle(): void {
    this.#tellIdle()
    this.#user.ready()
  }

  #lose(delivery: Delivery, error: MeshError): void {
    this.#release(delivery)
    delivery.lose(error)
    // The user does not know of messages that were only buffered, and messages that the user gave up by closing are not
    // reported as lost.
    if (delivery.handedMs === undefined || delivery.isExpired || error.code === 'Closed') return
    this.#user.lost(delivery)
  }

  #tellIdle(): void {
    if (this.#handed > 0 || this.#idle.length === 0) return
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

/** Turns rising numbers into runs of consecutive ones. */
function runsOf(numbers: Iterable<number>): [first: number, count: number][] {
  const runs: [number, number][] = []
  for (const number of numbers) {
    const last = runs[runs.length - 1]
    if (last !== undefined && last[0] + last[1] === number) last[1]++
    else runs.push([number, 1])
  }
  return runs
}

/** Merges runs, so that the fewest runs cover the same numbers. */
function joined(runs: [first: number, count: number][]): [first: number, count: number][] {
  const result: [number, number][] = []
  for (const [first, count] of runs.sort((a, b) => a[0] - b[0])) {
    const last = result[result.length - 1]
    if (last !== undefined && first <= last[0] + last[1]) last[1] = Math.max(last[1], first + count - last[0])
    else result.push([first, count])
  }
  return result
}
