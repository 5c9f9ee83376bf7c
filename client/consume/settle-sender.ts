/**
 * Sends the settles of deliveries to the cluster. Settles are batched into ranges and frames, kept until the cluster
 * has confirmed them, and resent on each new attachment. A settle is idempotent, since it names the consumer's
 * incarnation and the delivery. If the delivery is no longer open, the settle fails with LeaseLost and the outcome
 * `unknown`, because an earlier copy of the same settle may have been applied (TRAPS.md, no. 40).
 */

import { MeshError } from '../../wire/errors.ts'
import { errorBytesMax } from '../../wire/frames/error-table.ts'
import { type JobReport, reportBytes } from '../../wire/frames/job-reports.ts'
import type { SettledNotice } from '../../wire/frames/session.ts'
import { encodeSettleFrame, type SettleItem, SettleOutcome, staysOpen } from '../../wire/frames/settle.ts'
import { splitIntoFrames } from '../../wire/frames/split.ts'
import { limits } from '../../wire/limits.ts'
import { featureVersions } from '../../wire/machine-version.ts'
import { Deadlines } from '../base/deadlines.ts'
import type { Logger } from '../base/logger.ts'
import type { Silence } from '../connection/heartbeat.ts'
import { GROUP } from '../connection/session-identity.ts'
import type { SendQuery } from '../message/flow-reads.ts'
import type { Message } from '../message/message.ts'
import type { Settlement } from '../message/settlement.ts'
import type { SessionContext } from '../publish/session-context.ts'

/** The settlement or lease extension of one delivery. */
export interface Settle extends Settlement {
  readonly consumer: number
  readonly delivery: number
  readonly report?: JobReport | undefined
}

export interface SettleCallbacks {
  /** Called for a range of deliveries that were no longer in flight when their settles reached the cluster. */
  stale(consumer: number, first: number, count: number): void
  /**
   * Returns the sequence number up to which the client knows the outcomes of its publishes and commands. Each settle
   * frame carries it, so that the cluster can forget those outcomes.
   */
  seen(): number
  /** Sends a query on behalf of a handler, for `message.childResults()`. */
  readonly query: SendQuery
}

/** The size of one item (a range of settles) in a settle frame, without the text of its error and its job report. */
const ITEM_BYTES = 34

/** How long an acknowledgement may wait for later ones. A private queue counts as stalled only after five seconds. */
export const ACK_WAIT_MS = 1_000

interface Waiter {
  readonly settle: Settle
  readonly deadlineMs: number
  readonly resolve: () => void
  readonly reject: (error: MeshError) => void
  isOver: boolean
}

/** The settlements (acks, nacks and so on) that are sent in one flush. They usually fit into one frame. */
class Batch {
  readonly waiters: Waiter[] = []
  readonly stale: SettledNotice['stale'][number][] = []
  /** The callbacks to run when the cluster has confirmed all settles of this batch. */
  readonly onAnswer: (() => void)[] = []
  framesOpen = 0
}

interface SentFrame {
  readonly tag: number
  readonly sentMs: number
  readonly batch: Batch
  readonly items: readonly SettleItem[]
}

export class SettleSender {
  readonly #context: SessionContext
  readonly #callbacks: SettleCallbacks
  readonly #deadlines: Deadlines
  /** The settles that were not sent yet. One item covers consecutive deliveries with the same outcome. */
  #items: Mutable<SettleItem>[] = []
  #nextBatch = new Batch()
  readonly #frames = new Map<number, SentFrame>()
  readonly #inFlight = new Set<Batch>()
  #lastTag = 0
  #resend = false
  /** Whether a flush is scheduled for the unsent settles. */
  #isDue = false
  #cancelWait: (() => void) | undefined

  constructor(context: SessionContext, callbacks: SettleCallbacks) {
    this.#callbacks = callbacks
    this.#context = context
    this.#deadlines = new Deadlines(context.clock, (nowMs) => this.#expire(nowMs))
  }

  get query(): SendQuery {
    return this.#callbacks.query
  }

  get idPrefix(): string {
    return this.#context.identity.idPrefix
  }

  get logger(): Logger {
    return this.#context.logger
  }

  get silence(): Silence {
    return this.#context.silence
  }

  trace(message: Message, outcome: SettleOutcome, settled: Promise<void> | undefined): void {
    const { telemetry } = this.#context
    if (telemetry === undefined) return
    const operation =
      outcome === SettleOutcome.accepted ? 'ack' : outcome === SettleOutcome.rejected ? 'reject' : 'nack'
    telemetry.settle(operation, message, settled)
  }

  /** Adds a settle whose confirmation no caller awaits. With `mayWait`, it need not be sent in this turn. */
  add(settle: Settle, mayWait = false): void {
    if (!mayWait || !this.#context.machineVersion.isInForce(featureVersions.waitingAcks)) this.sendSoon()
    else this.#cancelWait ??= this.#context.clock.setTimer(ACK_WAIT_MS, () => this.sendSoon())
    if (settle.report !== undefined || settle.error !== undefined) return this.#addAlone(settle)
    const { consumer, delivery, outcome, ms, error } = settle
    const last = this.#items[this.#items.length - 1]
    // Deliveries are mostly settled in order, so a settle can usually extend the previous item.
    if (
      last !== undefined &&
      last.consumer === consumer &&
      last.firstDelivery + last.count === delivery &&
      last.outcome === outcome &&
      last.ms === ms &&
      last.error === undefined &&
      last.report === undefined
    ) {
      last.count++
      return
    }
    this.#items.push({ consumer, firstDelivery: delivery, count: 1, outcome, ms, error })
  }

  /** The settle gets an item of its own. The flush merges adjacent items with the same error. */
  #addAlone({ consumer, delivery, outcome, ms, error, errorName, errorStack, report }: Settle): void {
    this.#items.push({ consumer, firstDelivery: delivery, count: 1, outcome, ms, error, errorName, errorStack, report })
  }

  /** Asks the cluster to deliver to a suspended consumer again. The request is an item in the next settle frame. */
  resume(consumer: number): void {
    this.sendSoon()
    this.#items.push({ consumer, firstDelivery: 1, count: 0, outcome: SettleOutcome.resumed, ms: 0 })
  }

  /** Flushes the pending settles at the end of the event-loop turn. */
  sendSoon(): void {
    if (!this.#isDue) this.#context.scheduleFlush()
    this.#isDue = true
  }

  #endWait(): void {
    this.#isDue = false
    this.#cancelWait?.()
    this.#cancelWait = undefined
  }

  /** Flushes the pending settles immediately, and not at the end of the event-loop turn. */
  sendNow(): void {
    this.#context.sendNow()
  }

  /** Resolves when the cluster has applied the settle. Rejects with LeaseLost or SessionLost, or at the deadline. */
  settle(settle: Settle): Promise<void> {
    const deadlineMs = this.#context.scheduleFlush() + this.#context.commandTimeoutMs
    this.add(settle)
    this.#deadlines.add(deadlineMs)
    return new Promise((resolve, reject) => {
      this.#nextBatch.waiters.push({ settle, deadlineMs, resolve, reject, isOver: false })
    })
  }

  mayFloat<T>(what: string, promise: Promise<T>): Promise<T> {
    return this.#context.allowUnawaited(what, promise)
  }

  /** Only allowed while attached. */
  flush(send: (frame: Uint8Array) => void): void {
    if (this.#resend) {
      this.#resend = false
      for (const { tag, items } of this.#frames.values()) send(this.#encode(tag, items))
    }
    this.#endWait()
    if (this.#items.length === 0) return
    const items = this.#items.length === 1 ? this.#items : merge(this.#items)
    const batch = this.#nextBatch
    this.#inFlight.add(batch)
    this.#items = []
    this.#nextBatch = new Batch()
    const sentMs = this.#context.clock.now()
    for (let i = 0; i < items.length; i += limits.frameSettlesMax) {
      for (const part of splitIntoFrames(items.slice(i, i + limits.frameSettlesMax), itemBytes)) {
        const frame = { tag: ++this.#lastTag, sentMs, batch, items: part }
        batch.framesOpen++
        this.#frames.set(frame.tag, frame)
        send(this.#encode(frame.tag, frame.items))
      }
    }
  }

  /**
   * Sends a settle frame without settles, only to tell the cluster which outcomes of publishes the client has seen, so
   * that the cluster can forget them. The response is ignored.
   */
  sendSeen(send: (frame: Uint8Array) => void): void {
    send(this.#encode(++this.#lastTag, []))
  }

  /**
   * Handles the cluster's confirmation of a settle frame. Once all frames of its flush are confirmed, the callers are
   * resolved, or rejected with LeaseLost if their deliveries were no longer open. A duplicate confirmation is ignored.
   */
  settled({ tag, stale }: SettledNotice): void {
    const frame = this.#frames.get(tag)
    if (frame === undefined) return
    this.#frames.delete(tag)
    this.silence.answered(frame.sentMs)
    const { batch } = frame
    batch.stale.push(...stale)
    if (--batch.framesOpen > 0) return
    this.#inFlight.delete(batch)
    for (const [consumer, first, count] of batch.stale) this.#callbacks.stale(consumer, first, count)
    if (batch.stale.length > 0) {
      const count = batch.stale.reduce((sum, [, , each]) => sum + each, 0)
      this.#context.logger.debug('deliveries went back before they were settled', { count })
    }
    for (const waiter of batch.waiters) finish(waiter, batch.stale)
    for (const notify of batch.onAnswer) notify()
  }

  attached(): void {
    this.#resend = true
  }

  /** Drops the pending settles of a consumer that no longer exists, and fails their callers. */
  forget(consumer: number, error: MeshError): void {
    this.#items = this.#items.filter((item) => item.consumer !== consumer)
    if (this.#items.length === 0) for (const notify of this.#nextBatch.onAnswer.splice(0)) notify()
    for (const waiter of this.#allWaiters()) if (waiter.settle.consumer === consumer) fail(waiter, error)
  }

  sessionLost(error: MeshError): void {
    const batches = [...this.#inFlight, this.#nextBatch]
    this.#endWait()
    this.#items = []
    this.#nextBatch = new Batch()
    this.#frames.clear()
    this.#inFlight.clear()
    for (const { waiters, onAnswer } of batches) {
      for (const waiter of waiters) fail(waiter, error)
      for (const notify of onAnswer) notify()
    }
  }

  close(error: MeshError): void {
    this.#deadlines.stop()
    this.sessionLost(error)
  }

  /**
   * Returns the ranges of a consumer's deliveries whose settles the cluster has not confirmed yet. On a reconnect, the
   * client must report that it still holds these deliveries, or the cluster would requeue them.
   */
  unconfirmed(consumer: number): [first: number, count: number][] {
    const ranges: [number, number][] = []
    const collect = (items: readonly SettleItem[]) => {
      for (const item of items) {
        if (item.consumer !== consumer || item.count === 0 || staysOpen(item.outcome)) continue
        ranges.push([item.firstDelivery, item.count])
      }
    }
    for (const { items } of this.#frames.values()) collect(items)
    collect(this.#items)
    return ranges
  }

  /** Resolves when the cluster has confirmed every settle so far, including unsent ones. */
  async barrier(): Promise<void> {
    if (this.#items.length > 0) this.sendSoon()
    const batches = this.#items.length === 0 ? [...this.#inFlight] : [...this.#inFlight, this.#nextBatch]
    await Promise.all(batches.map(({ onAnswer }) => new Promise<void>((resolve) => onAnswer.push(resolve))))
  }

  /** Whether the cluster has confirmed every settle so far. */
  get isIdle(): boolean {
    return this.#items.length === 0 && this.#inFlight.size === 0
  }

  /** Resolves when the cluster has confirmed every settle that was sent so far. */
  async answered(): Promise<void> {
    await Promise.all([...this.#inFlight].map(({ onAnswer }) => new Promise<void>((resolve) => onAnswer.push(resolve))))
  }

  #encode(tag: number, items: readonly SettleItem[]): Uint8Array {
    const { session, epoch } = this.#context.identity
    return encodeSettleFrame({ group: GROUP, session, epoch, tag, seen: this.#callbacks.seen() }, items)
  }

  *#allWaiters(): IterableIterator<Waiter> {
    for (const batch of this.#inFlight) yield* batch.waiters
    yield* this.#nextBatch.waiters
  }

  #expire(nowMs: number): number {
    let earliestMs = Number.POSITIVE_INFINITY
    const due: Waiter[] = []
    for (const waiter of this.#allWaiters()) {
      if (waiter.isOver) continue
      if (waiter.deadlineMs <= nowMs) due.push(waiter)
      else if (waiter.deadlineMs < earliestMs) earliestMs = waiter.deadlineMs
    }
    const { code, message } = this.#context.problem()
    // The deadline fails only the caller's promise. The settle itself is never withdrawn, and is still sent.
    const problem = `settle: no answer before the deadline; ${message}`
    for (const waiter of due) fail(waiter, new MeshError(code, problem, { outcome: 'unknown' }))
    return earliestMs
  }
}

type Mutable<T> = { -readonly [K in keyof T]: T[K] }

function finish(waiter: Waiter, stale: Batch['stale']): void {
  if (waiter.isOver) return
  const { consumer, delivery } = waiter.settle
  for (const [of, first, count] of stale) {
    if (of !== consumer || delivery < first || delivery >= first + count) continue
    return fail(
      waiter,
      new MeshError('LeaseLost', 'the message had gone back to its queue before the cluster got this call'),
    )
  }
  waiter.isOver = true
  waiter.resolve()
}

function fail(waiter: Waiter, error: MeshError): void {
  if (waiter.isOver) return
  waiter.isOver = true
  waiter.reject(error)
}

/**
 * Sorts the pending settles, and merges those of consecutive deliveries into ranges, since concurrent handlers finish
 * in any order. Lease extensions are sorted first, because they must be applied before a delivery is settled. Shorter
 * extensions precede longer ones, so that the longest takes effect.
 */
function merge(items: Mutable<SettleItem>[]): SettleItem[] {
  items.sort(
    (a, b) =>
      a.consumer - b.consumer ||
      sortKey(a.outcome) - sortKey(b.outcome) ||
      a.ms - b.ms ||
      a.firstDelivery - b.firstDelivery,
  )
  const merged: Mutable<SettleItem>[] = []
  for (const item of items) {
    const last = merged[merged.length - 1]
    if (
      last !== undefined &&
      last.consumer === item.consumer &&
      last.outcome === item.outcome &&
      last.ms === item.ms &&
      last.error === item.error &&
      last.report === undefined &&
      item.report === undefined &&
      (item.error === undefined || (last.errorName === item.errorName && last.errorStack === item.errorStack)) &&
      last.firstDelivery + last.count === item.firstDelivery
    ) {
      last.count += item.count
    } else merged.push(item)
  }
  return merged
}

function sortKey(outcome: SettleOutcome): number {
  return staysOpen(outcome) ? 0 : outcome
}

/** Returns an upper bound for the encoded size of one range of settles, in bytes. */
function itemBytes(item: SettleItem): number {
  const bytes = item.error === undefined ? ITEM_BYTES : ITEM_BYTES + errorBytesMax(item)
  return item.report === undefined ? bytes : bytes + reportBytes(item.report)
}
