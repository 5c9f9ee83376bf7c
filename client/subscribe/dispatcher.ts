/**
 * Dispatches the messages of one queue to the subscriptions that this client has on it. Each subscription has its own
 * consumer with its own prefetch. A message goes to a subscription whose pattern matches, whichever consumer delivered
 * it, and messages keep the order of the queue. With `singleActive` a message goes to the subscription of the active
 * consumer if its pattern matches.
 *
 * Closing one subscription never requeues a message that another one is handling.
 */
import { MeshError } from '../../wire/errors.ts'
import type { Consumer } from '../consume/consumer.ts'
import type { ConsumerContext } from '../consume/consumer-setup.ts'
import type { Delivery } from '../message/delivery.ts'
import { type PatternBuffer, PatternBuffers, type Subscriber } from './pattern-buffers.ts'
import { StarvationGuard } from './starvation-guard.ts'
import { Undeliverable } from './undeliverable.ts'

interface ClosingConsumer {
  readonly consumer: Consumer
  readonly drop: () => Promise<void>
}

export class Dispatcher {
  readonly #buffers: PatternBuffers
  readonly #undeliverable: Undeliverable
  readonly #starvationGuard: StarvationGuard
  #subscribers: readonly Subscriber[] = []
  readonly #consumers = new Map<Consumer, Subscriber>()
  /**
   * The consumers of closed subscriptions. Each is kept until other subscriptions have finished with its deliveries.
   */
  #closing: ClosingConsumer[] = []
  #isDispatching = false
  #needsPass = false

  /** `name` is the queue's name. It is undefined for a private queue, whose only subscription gets every message. */
  constructor(name: string | undefined, context: ConsumerContext) {
    this.#buffers = new PatternBuffers(name !== undefined, (topic) => this.#undeliverable.adopt(topic))
    this.#undeliverable = new Undeliverable(
      name ?? '',
      context,
      () => this.dispatch(),
      () => this.#consumers.size,
    )
    this.#starvationGuard = new StarvationGuard(name ?? '', context, this.#buffers, this.#undeliverable)
  }

  get isUnused(): boolean {
    return this.#subscribers.length === 0 && this.#consumers.size === 0
  }

  register(subscriber: Subscriber, consumer: Consumer): void {
    this.#consumers.set(consumer, subscriber)
    this.#setSubscribers([...this.#subscribers, subscriber])
  }

  unregister(subscriber: Subscriber): void {
    if (this.#subscribers.includes(subscriber))
      this.#setSubscribers(this.#subscribers.filter((each) => each !== subscriber))
  }

  /** Matches the buffered messages to the subscriptions again, after this client has bound or unbound the queue. */
  bindingsChanged(): void {
    this.#buffers.setSubscribers(this.#subscribers)
    this.dispatch()
  }

  buffer(delivery: Delivery): void {
    this.#buffers.insert(delivery)
  }

  /** Dispatches buffered messages until no matching subscription has capacity. */
  dispatch(): void {
    // A handler that settles synchronously calls this method again. The loop below handles that without recursion.
    this.#needsPass = true
    if (this.#isDispatching) return
    this.#isDispatching = true
    try {
      while (this.#needsPass) {
        this.#needsPass = false
        this.#dispatchPass()
      }
    } finally {
      // The flag is reset in `finally`, because dispatching calls the application's logger, which may throw.
      this.#isDispatching = false
    }
    if (this.#closing.length > 0) void this.#dropIdle()
    this.#starvationGuard.watch(this.#subscribers)
  }

  /**
   * Closes a subscription and requeues its unsettled messages. Call `unregister` first. Other subscriptions may still
   * be handling messages from this subscription's consumer, which is cancelled only when they have finished. Does not
   * wait for such a deferred cancellation, but resolves when the cluster has applied everything else.
   */
  async close(subscriber: Subscriber, consumer: Consumer, drop: () => Promise<void>): Promise<void> {
    const error = new MeshError('Closed', 'the subscription is closed')
    const isShared = consumer.isUsedByOthers(subscriber)
    for (const each of this.#consumers.keys()) if (each !== consumer || isShared) each.requeueAllOf(subscriber, error)
    if (isShared) this.#closing.push({ consumer, drop })
    else await this.#drop({ consumer, drop })
    await this.#dropIdle()
  }

  forget(consumer: Consumer): void {
    this.#consumers.delete(consumer)
    this.#closing = this.#closing.filter((each) => each.consumer !== consumer)
  }

  requeueInvalid(delivery: Delivery, error: MeshError): void {
    this.#undeliverable.requeueInvalid(delivery, error)
  }

  #setSubscribers(subscribers: readonly Subscriber[]): void {
    this.#subscribers = subscribers
    this.#buffers.setSubscribers(subscribers)
    this.#undeliverable.startGracePeriod()
    if (subscribers.length < 2) this.#starvationGuard.stop()
    if (subscribers.length === 0) this.#undeliverable.stop()
  }

  #dispatchPass(): void {
    for (const buffer of this.#buffers) buffer.isBlocked = false
    for (let buffer = this.#nextBuffer(); buffer !== undefined; buffer = this.#nextBuffer()) {
      if (!this.#dispatchFirst(buffer)) buffer.isBlocked = true
    }
  }

  /** Returns the buffer with the earliest message, so that messages are dispatched in order across buffers. */
  #nextBuffer(): PatternBuffer | undefined {
    let next: PatternBuffer | undefined
    for (const buffer of this.#buffers) {
      const { first } = buffer
      if (buffer.isBlocked || first === undefined) continue
      const best = next?.first
      if (best === undefined || (best.isBehind(first) ?? best.arrival > first.arrival)) next = buffer
    }
    return next
  }

  #dispatchFirst(buffer: PatternBuffer): boolean {
    if (buffer.subscribers.length === 0) {
      // No subscription matches this buffer's messages, so requeue them. That is unnecessary if no subscription is left
      // at all, since cancelling the last consumer requeues them.
      if (this.#subscribers.length > 0) this.#undeliverable.requeueUnmatched(buffer)
      return false
    }
    const first = buffer.first!
    // Only messages of queues with `singleActive` have a fencing token.
    const isSingleActive = first.fencingToken !== undefined
    const subscriber = isSingleActive
      ? buffer.activeSubscriber(this.#consumers.get(first.holder as Consumer))
      : buffer.nextSubscriber()
    if (subscriber === undefined) {
      if (buffer.isBypassed) this.#undeliverable.requeueStuck(buffer)
      return false
    }
    first.lease = subscriber.lease
    const delivery = first.holder.take(buffer.waiting)
    if (delivery === undefined) return false
    if (delivery.problem !== undefined) {
      this.#undeliverable.requeueInvalid(delivery, delivery.problem)
      return true
    }
    buffer.dispatched++
    buffer.isBypassed = false
    delivery.owner = subscriber
    subscriber.take(delivery)
    return true
  }

  async #dropIdle(): Promise<void> {
    const idle = this.#closing.filter(({ consumer }) => consumer.dispatched === 0)
    await Promise.all(idle.map((closing) => this.#drop(closing)))
  }

  async #drop({ consumer, drop }: ClosingConsumer): Promise<void> {
    consumer.stop()
    this.forget(consumer)
    await drop()
  }
}
