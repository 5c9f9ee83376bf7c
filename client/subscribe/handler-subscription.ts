/** A subscription that calls a handler for each message, up to `concurrency` at a time. */
import type { MeshError } from '../../wire/errors.ts'
import { runFor, type Task } from '../base/handler-context.ts'
import { callerGoneOn, isThenable } from '../base/timeouts.ts'
import type { Delivery } from '../message/message.ts'
import { accepted, type Ending, RetryAfterError, thrownEnding } from '../message/settlement.ts'
import { traceOf } from '../tracing/trace-context.ts'
import type { SubscribeSettings } from './subscribe-options.ts'
import { BaseSubscription, type Handler, type SubscriptionHost } from './subscription.ts'

export class HandlerSubscription extends BaseSubscription {
  readonly #handler: Handler
  /** True once `subscribe` has returned the subscription to its caller, so that a handler can refer to it. */
  #isStarted = false

  private constructor(settings: SubscribeSettings, handler: Handler, host: SubscriptionHost) {
    super(settings, host)
    this.#handler = handler
  }

  /** Resolves when the consumer is set up. Rejects if the cluster rejects the subscription. */
  static async start(
    settings: SubscribeSettings,
    handler: Handler,
    host: SubscriptionHost,
  ): Promise<HandlerSubscription> {
    const subscription = new HandlerSubscription(settings, handler, host)
    try {
      await subscription.begin()
    } catch (error) {
      subscription.abandon(error as MeshError)
      throw error
    }
    void callerGoneOn(host.clock).then(() => {
      subscription.#isStarted = true
      subscription.dispatch()
    })
    return subscription
  }

  get hasRoom(): boolean {
    return this.#isStarted && !this.isFull
  }

  protected give(delivery: Delivery): void {
    const processing = this.host.telemetry?.process(delivery, this.settings.queue)
    const task = this.tasks.begin(processing === undefined ? traceOf(delivery) : processing.trace)
    try {
      const run = () => runFor(task, this.#handler, delivery)
      const returned = processing === undefined ? run() : processing.run(run)
      if (!isThenable(returned)) return this.#handled(delivery, task)
      returned.then(
        () => this.#handled(delivery, task),
        (error: unknown) => this.#failed(delivery, task, error),
      )
    } catch (error) {
      this.#failed(delivery, task, error)
    }
  }

  protected ended(): void {}

  #handled(delivery: Delivery, task: Task): void {
    // The handler may not have awaited its transaction.
    this.#finish(delivery, task, (refusal) => (refusal === undefined ? accepted : this.#endingOf(delivery, refusal)))
  }

  #failed(delivery: Delivery, task: Task, error: unknown): void {
    const { pattern } = this
    const { queue } = this.settings
    const fields = { error, pattern, queue, id: delivery.id }
    try {
      if (error instanceof RetryAfterError) this.host.logger.debug('a handler postponed a message', fields)
      else this.host.logger.error('a handler failed', fields)
    } finally {
      this.#finish(delivery, task, () => this.#endingOf(delivery, error))
    }
  }

  #endingOf({ attempt }: Delivery, thrown: unknown): Ending {
    return thrownEnding(thrown, attempt, this.settings)
  }

  /**
   * Settles the message unless the handler has settled it. If it is part of a transaction, waits for that outcome
   * first.
   */
  #finish(delivery: Delivery, task: Task, endingOf: (refusal: MeshError | undefined) => Ending): void {
    const finish = (refusal: MeshError | undefined) => {
      if (delivery.isOpen) delivery.holder.settleQuietly(delivery, endingOf(refusal))
      this.tasks.end(task)
    }
    if (!delivery.afterTransaction(finish)) finish(undefined)
  }
}
