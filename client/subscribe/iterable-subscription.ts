/** A subscription that is read as an async iterator, usually by a `for await` loop. */
import { MeshError } from '../../wire/errors.ts'
import { Loop, type Task } from '../base/handler-context.ts'
import type { Delivery } from '../message/delivery.ts'
import type { Message } from '../message/message.ts'
import { traceOf } from '../tracing/trace-context.ts'
import type { SubscribeSettings } from './subscribe-options.ts'
import { BaseSubscription, type MessageIterator, type SubscriptionContext } from './subscription.ts'

interface Waiting {
  readonly resolve: (result: IteratorResult<Message>) => void
  readonly reject: (error: MeshError) => void
}

/** A warning is logged when a loop has been blocked by its unsettled messages for this long, milliseconds. */
const WARN_AFTER_MS = 5_000

/**
 * The consumer is set up at once, so the loop also gets the messages published between `subscribe` and its start. If
 * the setup fails, the loop throws that error. A message stays buffered until `next` is called.
 */
export class IterableSubscription extends BaseSubscription implements MessageIterator {
  readonly ready: Promise<void>
  readonly #tasks = new Map<Delivery, Task>()
  /**
   * Set if a `for await` loop reads the messages. A call of `next` then means that the previous message is finished.
   */
  #loop: Loop | undefined
  #waiting: Waiting[] = []
  /** How the subscription has ended. Undefined while it is open. */
  #result: { error: MeshError | undefined } | undefined
  #cancelWarning: (() => void) | undefined

  constructor(settings: SubscribeSettings, context: SubscriptionContext) {
    if (settings.timeoutMs > 0) {
      throw new MeshError('Validation', 'timeoutMs limits a handler, and a loop has none: use autoExtend.maxMs there')
    }
    super(settings, context)
    this.ready = this.begin()
    this.ready.catch((error: unknown) => {
      if (this.#result === undefined) this.fail(error as MeshError)
    })
  }

  next(): Promise<IteratorResult<Message>> {
    this.#loop?.onNext()
    if (this.#result !== undefined) return this.#afterEnd(this.#result)
    return new Promise((resolve, reject) => {
      this.#waiting.push({ resolve, reject })
      this.dispatch()
      this.#watchAcks()
    })
  }

  /** Called when the loop exits. Its unsettled messages are requeued. */
  async return(): Promise<IteratorResult<Message>> {
    const finished = this.finish(0)
    // An earlier `close` may be waiting for the loop's unsettled messages, which the exited loop will never settle.
    this.stopWaiting()
    await finished
    return { done: true, value: undefined }
  }

  [Symbol.asyncIterator](): this {
    this.#loop ??= new Loop()
    return this
  }

  get isLooped(): boolean {
    return this.#loop !== undefined
  }

  protected override get isAwaited(): boolean {
    return true
  }

  get hasCapacity(): boolean {
    return this.#waiting.length > this.validating && !this.isFull
  }

  /**
   * A loop may deliberately leave a message unsettled, so that it is redelivered after the visibility timeout. Such a
   * message must not hold its prefetch slot forever. Once its lease has expired, the slot is freed when the loop needs
   * it. Until then, a late ack is still sent.
   */
  protected override dispatch(): void {
    for (const delivery of this.timedOut) {
      if (this.#waiting.length <= this.validating || !this.isFull) break
      delivery.holder.discard(delivery)
    }
    super.dispatch()
  }

  protected deliver(delivery: Delivery): void {
    const task = this.tasks.begin(this.context.telemetry?.traceOf?.(delivery) ?? traceOf(delivery))
    this.#tasks.set(delivery, task)
    this.#loop?.onMessage(task)
    this.#waiting.shift()!.resolve({ done: false, value: delivery })
  }

  override release(delivery: Delivery): void {
    super.release(delivery)
    const task = this.#tasks.get(delivery)
    // A message that did not match its schema never reached the loop, and has no task.
    if (task !== undefined) this.tasks.end(task)
    this.#tasks.delete(delivery)
    this.#cancelWarning?.()
    this.#cancelWarning = undefined
    this.#watchAcks()
  }

  protected ended(error: MeshError | undefined): void {
    this.#cancelWarning?.()
    this.#cancelWarning = undefined
    if (this.#result !== undefined) return
    this.#result = { error }
    const waiting = this.#waiting
    this.#waiting = []
    for (const { resolve, reject } of waiting) this.#afterEnd(this.#result).then(resolve, reject)
  }

  /**
   * The result of `next` after the subscription has ended. If an error ended it, the first call rejects with that
   * error. Other calls report the end of the iteration.
   */
  #afterEnd(result: { error: MeshError | undefined }): Promise<IteratorResult<Message>> {
    this.#loop?.end()
    const { error } = result
    result.error = undefined
    return error === undefined ? Promise.resolve({ done: true, value: undefined }) : Promise.reject(error)
  }

  /** Warns about a loop that does not settle its messages. It would otherwise stall without any sign of the cause. */
  #watchAcks(): void {
    if (this.#waiting.length === 0 || !this.isFull || this.#result !== undefined) return
    this.#cancelWarning ??= this.context.clock.setTimer(WARN_AFTER_MS, () => this.#warn())
  }

  #warn(): void {
    const { pattern, inFlight } = this
    const { queue } = this.settings
    const problem = `${inFlight} messages of the subscription to '${pattern}' are open, and none was settled for ${WARN_AFTER_MS / 1_000} s`
    const advice = 'the loop gets no more messages until it calls ack(), nack() or reject() on these'
    this.context.logger.warn(`${problem}: ${advice}`, { pattern, queue, open: inFlight })
  }
}
