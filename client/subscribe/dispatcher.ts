/**
 * The subscriptions of one client on one queue. Each of them has a consumer, with the credit that it asked for. A
 * message goes to a subscription whose pattern matches, whichever consumer it came through. So handlers get the
 * messages that their patterns name, in the order of the queue. With `singleActive` a message goes to the subscription of
 * its consumer if the pattern of that one matches.
 *
 * Closing one subscription never cancels a message that another one has in hand.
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
  /** Each consumer with the subscription that it was made for. */
  readonly #consumers = new Map<Consumer, Taker>()
  /** Consumers whose subscriptions are closed, while other subscriptions have messages in hand that came through them. */
  #leaving: Leaving[] = []
  #isDealing = false
  #isAskedAgain = false

  /** Without a name it is a queue for this session alone. It has one subscription, which takes every message. */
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

  /** This subscription gets no more messages. */
  leave(taker: Taker): void {
    if (this.#takers.includes(taker)) this.#setTakers(this.#takers.filter((each) => each !== taker))
  }

  /** The client has bound the queue, or removed a binding. */
  rebound(): void {
    this.#lanes.setTakers(this.#takers)
    this.deal()
  }

  /** Keeps a message that has arrived until a subscription takes it. */
  keep(delivery: Delivery): void {
    this.#lanes.put(delivery)
  }

  /** Hands out every message that can be handed out. */
  deal(): void {
    // A handler that settles at once makes room for the next message. The loop below hands that one out, not a nested call.
    this.#isAskedAgain = true
    if (this.#isDealing) return
    this.#isDealing = true
    try {
      while (this.#isAskedAgain) {
        this.#isAskedAgain = false
        this.#dealOnce()
      }
    } finally {
      // The loop calls the user's logger, which may throw.
      this.#isDealing = false
    }
    if (this.#leaving.length > 0) void this.#dropIdle()
    this.#crowding.watch(this.#takers)
  }

  /**
   * Ends a subscription that has left. The messages that it did not settle go back. Its consumer is dropped as soon as
   * no other subscription has a message in hand that came through it. Resolves when the cluster knows everything that
   * can be told now.
   */
  async part(taker: Taker, consumer: Consumer, drop: () => Promise<void>): Promise<void> {
    const error = new MeshError('Closed', 'the subscription is closed')
    const isShared = consumer.isInHandsBeside(taker)
    for (const each of this.#consumers.keys()) if (each !== consumer || isShared) each.giveBackOf(taker, error)
    if (isShared) this.#leaving.push({ consumer, drop })
    else await this.#drop({ consumer, drop })
    await this.#dropIdle()
  }

  /** The consumer is gone, with everything that it held. */
  forget(consumer: Consumer): void {
    this.#consumers.delete(consumer)
    this.#leaving = this.#leaving.filter((each) => each.consumer !== consumer)
  }

  /** Sends a message back that its subscription cannot take. */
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

  /** The lane whose message comes first, so that a subscription with several lanes gets its messages in order. */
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
      // When the last subscription has left, its consumer gives these messages back.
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
