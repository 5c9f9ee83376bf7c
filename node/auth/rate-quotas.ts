/**
 * Enforces the quotas on rates for all protocols. Each node counts for itself, outside the state machine. All
 * connections and HTTP requests of an identity share its buckets.
 */

import type { Clock } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import type { UserQuotas } from '../../wire/model/quotas.ts'
import { describeRates, RateBucket, type Rates, ratesOf } from '../../wire/rate-bucket.ts'
import { MemoryBudget } from '../base/memory-budget.ts'

/**
 * What a client sends of its own accord counts as `messages`. `upkeep` is what keeps its work going: settlements,
 * renewals, replies, heartbeats and logins. That has a bucket of its own, so it does not wait for a flood of messages.
 */
export type TrafficKind = 'messages' | 'upkeep'

/** The bucket for upkeep has the user's rates, but at least these. Each frame counts as one message. */
const UPKEEP_FRAMES_MIN = 1_000
const UPKEEP_BYTES_MIN = 64 * 1024
/** A client that waits is recorded as throttled at this interval, milliseconds. */
const RECORD_MS = 1_000

/** For how long the remaining input of a client that has disconnected may wait for the quotas, milliseconds. */
const DISCONNECTED_MS_MAX = 5_000
/** The most bytes of large frames that wait for the quotas, for the whole node. */
const WAITING_BYTES_MAX = 32 * 1024 * 1024

type Timers = Pick<Clock, 'now' | 'setTimer'>

export interface RateQuotasOptions<Login> {
  readonly clock: Timers
  readonly quotasOf: (user: string) => UserQuotas | undefined
  readonly identityOf: (login: Login) => string
}

/** What one identity may still send to this node. */
class Allowance {
  readonly user: string
  readonly rates: Rates
  readonly buckets: Readonly<Record<TrafficKind, RateBucket>>
  connections = 0
  throttledUntilMs = Number.NEGATIVE_INFINITY
  readonly #throttledSeconds: Map<string, number>

  constructor(user: string, rates: Rates, nowMs: number, throttledSeconds: Map<string, number>) {
    const { messagesPerSecond = 0, bytesPerSecond } = rates
    const upkeep = {
      messagesPerSecond: Math.max(UPKEEP_FRAMES_MIN, messagesPerSecond),
      ...(bytesPerSecond && { bytesPerSecond: Math.max(UPKEEP_BYTES_MIN, bytesPerSecond) }),
    }
    this.user = user
    this.rates = rates
    this.buckets = { messages: new RateBucket(rates, nowMs), upkeep: new RateBucket(upkeep, nowMs) }
    this.#throttledSeconds = throttledSeconds
    throttledSeconds.set(user, throttledSeconds.get(user) ?? 0)
  }

  recordThrottled(nowMs: number): void {
    const addedMs = nowMs + RECORD_MS - Math.max(nowMs, this.throttledUntilMs)
    this.#throttledSeconds.set(this.user, (this.#throttledSeconds.get(this.user) ?? 0) + addedMs / 1_000)
    this.throttledUntilMs = nowMs + RECORD_MS
  }
}

export class RateQuotas<Login extends { readonly name: string }> {
  /** For each user with a quota on rates, the seconds in which its identities were throttled, summed up. */
  readonly throttledSeconds = new Map<string, number>()
  readonly waitingFrames = new MemoryBudget(WAITING_BYTES_MAX)
  readonly #options: RateQuotasOptions<Login>
  readonly #allowances = new Map<string, Allowance>()

  constructor(options: RateQuotasOptions<Login>) {
    this.#options = options
  }

  /** The caller must close the throttle when its connection has ended. */
  throttleFor(login: Login): Throttle {
    return new Throttle(this.#options.clock, () => this.#allowanceOf(login))
  }

  /**
   * Counts a request of a protocol that has an error for throttling. If the identity is already over its quota, nothing
   * is counted, and the result says why and for how long.
   */
  admit(login: Login, kind: TrafficKind, messages: number, bytes: number): RateRefusal | undefined {
    const allowance = this.#allowanceOf(login)
    if (allowance === undefined) return undefined
    const nowMs = this.#options.clock.now()
    const waitMs = allowance.buckets[kind].waitMs(nowMs)
    if (waitMs === 0) return void allowance.buckets[kind].take(nowMs, messages, bytes)
    allowance.recordThrottled(nowMs)
    return new RateRefusal(allowance, waitMs)
  }

  /** Counts bytes of an admitted request that its header did not announce. */
  addBytes(login: Login, bytes: number): void {
    this.#allowanceOf(login)?.buckets.messages.take(this.#options.clock.now(), 0, bytes)
  }

  /** Forgets the identities that have no connection and full buckets, and the users that were removed. */
  sweep(): void {
    const nowMs = this.#options.clock.now()
    for (const [identity, { connections, buckets }] of this.#allowances) {
      if (connections === 0 && buckets.messages.isFull(nowMs) && buckets.upkeep.isFull(nowMs))
        this.#allowances.delete(identity)
    }
    for (const user of this.throttledSeconds.keys())
      if (this.#options.quotasOf(user) === undefined) this.throttledSeconds.delete(user)
  }

  #allowanceOf(login: Login): Allowance | undefined {
    const { clock, identityOf, quotasOf } = this.#options
    const quotas = quotasOf(login.name)
    const rates = quotas && ratesOf(quotas)
    if (rates === undefined) return undefined
    const identity = identityOf(login)
    const known = this.#allowances.get(identity)
    const { messagesPerSecond, bytesPerSecond } = known?.rates ?? {}
    if (messagesPerSecond === rates.messagesPerSecond && bytesPerSecond === rates.bytesPerSecond) return known
    const allowance = new Allowance(login.name, rates, clock.now(), this.throttledSeconds)
    this.#allowances.set(identity, allowance)
    return allowance
  }
}

class RateRefusal {
  readonly message: string
  /** The value of the HTTP header `Retry-After`. */
  readonly retryAfterSeconds: number

  constructor({ user, rates }: Allowance, waitMs: number) {
    this.retryAfterSeconds = Math.ceil(waitMs / 1_000)
    this.message = `the user '${user}' has exceeded its quota of ${describeRates(rates)}; try again in ${this.retryAfterSeconds} s`
  }

  toError(code: 'LimitExceeded' | 'Overloaded'): MeshError {
    return new MeshError(code, this.message, { outcome: 'not-applied' })
  }
}

/** Slows one connection down to the quotas of its identity. */
export class Throttle {
  readonly #clock: Timers
  readonly #find: () => Allowance | undefined
  #allowance: Allowance | undefined
  /** Set while the connection waits. It ends the wait. */
  #wake: (() => void) | undefined
  #hasWaited = false
  #cancelDrop: (() => void) | undefined
  #cancelRecord: (() => void) | undefined

  constructor(clock: Timers, find: () => Allowance | undefined) {
    this.#clock = clock
    this.#find = find
    this.update()
  }

  /** Undefined if no rate is limited. */
  get rates(): Rates | undefined {
    return this.#allowance?.rates
  }

  get isThrottled(): boolean {
    return this.#allowance !== undefined && this.#clock.now() < this.#allowance.throttledUntilMs + RECORD_MS
  }

  /** Counts what the client has sent. Returns the milliseconds for which its identity is now over the quota. */
  take(kind: TrafficKind, messages: number, bytes: number): number {
    if (this.#allowance === undefined) return 0
    const [bucket, nowMs] = [this.#allowance.buckets[kind], this.#clock.now()]
    bucket.take(nowMs, messages, bytes)
    return Math.ceil(bucket.waitMs(nowMs))
  }

  /**
   * Whether the connection may go on. If not, it must stop reading. `resume` is called once the quota covers all that
   * was counted up to now, and the next call then returns true. So the connections of an identity take turns.
   */
  admits(kind: TrafficKind, resume: () => void): boolean {
    if (this.#allowance === undefined) return true
    if (this.#wake !== undefined) return false
    const [allowance, nowMs] = [this.#allowance, this.#clock.now()]
    const untilMs = this.#hasWaited ? nowMs : nowMs + allowance.buckets[kind].waitMs(nowMs)
    this.#hasWaited = false
    if (untilMs === nowMs) return true
    const wait = (): (() => void) => {
      const leftMs = Math.ceil(untilMs - this.#clock.now())
      allowance.recordThrottled(this.#clock.now())
      return this.#clock.setTimer(Math.min(leftMs, RECORD_MS), leftMs > RECORD_MS ? () => (cancel = wait()) : wake)
    }
    const wake = () => {
      cancel()
      this.#wake = undefined
      this.#hasWaited = true
      resume()
    }
    let cancel = wait()
    this.#wake = wake
    return false
  }

  /** Records that the client holds messages back by itself, or is told to do so for `waitMs`. */
  recordThrottled(waitMs = 0): void {
    if (this.#allowance === undefined) return
    this.#allowance.recordThrottled(this.#clock.now())
    if (waitMs <= RECORD_MS) return
    this.#cancelRecord?.()
    this.#cancelRecord = this.#clock.setTimer(RECORD_MS, () => this.recordThrottled(waitMs - RECORD_MS))
  }

  /** Reads the user's quotas again. Returns true if they have changed, which also ends a wait. */
  update(): boolean {
    return this.#use(this.#find())
  }

  /**
   * Called when the client has disconnected. If its remaining input still waits after a few seconds, `drop` must discard
   * it. Otherwise the connection would count toward the identity's quota until all is read.
   */
  disconnected(drop: () => void): void {
    if (this.#allowance !== undefined)
      this.#cancelDrop = this.#clock.setTimer(DISCONNECTED_MS_MAX, () => this.isThrottled && drop())
  }

  /** Ends a wait, so that the connection can read its remaining input and close. */
  close(): void {
    this.#cancelDrop?.()
    this.#use(undefined)
  }

  #use(allowance: Allowance | undefined): boolean {
    if (allowance === this.#allowance) return false
    if (this.#allowance !== undefined) this.#allowance.connections--
    if (allowance !== undefined) allowance.connections++
    this.#allowance = allowance
    this.#cancelRecord?.()
    this.#wake?.()
    return true
  }
}
