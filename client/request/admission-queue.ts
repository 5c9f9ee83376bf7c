/**
 * The requests that wait for one responder's handler, first in, first out, and the decision which of them are worth
 * waiting. A request is declined only if it could not be answered in time, so a burst that fits its timeouts is served
 * whole. Once that has happened the responder is overloaded, and keeps the waits of such requests short until
 * the overload ends.
 *
 * A customer's share is an equal part of the slots among the callers that run or wait, and at most half. Its requests
 * beyond that are deferred: they wait in a line of its own, and start only while the common line is empty.
 */
import { type Customer, Customers } from './customers.ts'
import { LearnedLimit, PATIENT_FACTOR } from './learned-limit.ts'
import { Line, type Lined } from './line.ts'

/** The share of its remaining time that a request may be expected to wait: normally, and under overload. */
const WAIT_SHARE = 0.9
const OVERLOADED_WAIT_SHARE = 0.1
const OVERLOAD_MS = 1_000
/** A request that has waited starts only if it has this many times a handler's time left, and this share of its wait. */
const SERVICE_MARGIN = 1.25
const WAIT_MARGIN = 0.05
/** The weight of a new duration in an average. */
const SAMPLE_WEIGHT = 0.3

/** A moving average of durations. It takes the shorter of two consecutive ones, so that a single pause does not count. */
class Average {
  ms = 0
  #lastMs = 0

  add(ms: number): void {
    this.ms += SAMPLE_WEIGHT * (Math.min(ms, this.#lastMs) - this.ms)
    this.#lastMs = ms
  }
}

export interface Queued<T extends Lined> extends Lined {
  customer: Customer<T> | undefined
}

export class AdmissionQueue<T extends Queued<T>> {
  readonly customers = new Customers<T>()
  readonly #concurrency: number
  /** Takes the place of a `concurrency` that the application has not set. */
  readonly learned: LearnedLimit | undefined
  readonly #line = new Line<T>()
  /** The customers with deferred requests, in the order of their turns. */
  readonly #deferring = new Set<Customer<T>>()
  #queued = 0
  #running = 0
  /** The time from a handler's start to its end, and the part of it that blocks the event loop. */
  readonly #service = new Average()
  readonly #blocking = new Average()
  /** When a handler last began, or a stream was about to free its slot. */
  #progressMs = 0
  #sampledMs = Number.NEGATIVE_INFINITY
  #overloadedUntilMs = 0
  /** The longest time that a request had which was declined in this overload. */
  #declinedTimeMs = 0

  constructor(concurrency: number | undefined) {
    this.#concurrency = concurrency ?? Number.POSITIVE_INFINITY
    this.learned = concurrency === undefined ? new LearnedLimit() : undefined
  }

  get queued(): number {
    return this.#queued
  }

  get running(): number {
    return this.#running
  }

  get isFull(): boolean {
    return this.#running >= this.#concurrency
  }

  /** The number of waiting requests that are not deferred. */
  get lined(): number {
    return this.#line.size
  }

  /** The slots that a customer may keep while others wait. */
  get share(): number {
    return Math.max(1, Math.floor(this.#concurrency / Math.max(2, this.customers.callers)))
  }

  get isAnyOverShare(): boolean {
    return this.customers.anyRunsMore(this.share)
  }

  /** Whether the slots do not suffice for one request of each caller. */
  get hasMoreCallersThanSlots(): boolean {
    return this.customers.callers > this.#concurrency
  }

  /** Whether the request waits for a slot that a customer may have to give up. */
  claimsSlot(request: T): boolean {
    if (request.line !== this.#line || !this.isFull) return false
    return this.customers.anyRunsMore(this.hasMoreCallersThanSlots ? 0 : this.share)
  }

  /** Adds the request to the queue, unless it would wait too long. */
  offer(request: T, leftMs: number, nowMs: number): boolean {
    const { customer } = request
    const isDeferred = customer !== undefined && !this.#hasRoom(customer)
    const ahead = isDeferred ? this.#queued : this.#line.size
    // An empty queue always admits, or else the averages of a slow period would never be corrected.
    if (ahead > 0) {
      const isStalled = this.isFull && (isDeferred || !this.isAnyOverShare)
      const stalledMs = isStalled ? nowMs - this.#progressMs : 0
      const waitMs = stalledMs + ahead * Math.max(this.#blocking.ms, this.#service.ms / this.#concurrency)
      const isOverloaded = nowMs < this.#overloadedUntilMs && leftMs < PATIENT_FACTOR * this.#declinedTimeMs
      if (waitMs >= (isOverloaded ? OVERLOADED_WAIT_SHARE : WAIT_SHARE) * leftMs) return this.#overloaded(leftMs, nowMs)
    }
    this.#queued++
    if (isDeferred) {
      customer.defer(request)
      this.#deferring.add(customer)
    } else {
      this.#line.push(request)
      if (customer !== undefined) customer.lined++
    }
    return true
  }

  #hasRoom({ running, lined }: Customer<T>): boolean {
    return running + lined < this.share
  }

  /** Removes the request whose turn it is from the queue, which must not be empty. */
  take(): T {
    const request = this.#line.size > 0 ? this.#line.first : this.#nextDeferred()
    this.#remove(request)
    return request
  }

  #nextDeferred(): T {
    const customer = this.#deferring.values().next().value!
    this.#deferring.delete(customer)
    this.#deferring.add(customer)
    return customer.deferred!.first
  }

  #remove(request: T): void {
    const { customer, line } = request
    this.#queued--
    if (line === this.#line) {
      this.#line.remove(request)
      if (customer !== undefined) customer.lined--
    } else {
      customer!.deferred!.remove(request)
      if (customer!.deferred!.size === 0) this.#deferring.delete(customer!)
    }
  }

  /** Forgets a request that has ended, or was declined. Deferred requests may then join the common line. */
  leave(request: T): void {
    const { customer, line } = request
    if (line !== undefined) this.#remove(request)
    if (this.#deferring.size === 0) return this.customers.leave(customer)
    const { share } = this
    this.customers.leave(customer)
    if (this.share > share) for (const each of this.#deferring) this.#fillShare(each)
    else if (customer !== undefined) this.#fillShare(customer)
  }

  /** Moves the customer's deferred requests to the common line, as far as its share has room. */
  #fillShare(customer: Customer<T>): void {
    while (customer.deferred?.size && this.#hasRoom(customer)) {
      const next = customer.deferred.first
      this.#remove(next)
      this.#queued++
      this.#line.push(next)
      customer.lined++
    }
  }

  /** Whether a request that has waited can still be answered in time. One that has hardly waited gets its chance. */
  isWorthStarting({ customer }: T, leftMs: number, waitedMs: number, nowMs: number): boolean {
    // The average is then that of another customer's requests, which would also get the slot.
    if (this.#deferring.size > 0 && !customer?.deferred?.size) return leftMs > 0
    const neededMs = Math.min(SERVICE_MARGIN * this.#service.ms + WAIT_MARGIN * waitedMs, waitedMs)
    return leftMs > neededMs || this.#overloaded(leftMs + waitedMs, nowMs)
  }

  started({ customer }: T, nowMs: number): void {
    if (customer !== undefined) this.customers.started(customer)
    this.#progressMs = nowMs
    this.#running++
  }

  progressed(nowMs: number): void {
    this.#progressMs = nowMs
  }

  blocked(ms: number): void {
    this.#blocking.add(ms)
  }

  ended({ customer }: T, startMs: number | undefined, nowMs: number): void {
    if (customer !== undefined) {
      this.customers.ended(customer)
      this.#fillShare(customer)
    }
    this.#running--
    // Of handlers that overlap only one counts, since a single pause delays them all.
    if (startMs === undefined || startMs < this.#sampledMs) return
    this.#sampledMs = nowMs
    this.#service.add(nowMs - startMs)
  }

  #overloaded(timeMs: number, nowMs: number): false {
    this.#declinedTimeMs = nowMs < this.#overloadedUntilMs ? Math.max(this.#declinedTimeMs, timeMs) : timeMs
    this.#overloadedUntilMs = nowMs + OVERLOAD_MS
    return false
  }
}
