/**
 * Decides how long this client holds the deliveries of one consumer. It asks the cluster for more time while messages
 * wait here or are handled, and says whether enough time is left to hand one out. If its timer fires late, as in a
 * hidden browser tab, it asks for longer extensions.
 *
 * The cluster counts a timeout as a failure only if it knows that a handler had the message. So handlers that take long
 * are reported with the extensions. A handler that blocks the event loop lets no report out, so a redelivered message is
 * reported before its handler starts. First deliveries cost nothing that way.
 *
 * Invariants:
 * 1. An extension never shortens a time that was asked for before.
 * 2. Until `sureUntilMs` the cluster keeps the delivery for this client. The time is counted from before the question
 *    was sent.
 */
import { MeshError } from '../../wire/errors.ts'
import { SettleOutcome } from '../../wire/frames/settle.ts'
import { limits } from '../../wire/limits.ts'
import type { Clock } from '../base/clock.ts'
import { Deadlines } from '../base/deadlines.ts'
import type { Delivery, LeaseSettings } from '../message/message.ts'
import type { Settles } from './settle-sender.ts'

/** The number of extensions within one visibility timeout. */
const TICKS_PER_TIMEOUT = 3
/** A tick that took this many times its interval is late. Nobody knows then when the next one comes. */
const LATE_FACTOR = 1.2
/** The longest extension because of late ticks, milliseconds. Browsers fire the timers of hidden tabs once a minute. */
const LATE_EXTENSION_MS_MAX = 120_000
/**
 * A message is handed out only while this share of its time is left, so that an extension which is sent now arrives in
 * time.
 */
const ENOUGH = 1 / 4
/**
 * For messages that are not extended while they are handled: if more than this share of the time has passed before the
 * handler starts, the message gets its whole time again.
 */
const WAITED = 1 / 100

/** The consumer that has the deliveries. */
export interface LeaseHolder {
  /** The number that the cluster gave the consumer. Defined whenever there are open deliveries. */
  readonly incarnation: number | undefined
  /** The highest delivery number so far. */
  readonly lastDelivery: number
  /** Whether the cluster takes reports of the deliveries that handlers have started. */
  readonly reportsStarts: boolean
  /** The deliveries that are neither settled nor lost, in order of number. */
  openDeliveries(): Iterable<Delivery>
  /** The time of this delivery is over, though its handler is still running. */
  expired(delivery: Delivery): void
  /** Forgets a delivery whose lease has expired. */
  discard(delivery: Delivery): void
  /** Gives back the messages that no handler has got. */
  returnBuffered(): void
}

export class Leases {
  readonly #settings: LeaseSettings
  readonly #settles: Settles
  readonly #clock: Clock
  readonly #holder: LeaseHolder
  readonly #ends: Deadlines
  #lastTickMs = 0
  /** Deliveries up to this number have been here for a whole tick. */
  #tickMark = 0
  #cancelTick: (() => void) | undefined
  /** The oldest buffered delivery as of the last tick, and since when it has been the oldest. */
  #oldestBuffered: { readonly delivery: Delivery; readonly sinceMs: number } | undefined

  constructor(settings: LeaseSettings, settles: Settles, clock: Clock, holder: LeaseHolder) {
    this.#settings = settings
    this.#settles = settles
    this.#clock = clock
    this.#holder = holder
    this.#ends = new Deadlines(clock, (nowMs) => this.#expire(nowMs))
  }

  /** Deliveries are numbered from 1 again. */
  begin(): void {
    this.#tickMark = 0
  }

  /** Deliveries have come. */
  arrived(deliveries: readonly Delivery[]): void {
    const untilMs = this.#clock.now() + this.#settings.visibilityTimeoutMs
    for (const delivery of deliveries) {
      delivery.sureUntilMs = untilMs
      delivery.askedUntilMs = untilMs
    }
    if (this.#cancelTick === undefined) this.start()
  }

  isEnough({ sureUntilMs }: Delivery, nowMs: number): boolean {
    return sureUntilMs - nowMs >= this.#settings.visibilityTimeoutMs * ENOUGH
  }

  /** Gives the handler the whole visibility timeout from now on, however long the message has waited here. */
  handOut(delivery: Delivery, nowMs: number): void {
    const { extendMaxMs, visibilityTimeoutMs } = this.#settingsOf(delivery)
    delivery.handedMs = nowMs
    if (extendMaxMs === 0) {
      if (delivery.askedUntilMs - nowMs < visibilityTimeoutMs * (1 - WAITED)) {
        this.#settles.add(this.#extension(delivery, visibilityTimeoutMs, nowMs))
      }
      this.#ends.add(delivery.askedUntilMs)
    }
    // Without `lease` no subscription gets the message: it is only taken to be sent back.
    if (delivery.attempt > 1 && delivery.lease !== undefined && this.#reportStart(delivery)) this.#settles.sendNow()
  }

  /** Extends a delivery at the user's request. The delivery then stays open even if this client loses its connection. */
  async extend(delivery: Delivery, ms: number): Promise<void> {
    const nowMs = this.#clock.now()
    await this.#settles.settle(this.#extension(delivery, ms, nowMs, SettleOutcome.kept))
    delivery.sureUntilMs = Math.max(delivery.sureUntilMs, nowMs + ms)
  }

  /**
   * Asks the cluster whether this client still holds these deliveries, and extends them. Resolves when the cluster has
   * answered, or when no answer can come. Lost deliveries are reported as stale.
   */
  async renew(deliveries: readonly Delivery[], forMs = this.#settings.visibilityTimeoutMs): Promise<void> {
    const last = deliveries[deliveries.length - 1]
    if (last === undefined) return
    const nowMs = this.#clock.now()
    for (const delivery of deliveries) {
      if (delivery !== last) this.#settles.add(this.#renewal(delivery, forMs, nowMs))
    }
    try {
      await this.#settles.settle(this.#renewal(last, forMs, nowMs))
    } catch (error) {
      // Only the last delivery was lost. The cluster has answered for the others.
      if ((error as MeshError).code !== 'LeaseLost') return
    }
    for (const delivery of deliveries) delivery.sureUntilMs = Math.max(delivery.sureUntilMs, nowMs + forMs)
  }

  /** Extends deliveries regularly from now on. */
  start(): void {
    this.#cancelTick?.()
    this.#lastTickMs = this.#clock.now()
    this.#cancelTick = this.#clock.setTimer(this.#tickMs, () => this.#tick())
  }

  /** Stops the extensions while the client is not attached. */
  pause(): void {
    this.#cancelTick?.()
    this.#cancelTick = undefined
  }

  stop(): void {
    this.pause()
    this.#oldestBuffered = undefined
    this.#ends.stop()
  }

  get #tickMs(): number {
    return this.#settings.visibilityTimeoutMs / TICKS_PER_TIMEOUT
  }

  #tick(): void {
    this.#cancelTick = undefined
    const nowMs = this.#clock.now()
    const sinceMs = nowMs - this.#lastTickMs
    const isLate = sinceMs > this.#tickMs * LATE_FACTOR
    const { visibilityTimeoutMs } = this.#settings
    const forMs = isLate
      ? Math.max(visibilityTimeoutMs, Math.min(2 * sinceMs, LATE_EXTENSION_MS_MAX))
      : visibilityTimeoutMs
    this.#limitBuffering(nowMs)
    const due: Delivery[] = []
    let isEmpty = true
    for (const delivery of this.#holder.openDeliveries()) {
      isEmpty = false
      // Deliveries that have just arrived can wait for the next tick, unless ticks are late.
      if (!isLate && delivery.number > this.#tickMark) break
      if (this.#isAbandoned(delivery, nowMs)) {
        this.#holder.discard(delivery)
        continue
      }
      if (delivery.handedMs !== undefined) this.#reportStart(delivery)
      if (delivery.askedUntilMs <= nowMs + forMs && this.#isExtended(delivery, nowMs)) due.push(delivery)
    }
    if (isEmpty) return
    this.#tickMark = this.#holder.lastDelivery
    void this.renew(due, forMs)
    this.start()
  }

  /**
   * An application may never settle a message of `receive`. One visibility timeout after its lease has expired, a late
   * settle can no longer succeed, and the message need not stay in memory.
   */
  #isAbandoned({ isExpired, taker, askedUntilMs }: Delivery, nowMs: number): boolean {
    return isExpired && taker === undefined && nowMs > askedUntilMs + this.#settings.visibilityTimeoutMs
  }

  /** Returns false if there is nothing to report. */
  #reportStart(delivery: Delivery): boolean {
    if (delivery.isStartReported || !this.#holder.reportsStarts) return false
    delivery.isStartReported = true
    const consumer = this.#holder.incarnation!
    this.#settles.add({ consumer, delivery: delivery.number, outcome: SettleOutcome.started, ms: 0 })
    return true
  }

  /** If the buffer stands still for longer than a handler may take, its messages should go to other clients. */
  #limitBuffering(nowMs: number): void {
    for (const delivery of this.#holder.openDeliveries()) {
      if (delivery.handedMs !== undefined) continue
      if (this.#oldestBuffered?.delivery !== delivery) this.#oldestBuffered = { delivery, sinceMs: nowMs }
      const { extendMaxMs, visibilityTimeoutMs } = this.#settings
      if (nowMs - this.#oldestBuffered.sinceMs < Math.max(extendMaxMs, visibilityTimeoutMs)) return
      this.#holder.returnBuffered()
      break
    }
    this.#oldestBuffered = undefined
  }

  /**
   * The settings that apply to a delivery. It may be in the hands of a subscription other than the one that its
   * consumer belongs to.
   */
  #settingsOf({ lease }: Delivery): LeaseSettings {
    return lease ?? this.#settings
  }

  #renewal(delivery: Delivery, forMs: number, nowMs: number) {
    return this.#extension(delivery, Math.max(forMs, this.#settingsOf(delivery).visibilityTimeoutMs), nowMs)
  }

  #isExtended(delivery: Delivery, nowMs: number): boolean {
    if (delivery.handedMs === undefined) return true
    const { extendMaxMs } = this.#settingsOf(delivery)
    if (extendMaxMs === 0) return false
    if (nowMs - delivery.handedMs <= extendMaxMs) return true
    delivery.warn(new MeshError('LeaseLost', `the message was handled for more than ${extendMaxMs} ms`))
    this.#ends.add(delivery.askedUntilMs)
    return false
  }

  /** The settle that extends a delivery to `ms` from now, or to the time that was asked for before, if that is later. */
  #extension(delivery: Delivery, ms: number, nowMs: number, outcome: SettleOutcome = SettleOutcome.extended) {
    const standsMs = Math.min(Math.ceil(delivery.askedUntilMs - nowMs), limits.delayMsMax)
    const isLonger = delivery.askedUntilMs > nowMs + ms
    if (!isLonger) delivery.askedUntilMs = nowMs + ms
    const consumer = this.#holder.incarnation!
    return { consumer, delivery: delivery.number, outcome, ms: isLonger ? standsMs : ms }
  }

  /**
   * Reports messages that were handled for too long. Nobody extends these messages, so only the client's clock tells
   * when their time is over.
   */
  #expire(nowMs: number): number {
    let earliestMs = Number.POSITIVE_INFINITY
    for (const delivery of this.#holder.openDeliveries()) {
      if (delivery.handedMs === undefined || delivery.isExpired) continue
      if (nowMs - delivery.handedMs < this.#settingsOf(delivery).extendMaxMs) continue
      if (delivery.askedUntilMs > nowMs) earliestMs = Math.min(earliestMs, delivery.askedUntilMs)
      else this.#holder.expired(delivery)
    }
    return earliestMs
  }
}
