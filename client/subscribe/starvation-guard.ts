/**
 * Keeps a stuck subscription from starving the others on the same queue. Messages that are buffered for it use up the
 * prefetch of all the client's consumers, so the other subscriptions get nothing. The guard detects this and requeues
 * those messages. As long as every subscription makes progress, messages keep the order of the queue.
 */

import type { ConsumerContext } from '../consume/consumer-setup.ts'
import type { PatternBuffer, PatternBuffers, Subscriber } from './pattern-buffers.ts'
import type { Undeliverable } from './undeliverable.ts'

/**
 * Time between two checks for stuck subscriptions, milliseconds. A buffer that dispatches nothing in that time counts
 * as stuck.
 */
const CHECK_MS = 3_000

export class StarvationGuard {
  readonly #queue: string
  readonly #context: ConsumerContext
  readonly #buffers: PatternBuffers
  readonly #undeliverable: Undeliverable
  #subscribers: readonly Subscriber[] = []
  #cancelTimer: (() => void) | undefined

  constructor(queue: string, context: ConsumerContext, buffers: PatternBuffers, undeliverable: Undeliverable) {
    this.#queue = queue
    this.#context = context
    this.#buffers = buffers
    this.#undeliverable = undeliverable
  }

  /**
   * Starts the periodic checks for stuck subscriptions, if the queue has several subscriptions. The checks continue
   * while messages are buffered or being requeued.
   */
  watch(subscribers: readonly Subscriber[]): void {
    this.#subscribers = subscribers
    if (subscribers.length < 2 || this.#cancelTimer !== undefined || !this.#isWaiting()) return
    for (const buffer of this.#buffers) buffer.dispatchedBefore = buffer.dispatched
    this.#cancelTimer = this.#context.clock.setTimer(CHECK_MS, () => this.#check())
  }

  stop(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
  }

  #isWaiting(): boolean {
    for (const buffer of this.#buffers) if (buffer.isBypassed || buffer.first !== undefined) return true
    return false
  }

  #check(): void {
    this.#cancelTimer = undefined
    const isAnyIdle = this.#subscribers.some(({ hasCapacity }) => hasCapacity)
    const stuck: PatternBuffer[] = []
    for (const buffer of this.#buffers) {
      const hasRecovered = buffer.first === undefined && buffer.subscribers.some(({ hasCapacity }) => hasCapacity)
      if (hasRecovered || (!isAnyIdle && !isHung(buffer))) buffer.isBypassed = false
      else if (buffer.isBypassed || (buffer.first !== undefined && buffer.dispatched === buffer.dispatchedBefore))
        stuck.push(buffer)
    }
    if (stuck.length > 0) void this.#requeueStuck(stuck)
    this.watch(this.#subscribers)
  }

  /**
   * Requeues the messages of the stuck buffers, but only in the two cases where that helps. Either the queue has ready
   * messages that idle subscriptions could get instead, or the handlers hang and another client consumes the queue.
   */
  async #requeueStuck(stuck: readonly PatternBuffer[]): Promise<void> {
    const info = await this.#context.queueInfo(this.#queue).catch(() => undefined)
    if (info === undefined) return
    const hasOthers = this.#undeliverable.noteConsumers(info.consumers)
    for (const buffer of stuck) {
      if (info.ready === 0 && !(hasOthers && isHung(buffer))) continue
      if (buffer.dispatched !== buffer.dispatchedBefore || buffer.nextSubscriber() !== undefined) continue
      buffer.isBypassed = true
      this.#undeliverable.requeueStuck(buffer)
    }
  }
}

function isHung({ subscribers }: PatternBuffer): boolean {
  return subscribers.length > 0 && subscribers.every(({ isOverdue }) => isOverdue)
}
