/** A subscription that is read as an async iterator, usually by a `for await` loop. */
import type { MeshError } from '../../wire/errors.ts'
import { Loop, type Task } from '../base/handler-context.ts'
import type { Delivery, Message } from '../message/message.ts'
import { traceOf } from '../tracing/trace-context.ts'
import type { SubscribeSettings } from './subscribe-options.ts'
import { BaseSubscription, type MessageIterator, type SubscriptionHost } from './subscription.ts'

interface Waiting {
  readonly resolve: (result: IteratorResult<Message>) => void
  readonly reject: (error: MeshError) => void
}

/** A warning is logged when a loop has been blocked by its unsettled messages for this long, milliseconds. */
const PATIENCE_MS = 5_000

/**
 * The consumer is set up at once, so that no message between `subscribe` and the start of the loop is missed. If the
 * setup fails, the loop throws that error. A message leaves the buffer only when `next` is called.
 */
export class IterableSubscription extends BaseSubscription implements MessageIterator {
  readonly ready: Promise<void>
  readonly #tasks = new Map<Delivery, Task>()
  /** Set for a `for await` loop, which calls `next` when it has finished the previous message. */
  #loop: Loop | undefined
  #waiting: Waiting[] = []
  /** Undefined while the subscription is open. */
  #ending: { error: MeshError | undefined } | undefined
  #cancelPatience: (() => void) | undefined

  constructor(settings: SubscribeSettings, host: SubscriptionHost) {
    super(settings, host)
    this.ready = this.begin()
    this.ready.catch((error: unknown) => {
      if (this.#ending === undefined) this.fail(error as MeshError)
    })
  }

  next(): Promise<IteratorResult<Message>> {
    this.#loop?.asks()
    if (this.#ending !== undefined) return this.#afterEnd(this.#ending)
    return new Promise((resolve, reject) => {
      this.#waiting.push({ resolve, reject })
      this.dispatch()
      this.#watchAcks()
    })
  }

  /** Called when the loop exits. Its unsettled messages are requeued. */
  async return(): Promise<IteratorResult<Message>> {
    const finished = this.finish(0)
    // A call of `close` may be waiting for the loop's unsettled messages.
    this.giveUp()
    await finished
    return { done: true, value: undefined }
  }

  [Symbol.asyncIterator](): this {
    this.#loop ??= new Loop()
    return this
  }

  /** True if a `for await` loop takes the messages. */
  get isLooped(): boolean {
    return this.#loop !== undefined
  }

  get hasRoom(): boolean {
    return this.#waiting.length > this.checking && !this.isFull
  }

  /**
   * A loop may never settle a message, to have it redelivered after the visibility timeout. So a message with an expired
   * lease gives up its prefetch slot when the loop needs one. Until then a late ack is still sent.
   */
  protected override dispatch(): void {
    for (const delivery of this.timedOut) {
      if (this.#waiting.length <= this.checking || !this.isFull) break
      delivery.holder.discard(delivery)
    }
    super.dispatch()
  }

  protected give(delivery: Delivery): void {
    const task = this.tasks.begin(this.host.telemetry?.traceOf?.(delivery) ?? traceOf(delivery))
    this.#tasks.set(delivery, task)
    this.#loop?.gets(task)
    this.#waiting.shift()!.resolve({ done: false, value: delivery })
  }

  override letGo(delivery: Delivery): void {
    super.letGo(delivery)
    const task = this.#tasks.get(delivery)
    // A message that did not match its schema never reached the loop, and has no task.
    if (task !== undefined) this.tasks.end(task)
    this.#tasks.delete(delivery)
    this.#cancelPatience?.()
    this.#cancelPatience = undefined
    this.#watchAcks()
  }

  protected ended(error: MeshError | undefined): void {
    this.#cancelPatience?.()
    this.#cancelPatience = undefined
    if (this.#ending !== undefined) return
    this.#ending = { error }
    const waiting = this.#waiting
    this.#waiting = []
    for (const { resolve, reject } of waiting) this.#afterEnd(this.#ending).then(resolve, reject)
  }

  /** Rejects with the error once. Later calls report the end of the iteration. */
  #afterEnd(ending: { error: MeshError | undefined }): Promise<IteratorResult<Message>> {
    this.#loop?.end()
    const { error } = ending
    ending.error = undefined
    return error === undefined ? Promise.resolve({ done: true, value: undefined }) : Promise.reject(error)
  }

  /** Warns about a loop that does not settle its messages. It would otherwise stall without any sign of the cause. */
  #watchAcks(): void {
    if (this.#waiting.length === 0 || !this.isFull || this.#ending !== undefined) return
    this.#cancelPatience ??= this.host.clock.setTimer(PATIENCE_MS, () => this.#warn())
  }

  #warn(): void {
    const { pattern, handed } = this
    const { queue } = this.settings
    const problem = `${handed} messages of the subscription to '${pattern}' are open, and none was settled for ${PATIENCE_MS / 1_000} s`
    const advice = 'the loop gets no more messages until it calls ack(), nack() or reject() on these'
    this.host.logger.warn(`${problem}: ${advice}`, { pattern, queue, open: handed })
  }
}
