/** A subscription that calls a handler for each message or batch, up to `concurrency` at a time. */
import type { MeshError } from '../../wire/errors.ts'
import { runFor, runForAll, type Task } from '../base/handler-context.ts'
import { afterCallerResumes, isThenable } from '../base/timeouts.ts'
import type { Delivery } from '../message/delivery.ts'
import { acceptedWith, RetryAfterError, requeued, type Settlement, thrownSettlement } from '../message/settlement.ts'
import { traceOf } from '../tracing/trace-context.ts'
import { Batcher, callForBatch } from './batcher.ts'
import { type AnyHandler, withTimeout } from './handler-timeout.ts'
import type { SubscribeSettings } from './subscribe-options.ts'
import { BaseSubscription, type Handler, type SubscriptionContext } from './subscription.ts'

export class HandlerSubscription extends BaseSubscription {
  readonly #handler: AnyHandler
  readonly #batcher: Batcher | undefined
  /** True once `subscribe` has returned. Handlers run only after that, so they can refer to the subscription object. */
  #isStarted = false
  #hasWarnedOfResult = false

  private constructor(settings: SubscribeSettings, handler: Handler, context: SubscriptionContext) {
    super(settings, context)
    const { batch, timeoutMs } = settings
    const given = handler as AnyHandler
    this.#handler = timeoutMs === 0 ? given : withTimeout(given, timeoutMs, context.clock, this.outcome.promise)
    this.#batcher =
      batch &&
      new Batcher(batch, context.clock, {
        queue: settings.queue,
        run: (deliveries) => this.#handleBatch(deliveries),
        dispatch: () => this.dispatch(),
        isValidating: () => this.validating > 0,
      })
  }

  /** Resolves when the consumer is set up. Rejects if the cluster rejects the subscription. */
  static async start(
    settings: SubscribeSettings,
    handler: Handler,
    context: SubscriptionContext,
  ): Promise<HandlerSubscription> {
    const subscription = new HandlerSubscription(settings, handler, context)
    try {
      await subscription.begin()
    } catch (error) {
      subscription.abandon(error as MeshError)
      throw error
    }
    void afterCallerResumes(context.clock).then(() => {
      subscription.#isStarted = true
      subscription.dispatch()
    })
    return subscription
  }

  get hasCapacity(): boolean {
    return this.#isStarted && !this.isFull && this.#batcher?.hasRoom !== false
  }

  protected override dispatch(): void {
    super.dispatch()
    this.#batcher?.startIfDue()
  }

  override stop(): void {
    super.stop()
    this.ended()
  }

  protected deliver(delivery: Delivery): void {
    if (this.#batcher === undefined) this.#handle(delivery, this.#handler)
    else this.#batcher.add(delivery)
  }

  protected ended(): void {
    for (const delivery of this.#batcher?.clear() ?? []) {
      if (delivery.isOpen) delivery.holder.settleQuietly(delivery, requeued)
    }
  }

  /** Each message is handled as if a handler of its own had waited for the batch. */
  async #handleBatch(batch: Delivery[]): Promise<void> {
    let follow = (_: Promise<void>) => {}
    const handled = new Promise<void>((resolve) => {
      follow = resolve
    })
    const tasks = batch.map((delivery) => this.#handle(delivery, () => handled))
    follow(callForBatch(batch.length, () => runForAll(tasks, this.#handler, [...batch])))
    await handled.catch(() => {})
  }

  #handle(delivery: Delivery, handler: AnyHandler): Task {
    const processing = this.context.telemetry?.process(delivery, this.settings.queue)
    const task = this.tasks.begin(processing === undefined ? traceOf(delivery) : processing.trace)
    try {
      const run = () => runFor(task, handler, delivery)
      const returned = processing === undefined ? run() : processing.run(run)
      if (!isThenable(returned)) this.#handled(delivery, task, returned)
      else {
        returned.then(
          (result) => this.#handled(delivery, task, result),
          (error: unknown) => this.#failed(delivery, task, error),
        )
      }
    } catch (error) {
      this.#failed(delivery, task, error)
    }
    return task
  }

  #handled(delivery: Delivery, task: Task, result: unknown): void {
    if (result !== undefined && delivery.isAckedWithoutResult && !delivery.isOpen) this.#warnOfLostResult(delivery)
    // The handler may have returned without awaiting a transaction that settles the message. If the cluster rejects
    // that transaction, the message is settled as if the handler had thrown the rejection.
    this.#finish(delivery, task, (rejection) =>
      rejection === undefined ? acceptedWith(result) : this.#settlementOf(delivery, rejection),
    )
  }

  #warnOfLostResult({ id, row }: Delivery): void {
    if (row.keepsResults !== true || this.#hasWarnedOfResult) return
    this.#hasWarnedOfResult = true
    this.context.logger.warn(
      'a handler returned a value after acknowledging its message, so the job has no result: ' +
        'pass the value to tx.ack(message, { result }) or message.ack({ result })',
      { queue: this.settings.queue, id },
    )
  }

  #failed(delivery: Delivery, task: Task, error: unknown): void {
    const { pattern } = this
    const { queue } = this.settings
    const fields = { error, pattern, queue, id: delivery.id }
    try {
      if (error instanceof RetryAfterError) this.context.logger.debug('a handler postponed a message', fields)
      else if (delivery.isRemoved) this.context.logger.debug('the handler of a removed message has stopped', fields)
      else this.context.logger.error('a handler failed', fields)
    } finally {
      this.#finish(delivery, task, () => this.#settlementOf(delivery, error))
    }
  }

  #settlementOf({ attempt }: Delivery, thrown: unknown): Settlement {
    return thrownSettlement(thrown, attempt, this.settings)
  }

  /**
   * Ends a handler call, and settles its message unless the handler has done so. If a pending transaction settles the
   * message, waits for the outcome of that transaction first.
   */
  #finish(delivery: Delivery, task: Task, settlementOf: (rejection: MeshError | undefined) => Settlement): void {
    const finish = (rejection: MeshError | undefined) => {
      if (delivery.isOpen) delivery.holder.settleQuietly(delivery, settlementOf(rejection))
      this.tasks.end(task)
    }
    if (!delivery.afterTransaction(finish)) finish(undefined)
  }
}
