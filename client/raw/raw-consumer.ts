/**
 * A consumer for an adapter. Messages are passed to the adapter as they arrive, and stay in flight until it settles
 * them. A message is released only when the session, the queue or the consumer ends.
 */
import { MeshError } from '../../wire/errors.ts'
import { limits } from '../../wire/limits.ts'
import type { Clock } from '../base/clock.ts'
import { afterCallerResumes } from '../base/timeouts.ts'
import { Consumer, type ConsumerCallbacks, type ConsumerSettings } from '../consume/consumer.ts'
import type { ConsumerContext } from '../consume/consumer-setup.ts'
import type { SettleSender } from '../consume/settle-sender.ts'
import type { Delivery } from '../message/delivery.ts'
import { defaultRetry, requeued } from '../message/settlement.ts'
import type { OnResult } from '../publish/pending-items.ts'
import { RawDelivery } from './raw-delivery.ts'

export interface RawConsumeOptions {
  /** The maximum number of messages in flight, up to `limits.consumerPrefetchMax`. */
  readonly prefetch: number
  /** Consumers with the same channel number share one prefetch limit, which the command `limitChannel` sets. */
  readonly channel?: number | undefined
  /** If true, the consumer must be the only one on its queue, like an exclusive consumer in AMQP. */
  readonly exclusive?: boolean
  /** Consumers with a higher priority get messages first. */
  readonly priority?: number
}

export interface RawConsumerCallbacks {
  /** True once the adapter accepts no more messages. Later messages stay buffered, and count as never delivered. */
  isClosing?(): boolean
  /** Delivers a message. Not called before the promise of `consume` has resolved. */
  deliver(delivery: RawDelivery): void
  /**
   * Called when the consumer has ended, which invalidates its deliveries. The error's code is `Cancelled` (the queue
   * was deleted), `SessionLost` or `Closed`. Not called if the adapter itself ended the consumer.
   */
  cancelled(error: MeshError): void
}

export interface RawConsumerContext extends ConsumerContext {
  readonly settles: SettleSender
  readonly clock: Clock
}

/**
 * The visibility timeout of an adapter's deliveries. It is the longest possible, which makes lease renewals rare. That
 * is safe, because the cluster requeues the messages anyway soon after a session loses its connection.
 */
const VISIBILITY_TIMEOUT_MS = limits.delayMsMax

export class RawConsumer implements ConsumerCallbacks {
  readonly queue: string
  readonly #options: Omit<RawConsumeOptions, 'prefetch'>
  readonly #context: RawConsumerContext
  readonly #consumer: Consumer
  readonly #callbacks: RawConsumerCallbacks
  /**
   * `beginning`: the adapter does not have the consumer yet, so nothing is delivered. `cancelling`: `cancel` was sent,
   * and the cluster may still assign messages. `cancelled`: messages are no longer passed to the adapter.
   */
  #state: 'beginning' | 'open' | 'cancelling' | 'cancelled' | 'over' = 'beginning'
  #isDispatching = false

  constructor(
    queue: string,
    { prefetch, ...options }: RawConsumeOptions,
    host: RawConsumerContext,
    callbacks: RawConsumerCallbacks,
  ) {
    this.queue = queue
    this.#options = options
    this.#context = host
    this.#callbacks = callbacks
    const settings: ConsumerSettings = {
      prefetch,
      ...defaultRetry,
      visibilityTimeoutMs: VISIBILITY_TIMEOUT_MS,
      isDefaultTimeout: false,
      extendMaxMs: Number.POSITIVE_INFINITY,
    }
    this.#consumer = new Consumer(settings, host.settles, host.clock, this)
  }

  /** Creates the consumer in the cluster. Rejects with the cluster's error, or at the command deadline. */
  async begin(): Promise<void> {
    const { queue } = this
    const { prefetch } = this.#consumer.settings
    const onResult: OnResult = ({ consumer }, isLate) => {
      if (typeof consumer !== 'number') throw new MeshError('Protocol', 'the answer to consume names no consumer')
      // If the call has already timed out, cancel the new consumer, because nobody would receive its messages.
      if (isLate) return void this.#command({ type: 'cancel', consumer, touched: [] })
      this.#consumer.begin(consumer, queue, undefined)
      this.#context.register(this.#consumer)
    }
    const command = { type: 'consume', queue, prefetch, ...this.#options, ...this.#consumer.timeout } as const
    await this.#context.command(command, this.#context.commandTimeoutMs, onResult)
    void afterCallerResumes(this.#context.clock).then(() => {
      if (this.#state !== 'beginning') return
      this.#state = 'open'
      this.ready()
    })
  }

  /** Ends the consumer. Its unsettled deliveries stay in flight. Resolves when no further deliveries can arrive. */
  async cancel(): Promise<void> {
    const { incarnation } = this.#consumer
    if (incarnation === undefined || this.#state === 'cancelling' || this.#state === 'cancelled') return
    this.#state = 'cancelling'
    const stop = () => {
      if (this.#state === 'cancelling') this.#state = 'cancelled'
      this.ready()
    }
    await this.#command({ type: 'cancel', consumer: incarnation, keeps: true }, stop)
    void this.#endWhenSettled()
  }

  /** Ends the consumer. Its unsettled deliveries return to their positions in the queue. */
  async close(): Promise<void> {
    const { incarnation, touched } = this.#consumer
    if (incarnation === undefined || this.#state === 'over') return
    this.#state = 'cancelled'
    // Unregister the consumer only after the cluster has answered `cancel`. Unregistering drops the acknowledgements
    // that are not sent yet.
    await this.#command({ type: 'cancel', consumer: incarnation, touched })
    this.#unregister(new MeshError('Closed', 'the consumer is closed'))
  }

  ready(): void {
    // Prevent recursion. If the adapter settles a message within its `deliver` callback, this method is called again.
    if (this.#isDispatching || this.#state === 'beginning') return
    this.#isDispatching = true
    try {
      for (let next = this.#take(); next !== undefined; next = this.#take()) {
        if (this.#state === 'cancelled') this.#consumer.settleQuietly(next, requeued)
        else this.#callbacks.deliver(new RawDelivery(next))
      }
    } finally {
      this.#isDispatching = false
    }
  }

  #take(): Delivery | undefined {
    return this.#state !== 'cancelled' && this.#callbacks.isClosing?.() === true ? undefined : this.#consumer.take()
  }

  /** The adapter is not notified of a lost lease. It finds out when it settles the message. */
  lost(): void {}

  cancelled(error: MeshError): void {
    const isExpected = this.#state === 'cancelling' || this.#state === 'cancelled'
    this.#unregister(error)
    if (!isExpected) this.#callbacks.cancelled(error)
  }

  /** Unregisters a cancelled consumer once all its deliveries are settled. The cluster needs no further command. */
  async #endWhenSettled(): Promise<void> {
    await this.#consumer.finished()
    await this.#context.settles.barrier()
    if (this.#state !== 'over') this.#unregister(new MeshError('Closed', 'the consumer is cancelled'))
  }

  #unregister(error: MeshError): void {
    this.#state = 'over'
    this.#context.unregister(this.#consumer)
    this.#consumer.end(error)
  }

  /** A failed `cancel` is ignored, because the consumer also ends with its session. */
  async #command(command: Parameters<ConsumerContext['command']>[0], onResult?: OnResult): Promise<void> {
    await this.#context.command(command, this.#context.commandTimeoutMs, onResult).catch(() => {})
  }
}
