/**
 * The requests that wait for one responder's handler, first in, first out, and the decision which of them are worth
 * waiting. A request is declined only if it could not be answered in time, so a burst that fits its timeouts is served
 * whole. Once that has happened the responder is overloaded, and keeps the waits of such requests short until
 * the overload ends.
 */
import { Deque } from '../../wire/collections/deque.ts'
import { LearnedLimit, PATIENT_FACTOR } from './learned-limit.ts'

/** The share of its remaining time that a request may be expected to wait: normally, and under overload. */
const WAIT_SHARE = 0.9
const OVERLOADED_WAIT_SHARE = 0.1
const OVERLOAD_MS = 1_000
/** Requests that have ended stay in the queue until it is this much longer than twice the number of the others. */
const ENDED_MAX = 64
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

export interface Queued {
  isQueued: boolean
}

export class AdmissionQueue<T extends Queued> {
  readonly #concurrency: number
  /** Takes the place of a `concurrency` that the application has not set. */
  readonly learned: LearnedLimit | undefined
  readonly #queue = new Deque<T>()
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

  /** Adds the request to the queue, unless it would wait too long. */
  offer(request: T, leftMs: number, nowMs: number): boolean {
    // An empty queue always admits, or else the averages of a slow period would never be corrected.
    if (this.#queued > 0) {
      const stalledMs = this.isFull ? nowMs - this.#progressMs : 0
      const waitMs = stalledMs + this.#queued * Math.max(this.#blocking.ms, this.#service.ms / this.#concurrency)
      const isOverloaded = nowMs < this.#overloadedUntilMs && leftMs < PATIENT_FACTOR * this.#declinedTimeMs
      if (waitMs >= (isOverloaded ? OVERLOADED_WAIT_SHARE : WAIT_SHARE) * leftMs) return this.#overloaded(leftMs, nowMs)
    }
    request.isQueued = true
    this.#queue.push(request)
    this.#queued++
    return true
  }

  /** Removes the oldest request from the queue, which must not be empty. */
  take(): T {
    let request = this.#queue.shift()!
    while (!request.isQueued) request = this.#queue.shift()!
    this.remove(request)
    return request
  }

  remove(request: T): void {
    request.isQueued = false
    if (--this.#queued === 0) this.#queue.clear()
    else if (this.#queue.size > 2 * this.#queued + ENDED_MAX) this.#queue.retain(({ isQueued }) => isQueued)
  }

  /** Whether a request that has waited can still be answered in time. One that has hardly waited gets its chance. */
  isWorthStarting(leftMs: number, waitedMs: number, nowMs: number): boolean {
    const neededMs = Math.min(SERVICE_MARGIN * this.#service.ms + WAIT_MARGIN * waitedMs, waitedMs)
    return leftMs > neededMs || this.#overloaded(leftMs + waitedMs, nowMs)
  }

  started(nowMs: number): void {
    this.#progressMs = nowMs
    this.#running++
  }

  progressed(nowMs: number): void {
    this.#progressMs = nowMs
  }

  blocked(ms: number): void {
    this.#blocking.add(ms)
  }

  ended(startMs: number | undefined, nowMs: number): void {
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
