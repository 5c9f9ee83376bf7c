/**
 * The base class of both kinds of subscriptions (handler-subscription.ts, iterable-subscription.ts). It connects the
 * consumer setup (the resources in the cluster) with the consumer (the open deliveries), and closes both. The
 * dispatcher decides which messages a subscription gets.
 */

import { MeshError } from '../../wire/errors.ts'
import { onAbort } from '../base/abort.ts'
import { ClosedPromise } from '../base/closed-promise.ts'
import { closedFor, Tasks } from '../base/handler-context.ts'
import { within } from '../base/timeouts.ts'
import { Consumer } from '../consume/consumer.ts'
import { type ConsumerContext, ConsumerSetup } from '../consume/consumer-setup.ts'
import type { Delivery } from '../message/delivery.ts'
import type { FlowMessage, JobMessage, Message } from '../message/message.ts'
import { requeued } from '../message/settlement.ts'
import type { Dispatcher } from './dispatcher.ts'
import type { Subscriber } from './pattern-buffers.ts'
import type { SubscribeSettings } from './subscribe-options.ts'

/**
 * Handles one message. Delivery is at-least-once, so a handler should be idempotent.
 *
 * - If it returns or resolves, the message is acknowledged. In a queue with `results`, the value is the job's result.
 * - If it throws or rejects, the message is redelivered after a backoff, and the attempt counts as a failure.
 * - After a `PermanentError` the message becomes a dead letter at once.
 * - After a `RetryAfterError` the message is redelivered later, and the attempt does not count as a failure.
 *
 * For `respond`, the return value is the reply.
 */
export type Handler<T = unknown, R = unknown> = (message: Message<T>) => R

/** A `Handler` for the messages of a queue, which may report their progress. */
export type JobHandler<T = unknown, R = unknown, P = unknown> = (message: JobMessage<T, P>) => R | PromiseLike<R>

/** A `JobHandler` that may also read the results of its job's children. */
export type FlowHandler<T = unknown, R = unknown, P = unknown> = (message: FlowMessage<T, P, R>) => R | PromiseLike<R>

/**
 * Handles a batch of messages. Those that it has not settled itself are acknowledged if it returns. They are retried
 * if it throws, or returns an array with an error or a rejection. To give a message its own outcome, call its `ack`,
 * `nack` or `reject`.
 */
export type BatchHandler<T = unknown, R = unknown, P = unknown> = (messages: FlowMessage<T, P, R>[]) => unknown

/** Options of `subscription.close`. */
export interface CloseOptions {
  /** How long to wait for running handlers, in milliseconds. Default 30,000. */
  readonly timeoutMs?: number | undefined
}

/** A running subscription, queue consumer or responder. It survives reconnects and lost sessions. */
export interface Subscription extends AsyncDisposable {
  /** The subscription's topic pattern. It is `#` for `queue.consume`, which gets all messages of its queue. */
  readonly pattern: string
  /**
   * Resolves when the subscription is closed. Rejects if the cluster ended it, for example with `Cancelled` because its
   * queue was deleted.
   */
  readonly closed: Promise<void>
  /**
   * Stops accepting messages, waits up to `timeoutMs` for those that are being handled, and requeues the rest. Never
   * rejects.
   *
   * A handler, or the body of a loop, may call this too. The call then does not wait for the caller's own message,
   * which is settled as usual, and `closed` resolves when the subscription has ended. A browser detects such a call
   * only before the handler's first `await`. After an `await`, call `close` there without awaiting it.
   */
  close(options?: CloseOptions): Promise<void>
}

/**
 * A subscription for a `for await` loop. The loop must settle each message with `ack`, `nack` or `reject`. Leaving the
 * loop closes the subscription and requeues the unsettled messages.
 */
export interface MessageIterator<T = unknown> extends Subscription, AsyncIterableIterator<Message<T>> {
  /**
   * Resolves when the queue is bound, and rejects if the cluster rejects the subscription. Messages that this client
   * publishes after `subscribe` arrive in any case. Await `ready` before other clients publish.
   */
  readonly ready: Promise<void>
}

export interface SubscriptionContext extends ConsumerContext {
  readonly subscriptions: Set<BaseSubscription>
  /** Returns the dispatcher of a queue. Without a name it returns a new one, for a private queue. */
  dispatcherOf(name: string | undefined): Dispatcher
}

const CLOSE_TIMEOUT_MS = 30_000
/** How long a closing subscription waits for the cluster to requeue its messages, milliseconds. */
const CANCEL_TIMEOUT_MS = 2_000

export abstract class BaseSubscription implements Subscription, Subscriber {
  readonly pattern: string
  readonly outcome = new ClosedPromise()
  /** The messages that application code is handling. */
  readonly tasks: Tasks
  protected readonly settings: SubscribeSettings
  protected readonly context: SubscriptionContext
  protected readonly setup: ConsumerSetup
  protected readonly queue: Dispatcher
  /** The number of dispatched messages that are neither settled nor lost. */
  protected inFlight = 0
  /** The number of dispatched messages whose asynchronous schema validation is still running. */
  protected validating = 0
  /** The dispatched messages whose leases have expired, oldest first. */
  protected readonly timedOut = new Set<Delivery>()
  readonly #consumer: Consumer
  #closing: Promise<number> | undefined
  #stopWaiting = () => {}

  constructor(settings: SubscribeSettings, context: SubscriptionContext) {
    this.pattern = settings.pattern
    this.settings = settings
    this.context = context
    this.tasks = new Tasks(context.client)
    this.queue = context.dispatcherOf(this.settings.queue)
    this.#consumer = new Consumer(this.settings, context.settles, context.clock, {
      buffer: (delivery) => this.queue.buffer(delivery),
      ready: () => this.dispatch(),
      suspended: () => this.#suspended(),
      lost: (delivery) => context.feed.leaseLost(delivery),
      cancelled: (error) => this.cancelled(error),
    })
    this.setup = new ConsumerSetup(this.settings, this.#consumer, context, (error) => this.fail(error))
  }

  get closed(): Promise<void> {
    return this.outcome.observe()
  }

  /** Whether the application is waiting on this subscription, as through `closed`, and so would notice its end. */
  protected get isAwaited(): boolean {
    return this.outcome.isObserved
  }

  get lease(): SubscribeSettings {
    return this.settings
  }

  /** Names the subscription in logs and errors. */
  get title(): string {
    const { queue, binds } = this.settings
    const title = binds ? `the subscription to '${this.pattern}'` : 'the consumer'
    return queue === undefined ? title : `${title} on the queue '${queue}'`
  }

  /** The subscription's own limits apply. It must not use the prefetch of other subscriptions. */
  protected get isFull(): boolean {
    return this.inFlight >= Math.min(this.settings.concurrency, this.settings.prefetch)
  }

  abstract readonly hasCapacity: boolean

  get isOverdue(): boolean {
    return this.timedOut.size > 0 || this.#consumer.isSuspended
  }

  take(delivery: Delivery): void {
    this.inFlight++
    const { schema } = this.settings
    if (schema === undefined) return this.deliver(delivery)
    const validating = delivery.validate(schema)
    if (validating === undefined) return this.#validated(delivery)
    this.validating++
    const start = (): void => {
      const asking = delivery.holder.untilHeld(delivery, this.context.clock.now())
      if (asking !== undefined) return void asking.then(start)
      this.validating--
      this.#validated(delivery)
      this.dispatch()
    }
    void validating.then(start)
  }

  expired(delivery: Delivery): void {
    this.timedOut.add(delivery)
    this.dispatch()
  }

  release(delivery: Delivery): void {
    this.inFlight--
    if (delivery.isExpired) this.timedOut.delete(delivery)
    // This subscription has room again, so resume its consumer. That must be done here, because the released message
    // may have come from the consumer of another subscription.
    if (this.#consumer.isSuspended && this.hasCapacity) this.#consumer.resume()
  }

  /**
   * Dispatches buffered messages. A consumer that was suspended as too slow is then resumed, provided that the
   * subscription has capacity. Without capacity, the consumer's buffered messages are requeued.
   */
  protected dispatch(): void {
    this.queue.dispatch()
    if (!this.#consumer.isSuspended) return
    if (this.hasCapacity) this.#consumer.resume()
    else this.#consumer.returnBuffered()
  }

  #suspended(): void {
    this.dispatch()
    if (!this.#consumer.isSuspended || this.#closing !== undefined) return
    const { pattern, queue } = this.settings
    const problem = `${this.title} takes too long with its messages, and gets no more until it is ready for the next one`
    this.context.logger.warn(problem, { pattern, queue, open: this.inFlight })
  }

  protected abstract deliver(delivery: Delivery): void

  /** Called when no more messages will be dispatched. */
  protected abstract ended(error: MeshError | undefined): void

  protected begin(): Promise<void> {
    this.context.subscriptions.add(this)
    this.queue.register(this, this.#consumer)
    const { signal } = this.settings
    if (signal !== undefined) {
      const close = () => void this.finish(CLOSE_TIMEOUT_MS)
      const unwatch = onAbort(signal, close)
      this.outcome.promise.then(unwatch, unwatch)
      if (signal.aborted) close()
    }
    return this.setup.create(signal)
  }

  sessionLost(error: MeshError): void {
    if (this.#closing === undefined) this.setup.sessionLost(error)
    else this.#abandonSetup(error)
  }

  loginRevoked(error: MeshError): void {
    if (!this.isAwaited || this.#closing !== undefined) return
    this.setup.abandon(error)
    this.fail(error)
  }

  stop(): void {
    this.queue.unregister(this)
  }

  cancelled(error: MeshError): void {
    if (this.#closing !== undefined) this.#abandonSetup(error)
    else if (this.setup.cancelled(error)) this.fail(error)
  }

  async close({ timeoutMs = CLOSE_TIMEOUT_MS }: CloseOptions = {}): Promise<void> {
    await closedFor(this.finish(timeoutMs), [this.tasks], 0)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /**
   * Closes the subscription, for callers outside its handlers. Resolves with the number of messages that were not
   * finished in time.
   */
  finish(timeoutMs: number): Promise<number> {
    this.#closing ??= this.#finish(timeoutMs)
    return this.#closing
  }

  /** Ends the subscription locally, because the client is closed and can send nothing more. */
  abandon(error: MeshError): void {
    this.setup.abandon(error)
    this.#unregister()
    this.ended(undefined)
    this.outcome.settle(undefined)
  }

  /** Makes a running `close` stop waiting for the messages that are being handled. */
  protected stopWaiting(): void {
    this.#stopWaiting()
  }

  #validated(delivery: Delivery): void {
    if (!delivery.isOpen) return
    const { problem } = delivery
    if (problem !== undefined) this.queue.requeueInvalid(delivery, problem)
    else if (this.#closing === undefined) this.deliver(delivery)
    else delivery.holder.settleQuietly(delivery, requeued)
  }

  async #finish(timeoutMs: number): Promise<number> {
    this.queue.unregister(this)
    this.ended(undefined)
    const { clock, settles } = this.context
    const stopped = new Promise<void>((resolve) => {
      this.#stopWaiting = resolve
    })
    await within(clock, timeoutMs, Promise.race([this.tasks.done(), stopped]))
    const unfinished = this.tasks.open
    await within(clock, CANCEL_TIMEOUT_MS, settles.barrier())
    const error = new MeshError('Closed', 'the subscription is closed')
    await this.queue.close(this, this.#consumer, async () => {
      // Other subscriptions may have settled messages that came through this consumer. Wait for those settlements
      // before the consumer is cancelled, which would requeue the messages.
      await within(clock, CANCEL_TIMEOUT_MS, settles.barrier())
      await this.setup.drop(error, CANCEL_TIMEOUT_MS)
      this.#unregister()
    })
    this.outcome.settle(undefined)
    return unfinished
  }

  protected fail(error: MeshError): void {
    this.#unregister()
    const { pattern } = this
    const { queue } = this.settings
    try {
      this.context.logger.error(`${this.title} has ended, and gets no more messages: ${error.message}`, {
        pattern,
        queue,
        error,
      })
    } finally {
      // The subscription is ended in `finally`, because the application's logger may throw.
      this.context.feed.emit({ type: 'subscriptionEnded', pattern, error })
      this.ended(error)
      this.outcome.settle(error)
    }
  }

  /** Ends the consumer locally. The cluster has already requeued its messages, so `close` has nothing left to send. */
  #abandonSetup(error: MeshError): void {
    this.setup.abandon(error)
    this.queue.dispatch()
  }

  #unregister(): void {
    this.queue.unregister(this)
    this.queue.forget(this.#consumer)
    this.context.subscriptions.delete(this)
  }
}
