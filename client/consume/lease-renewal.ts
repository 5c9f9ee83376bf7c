/**
 * Renews the leases of one consumer's deliveries while they are buffered or being handled, and checks that enough of a
 * lease is left before a message is dispatched. If the renewal timer fires late, as in a hidden browser tab, it
 * requests longer leases.
 *
 * The cluster counts a timeout as a failure only if a handler is known to have started. For a first delivery, the
 * client reports the start with the next renewal, which costs no extra frame. A handler that blocks the event loop
 * prevents that report. So for a redelivery, the client sends the report before it calls the handler.
 *
 * A lease that the application has chosen must hold even if the handler blocks the event loop. So before the handler is
 * called, the client renews a lease that has aged, and claims the delivery (ADR 80).
 *
 * Invariants:
 * 1. A renewal never shortens a lease that was requested before.
 * 2. The lease is valid at least until `confirmedUntilMs`, which is counted from before the renewal was sent, or
 *    from the earliest time at which the cluster may have assigned the message (ADR 86).
 */
import { MeshError } from '../../wire/errors.ts'
import { SettleOutcome } from '../../wire/frames/settle.ts'
import { limits } from '../../wire/limits.ts'
import type { Clock } from '../base/clock.ts'
import { Deadlines } from '../base/deadlines.ts'
import { PAUSE_MS_MIN } from '../connection/heartbeat.ts'
import type { Delivery, LeaseSettings } from '../message/delivery.ts'
import { ForwardedDelivery } from '../message/forwarded-delivery.ts'
import type { SettleSender } from './settle-sender.ts'

const TICKS_PER_TIMEOUT = 3
/**
 * A tick of the renewal timer counts as late if it takes this many times its interval. Leases are then renewed for
 * longer, since the next tick may be late by any amount.
 */
const LATE_FACTOR = 1.2
/**
 * The longest lease that is requested because the renewal timer fires late, milliseconds. It covers hidden browser
 * tabs, whose timers fire only once a minute.
 */
const LATE_EXTENSION_MS_MAX = 120_000
/**
 * The fraction of its lease that a message must have left to be passed to a handler. With this margin, a renewal can
 * reach the cluster before the lease expires.
 */
const REMAINING_SHARE_MIN = 1 / 4
/** A lease is renewed on arrival if more than this share of it may have passed. The timer could come too late for it. */
const AGE_SHARE_MAX = 1 / 4
/**
 * With `autoExtend: false`: if more than this share of the lease has passed before the handler starts, the message gets
 * a full lease again.
 */
const ELAPSED_SHARE_MAX = 1 / 100
/** The same for a lease that the application has chosen, and that is renewed automatically. */
const CHOSEN_ELAPSED_SHARE_MAX = 1 / 10
/**
 * A claim costs a frame. So one that follows another within `BURST_MS` covers `BURST_FACTOR` times as many of the
 * deliveries that have arrived.
 */
const BURST_MS = 10
const BURST_FACTOR = 4

const NO_CLAIM = { upTo: 0, count: 1, atMs: Number.NEGATIVE_INFINITY }

/** A delivery that is neither settled nor lost. */
export type OpenDelivery = Delivery | ForwardedDelivery

export interface LeaseHolder {
  /** The number that the cluster gave the consumer. Defined whenever there are open deliveries. */
  readonly incarnation: number | undefined
  readonly lastDelivery: number
  /** Whether the cluster accepts reports of started handlers. It uses them to decide if a timeout is a failure. */
  readonly reportsStarts: boolean
  /** In the order of their delivery numbers. */
  openDeliveries(): Iterable<OpenDelivery>
  /** Called when the lease of a dispatched, unsettled delivery has expired by the client's clock. */
  expired(delivery: Delivery): void
  discard(delivery: Delivery): void
  returnBuffered(): void
}

export class LeaseRenewal {
  readonly #settings: LeaseSettings
  readonly #settles: SettleSender
  readonly #clock: Clock
  readonly #holder: LeaseHolder
  readonly #expiries: Deadlines
  /** No delivery is older than its consumer. */
  readonly #createdMs: number
  /** How often the leases were in doubt. A renewal confirms nothing if this has changed since it was sent. */
  #doubts = 0
  /** How long the last confirmed renewal took. */
  #roundTripMs = 0
  #lastTickMs = 0
  /**
   * The number of the latest delivery when the renewal timer last fired. Deliveries with higher numbers have just
   * arrived, so their leases need no renewal until the following tick.
   */
  #tickMark = 0
  #cancelTick: (() => void) | undefined
  /** The oldest buffered delivery when the renewal timer last fired, and the time since which it was the oldest. */
  #oldestBuffered: { readonly delivery: Delivery; readonly sinceMs: number } | undefined
  /** Whether the subscription or the queue sets the visibility timeout. */
  #isChosen = false
  /** The last claim: its highest delivery number, the most deliveries that it could cover, and its time. */
  #claim = NO_CLAIM

  constructor(settings: LeaseSettings, settles: SettleSender, clock: Clock, holder: LeaseHolder) {
    this.#settings = settings
    this.#settles = settles
    this.#clock = clock
    this.#holder = holder
    this.#createdMs = clock.now()
    this.#expiries = new Deadlines(clock, (nowMs) => this.#expire(nowMs))
  }

  /** Resets the state when the cluster has created the consumer anew, which numbers its deliveries from 1 again. */
  begin(isChosen: boolean): void {
    this.#tickMark = 0
    this.#isChosen = isChosen
    this.#claim = NO_CLAIM
  }

  /** Dates the deliveries of one frame. They may have waited in the node, in the network, or in this process's socket. */
  arrived(deliveries: readonly Delivery[]): void {
    const { visibilityTimeoutMs } = this.#settings
    const { earliestSentMs, pauseMsMax } = this.#settles.silence
    const nowMs = this.#clock.now()
    const sinceMs = nowMs - Math.max(this.#createdMs, earliestSentMs - (deliveries[0]?.row.waitedMs ?? 0))
    const ageMs = sinceMs < PAUSE_MS_MIN ? 0 : sinceMs
    const untilMs = nowMs + visibilityTimeoutMs
    const confirmedUntilMs = ageMs > pauseMsMax ? Number.NEGATIVE_INFINITY : untilMs - ageMs
    for (const delivery of deliveries) {
      delivery.confirmedUntilMs = confirmedUntilMs
      delivery.requestedUntilMs = untilMs
    }
    if (ageMs > visibilityTimeoutMs * AGE_SHARE_MAX) void this.renew(deliveries)
    if (this.#cancelTick === undefined) this.start()
  }

  /** Forgets all confirmations, because the cluster may have requeued deliveries before their leases ended. */
  doubt(): void {
    this.#doubts++
    for (const delivery of this.#holder.openDeliveries()) {
      if (!(delivery instanceof ForwardedDelivery)) delivery.confirmedUntilMs = Number.NEGATIVE_INFINITY
    }
  }

  /** If a renewal takes most of the lease, less of it must be left. No message would ever start otherwise. */
  isEnough({ confirmedUntilMs }: Delivery, nowMs: number): boolean {
    const { visibilityTimeoutMs } = this.#settings
    const marginMs = Math.min(visibilityTimeoutMs * REMAINING_SHARE_MIN, (visibilityTimeoutMs - this.#roundTripMs) / 2)
    return confirmedUntilMs - nowMs >= Math.max(0, marginMs)
  }

  /**
   * Records that a delivery is passed to its handler. If its lease is chosen, or is not renewed automatically, it is
   * extended once, so that the handler has a full visibility timeout however long the message was buffered.
   */
  onDispatch(delivery: Delivery, nowMs: number): void {
    const { extendMaxMs, visibilityTimeoutMs } = this.#settingsOf(delivery)
    delivery.dispatchedMs = nowMs
    let isUrgent = this.#isChosen && this.#claimFrom(delivery.number, nowMs)
    const elapsedShareMax = extendMaxMs === 0 ? ELAPSED_SHARE_MAX : CHOSEN_ELAPSED_SHARE_MAX
    const hasAged = delivery.requestedUntilMs - nowMs < visibilityTimeoutMs * (1 - elapsedShareMax)
    if (hasAged && (extendMaxMs === 0 || this.#isChosen)) {
      this.#settles.add(this.#extension(delivery, visibilityTimeoutMs, nowMs))
      isUrgent ||= this.#isChosen
    }
    if (extendMaxMs === 0) this.#expiries.add(delivery.requestedUntilMs)
    // For a redelivery, tell the cluster now that the handler starts. The cluster counts a timeout as a failure only
    // after this report, and a handler that blocks the event loop would prevent a later report. First deliveries are
    // reported later, to save a frame. Only deliveries that go to a subscription have `lease` set.
    if (delivery.attempt > 1 && delivery.lease !== undefined && this.#reportStart(delivery)) isUrgent = true
    if (isUrgent) this.#settles.sendNow()
  }

  /** Returns false if the delivery is claimed already, or if its lease would end before the node disconnects the client. */
  #claimFrom(first: number, nowMs: number): boolean {
    if (first <= this.#claim.upTo) return false
    if (this.#settings.visibilityTimeoutMs <= this.#settles.silence.blockedMsMax) return false
    const isBurst = nowMs - this.#claim.atMs < BURST_MS
    const count = isBurst ? Math.min(BURST_FACTOR * this.#claim.count, limits.prefetchMax) : 1
    const upTo = Math.min(first + count - 1, this.#holder.lastDelivery)
    this.#claim = { upTo, count, atMs: nowMs }
    const consumer = this.#holder.incarnation!
    for (let delivery = first; delivery <= upTo; delivery++) {
      this.#settles.add({ consumer, delivery, outcome: SettleOutcome.claimed, ms: 0 })
    }
    return true
  }

  /** Extends a lease at the application's request. The extended lease lasts even if the connection is lost. */
  async extend(delivery: Delivery, ms: number): Promise<void> {
    await this.#settles.settle(this.#extension(delivery, ms, this.#clock.now(), SettleOutcome.kept))
  }

  /**
   * Renews the leases of these deliveries. Resolves when the cluster has responded, or when no response can arrive. The
   * response also lists the deliveries whose leases were already lost.
   */
  async renew(deliveries: readonly OpenDelivery[], forMs = this.#settings.visibilityTimeoutMs): Promise<void> {
    const last = deliveries[deliveries.length - 1]
    if (last === undefined) return
    const nowMs = this.#clock.now()
    const doubts = this.#doubts
    for (const delivery of deliveries) {
      if (delivery !== last) this.#settles.add(this.#renewal(delivery, forMs, nowMs))
    }
    try {
      await this.#settles.settle(this.#renewal(last, forMs, nowMs))
    } catch (error) {
      // `LeaseLost` concerns only the last delivery in the list. The cluster has still answered the other renewals.
      if ((error as MeshError).code !== 'LeaseLost') return
    }
    if (doubts !== this.#doubts) return
    this.#roundTripMs = this.#clock.now() - nowMs
    for (const delivery of deliveries) {
      if (delivery instanceof ForwardedDelivery) continue
      delivery.confirmedUntilMs = Math.max(delivery.confirmedUntilMs, nowMs + forMs)
    }
  }

  start(): void {
    this.#cancelTick?.()
    this.#lastTickMs = this.#clock.now()
    this.#cancelTick = this.#clock.setTimer(this.#tickMs, () => this.#tick())
  }

  /** Stops the renewal while the client is not attached. */
  pause(): void {
    this.#cancelTick?.()
    this.#cancelTick = undefined
  }

  stop(): void {
    this.pause()
    this.#oldestBuffered = undefined
    this.#expiries.stop()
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
    const due: OpenDelivery[] = []
    let isEmpty = true
    for (const delivery of this.#holder.openDeliveries()) {
      isEmpty = false
      // New deliveries need no renewal until the timer's next tick, unless the timer is firing late.
      if (!isLate && delivery.number > this.#tickMark) break
      if (delivery instanceof ForwardedDelivery) {
        due.push(delivery)
        continue
      }
      if (this.#isAbandoned(delivery, nowMs)) {
        this.#holder.discard(delivery)
        continue
      }
      if (delivery.dispatchedMs !== undefined) this.#reportStart(delivery)
      if (delivery.requestedUntilMs <= nowMs + forMs && this.#isExtended(delivery, nowMs)) due.push(delivery)
    }
    if (isEmpty) return
    this.#tickMark = this.#holder.lastDelivery
    void this.renew(due, forMs)
    this.start()
  }

  /**
   * Whether the client can forget a message of `queue.receive` that the application has never settled. True when the
   * lease expired more than one visibility timeout ago, because a late settle can then no longer succeed.
   */
  #isAbandoned({ isExpired, owner, requestedUntilMs }: Delivery, nowMs: number): boolean {
    return isExpired && owner === undefined && nowMs > requestedUntilMs + this.#settings.visibilityTimeoutMs
  }

  /** Returns false if the handler's start was reported before, or if the cluster does not accept such reports. */
  #reportStart(delivery: Delivery): boolean {
    if (delivery.isStartReported || !this.#holder.reportsStarts) return false
    delivery.isStartReported = true
    const consumer = this.#holder.incarnation!
    this.#settles.add({ consumer, delivery: delivery.number, outcome: SettleOutcome.started, ms: 0 })
    return true
  }

  /** Requeues all buffered messages if the oldest one has waited longer than the time limit of a handler. */
  #limitBuffering(nowMs: number): void {
    for (const delivery of this.#holder.openDeliveries()) {
      if (delivery instanceof ForwardedDelivery || delivery.dispatchedMs !== undefined) continue
      if (this.#oldestBuffered?.delivery !== delivery) this.#oldestBuffered = { delivery, sinceMs: nowMs }
      const { extendMaxMs, visibilityTimeoutMs } = this.#settings
      if (nowMs - this.#oldestBuffered.sinceMs < Math.max(extendMaxMs, visibilityTimeoutMs)) return
      this.#holder.returnBuffered()
      break
    }
    this.#oldestBuffered = undefined
  }

  /** A message may be dispatched to another subscription of the same queue, which has its own lease settings. */
  #settingsOf({ lease }: Delivery): LeaseSettings {
    return lease ?? this.#settings
  }

  #renewal(delivery: OpenDelivery, forMs: number, nowMs: number) {
    // An adapter's delivery always has the longest possible visibility timeout, so a renewal cannot shorten its lease.
    if (delivery instanceof ForwardedDelivery) {
      const ms = this.#settings.visibilityTimeoutMs
      return { consumer: this.#holder.incarnation!, delivery: delivery.number, outcome: SettleOutcome.extended, ms }
    }
    return this.#extension(delivery, Math.max(forMs, this.#settingsOf(delivery).visibilityTimeoutMs), nowMs)
  }

  #isExtended(delivery: Delivery, nowMs: number): boolean {
    if (delivery.dispatchedMs === undefined) return true
    const { extendMaxMs } = this.#settingsOf(delivery)
    if (extendMaxMs === 0) return false
    if (nowMs - delivery.dispatchedMs <= extendMaxMs) return true
    delivery.abortSignal(new MeshError('LeaseLost', `the message was handled for more than ${extendMaxMs} ms`))
    this.#expiries.add(delivery.requestedUntilMs)
    return false
  }

  /** Builds the settle that extends a lease to `ms` from now. It never shortens a lease that was requested earlier. */
  #extension(delivery: Delivery, ms: number, nowMs: number, outcome: SettleOutcome = SettleOutcome.extended) {
    const remainingMs = Math.min(Math.ceil(delivery.requestedUntilMs - nowMs), limits.delayMsMax)
    const isLonger = delivery.requestedUntilMs > nowMs + ms
    if (!isLonger) delivery.requestedUntilMs = nowMs + ms
    const consumer = this.#holder.incarnation!
    return { consumer, delivery: delivery.number, outcome, ms: isLonger ? remainingMs : ms }
  }

  /**
   * Notifies the consumer of dispatched messages whose leases have expired, and returns the next expiry time. The
   * client must detect this itself: these leases are no longer renewed, so no response of the cluster reports the loss.
   */
  #expire(nowMs: number): number {
    let earliestMs = Number.POSITIVE_INFINITY
    for (const delivery of this.#holder.openDeliveries()) {
      if (delivery instanceof ForwardedDelivery || delivery.dispatchedMs === undefined || delivery.isExpired) continue
      if (nowMs - delivery.dispatchedMs < this.#settingsOf(delivery).extendMaxMs) continue
      if (delivery.requestedUntilMs > nowMs) earliestMs = Math.min(earliestMs, delivery.requestedUntilMs)
      else this.#holder.expired(delivery)
    }
    return earliestMs
  }
}
