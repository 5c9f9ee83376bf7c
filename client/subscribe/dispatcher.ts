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
import type { ClaimHost } from '../consume/consumer-setup.ts'
import type { Delivery } from '../message/message.ts'
import { type Lane, Lanes, type Taker } from './pattern-buffers.ts'
import { Crowding } from './starvation-guard.ts'
import { Strays } from './undeliverable.ts'

interface Leaving {
  readonly consumer: Consumer
  readonly drop: () => Promise<void>
}

export class SharedQueue {
  readonly #lanes: Lanes
  readonly #strays: Strays
  readonly #crowding: Crowding
  #takers: readonly Taker[] = []
  /** Maps each consumer to the subscription that created it. */
  readonly #consumers = new Map<Consumer, Taker>()
  /**
   * Consumers of closed subscriptions. They stay until other subscriptions have settled the messages they delivered.
   */
  #leaving: Leaving[] = []
  #isDealing = false
  #isAskedAgain = false

  /** Without a name the queue is private to this session, and its only subscription takes every message. */
  constructor(name: string | undefined, host: ClaimHost) {
    this.#lanes = new Lanes(name !== undefined, (topic) => this.#strays.adopt(topic))
    this.#strays = new Strays(
      name ?? '',
      host,
      () => this.deal(),
      () => this.#consumers.size,
    )
    this.#crowding = new Crowding(name ?? '', host, this.#lanes, this.#strays)
  }

  get isUnused(): boolean {
    return this.#takers.length === 0 && this.#consumers.size === 0
  }

  join(taker: Taker, consumer: Consumer): void {
    this.#consumers.set(consumer, taker)
    this.#setTakers([...this.#takers, taker])
  }

  /** Stops dispatching to this subscription. */
  leave(taker: Taker): void {
    if (this.#takers.includes(taker)) this.#setTakers(this.#takers.filter((each) => each !== taker))
  }

  /** Sorts the buffered messages again after this client has added or removed a binding of the queue. */
  rebound(): void {
    this.#lanes.setTakers(this.#takers)
    this.deal()
  }

  /** Buffers a delivery until a subscription has capacity for it. */
  keep(delivery: Delivery): void {
    this.#lanes.put(delivery)
  }

  /** Dispatches buffered messages until no matching subscription has capacity. */
  deal(): void {
    // A handler that settles synchronously calls this method again. The loop below handles that without recursion.
    this.#isAskedAgain = true
    if (this.#isDealing) return
    this.#isDealing = true
    try {
      while (this.#isAskedAgain) {
        this.#isAskedAgain = false
        this.#dealOnce()
      }
    } finally {
      // The loop calls the application's logger, which may throw.
      this.#isDealing = false
    }
    if (this.#leaving.length > 0) void this.#dropIdle()
    this.#crowding.watch(this.#takers)
  }

  /**
   * Closes a subscription after `unregister`, and requeues its unsettled messages. Its consumer is cancelled as soon as
   * no other subscription is handling a message that it delivered. Resolves when the cluster has applied the settles
   * and cancellations that are possible now.
   */
  async part(taker: Taker, consumer: Consumer, drop: () => Promise<void>): Promise<void> {
    const error = new MeshError('Closed', 'the subscription is closed')
    const isShared = consumer.isInHandsBeside(taker)
    for (const each of this.#consumers.keys()) if (each !== consumer || isShared) each.giveBackOf(taker, error)
    if (isShared) this.#leaving.push({ consumer, drop })
    else await this.#drop({ consumer, drop })
    await this.#dropIdle()
  }

  /** Removes a consumer that has ended. */
  forget(consumer: Consumer): void {
    this.#consumers.delete(consumer)
    this.#leaving = this.#leaving.filter((each) => each.consumer !== consumer)
  }

  /** Requeues a message that cannot be decoded or does not match its schema. */
  refuse(delivery: Delivery, error: MeshError): void {
    this.#strays.refuse(delivery, error)
  }

  #setTakers(takers: readonly Taker[]): void {
    this.#takers = takers
    this.#lanes.setTakers(takers)
    this.#strays.expectNewcomers()
    if (takers.length < 2) this.#crowding.stop()
    if (takers.length === 0) this.#strays.stop()
  }

  #dealOnce(): void {
    for (const lane of this.#lanes) lane.isBlocked = false
    for (let lane = this.#nextLane(); lane !== undefined; lane = this.#nextLane()) {
      if (!this.#handOut(lane)) lane.isBlocked = true
    }
  }

  /**
   * Returns the buffer with the earliest message, so that a subscription with several buffers gets its messages in
   * order.
   */
  #nextLane(): Lane | undefined {
    let next: Lane | undefined
    for (const lane of this.#lanes) {
      const { first } = lane
      if (lane.isBlocked || first === undefined) continue
      const best = next?.first
      if (best === undefined || (best.isBehind(first) ?? best.arrival > first.arrival)) next = lane
    }
    return next
  }

  #handOut(lane: Lane): boolean {
    if (lane.takers.length === 0) {
      // After the last subscription is closed, cancelling its consumer requeues these messages.
      if (this.#takers.length > 0) this.#strays.sendBack(lane)
      return false
    }
    const first = lane.first!
    // Only messages of queues with `singleActive` have a fencing token.
    const isForOne = first.fencingToken !== undefined
    const taker = isForOne ? lane.activeTaker(this.#consumers.get(first.holder as Consumer)) : lane.nextTaker()
    if (taker === undefined) {
      if (lane.isPassedOver) this.#strays.makeWay(lane)
      return false
    }
    first.lease = taker.lease
    const delivery = first.holder.take(lane.waiting)
    if (delivery === undefined) return false
    if (delivery.problem !== undefined) {
      this.#strays.refuse(delivery, delivery.problem)
      return true
    }
    lane.handedOut++
    lane.isPassedOver = false
    delivery.taker = taker
    taker.take(delivery)
    return true
  }

  async #dropIdle(): Promise<void> {
    const idle = this.#leaving.filter(({ consumer }) => consumer.handed === 0)
    await Promise.all(idle.map((leaving) => this.#drop(leaving)))
  }

  async #drop({ consumer, drop }: Leaving): Promise<void> {
    consumer.stop()
    this.forget(consumer)
    await drop()
  }
}
