/**
 * Buffers the deliveries of one queue until a subscription of this client has capacity. Messages that match the same
 * set of subscriptions share one buffer, in the order of the queue.
 */

import { Deque } from '../../wire/collections/deque.ts'
import { TOPICS_EXCHANGE } from '../../wire/model/exchange.ts'
import { topicMatches } from '../../wire/model/topic-match.ts'
import type { Delivery, DeliveryTaker, LeaseSettings } from '../message/message.ts'

/** What the dispatcher needs from a subscription. */
export interface Taker extends DeliveryTaker {
  readonly pattern: string
  readonly lease: LeaseSettings
  /** Whether the subscription can take a message now. */
  readonly hasRoom: boolean
  /** Whether the subscription has run past a visibility timeout, and has not recovered since. */
  readonly isOverdue: boolean
  take(delivery: Delivery): void
}

/** The size of the cache from topic to buffer. A full cache is cleared. */
const TOPICS_MAX = 4_096

export class Lane {
  readonly takers: readonly Taker[]
  readonly waiting = new Deque<Delivery>()
  /** True if no message of this buffer can be dispatched in the current pass. */
  isBlocked = false
  /** True while the subscribers of this buffer make no progress. New messages are then requeued, not buffered. */
  isPassedOver = false
  /** The number of dispatched messages, in total and as of the last check (starvation-guard.ts). */
  handedOut = 0
  handedBefore = 0
  /** The index of the next subscriber in the round robin. */
  #turn = 0

  constructor(takers: readonly Taker[]) {
    this.takers = takers
  }

  /** The first message that can still be dispatched. */
  get first(): Delivery | undefined {
    for (let first = this.waiting.first; first !== undefined; first = this.waiting.first) {
      if (first.isOpen && !first.holder.isStopped) return first
      this.waiting.shift()
    }
    return undefined
  }

  /**
   * Picks the subscriber for a queue with `singleActive`: that of the active consumer, or the first one if its pattern
   * does not match. Returns undefined while that subscriber is at capacity.
   */
  activeTaker(ofConsumer: Taker | undefined): Taker | undefined {
    const isHere = ofConsumer !== undefined && this.takers.includes(ofConsumer)
    const taker = isHere ? ofConsumer : this.takers[0]
    return taker?.hasRoom ? taker : undefined
  }

  /** Returns the next subscriber with capacity, in round-robin order. */
  nextTaker(): Taker | undefined {
    const { length } = this.takers
    for (let i = 0; i < length; i++) {
      const at = (this.#turn + i) % length
      const taker = this.takers[at]!
      if (!taker.hasRoom) continue
      this.#turn = at + 1
      return taker
    }
    return undefined
  }
}

export class Lanes {
  readonly #byTakers = new Map<string, Lane>()
  readonly #byTopic = new Map<string, Lane>()
  /** Undefined if every subscriber takes every message. */
  readonly #matches: ((pattern: string, topic: string) => boolean) | undefined
  /** Whether a topic that matches no pattern is dispatched to the subscribers nevertheless. */
  readonly #isWantedAnyway: (topic: string) => boolean
  #takers: readonly Taker[] = []
  #arrivals = 0

  constructor(isSorted: boolean, isWantedAnyway: (topic: string) => boolean) {
    this.#matches = isSorted ? topicMatches : undefined
    this.#isWantedAnyway = isWantedAnyway
  }

  [Symbol.iterator](): IterableIterator<Lane> {
    return this.#byTakers.values()
  }

  /** Replaces the subscribers, and sorts the buffered messages into new buffers. */
  setTakers(takers: readonly Taker[]): void {
    const waiting = [...this].flatMap((lane) => [...lane.waiting])
    this.#takers = [...takers]
    this.#byTakers.clear()
    this.#byTopic.clear()
    for (const delivery of waiting.sort((a, b) => a.arrival - b.arrival)) if (delivery.isOpen) this.put(delivery)
  }

  /**
   * Inserts a message in the order of the queue. This matters for redeliveries, and for messages from another consumer.
   * A message without a key also moves past messages with keys, because other messages without a key may be buffered
   * before them.
   */
  put(delivery: Delivery): void {
    if (delivery.arrival === 0) delivery.arrival = ++this.#arrivals
    const isPassed = delivery.key === undefined ? undefined : false
    this.of(delivery).waiting.insert(delivery, (other) => other.isBehind(delivery) ?? isPassed)
  }

  of({ row: { dispatchTopic, topic: published, exchange } }: Delivery): Lane {
    const topic = dispatchTopic ?? published
    // A message from any other exchange has a routing key and no topic, so patterns do not apply to it.
    const isOnTopic = dispatchTopic !== undefined || exchange === undefined || exchange === TOPICS_EXCHANGE
    // No routing key contains the character NUL.
    const name = isOnTopic ? topic : `\0${topic}`
    const known = this.#byTopic.get(name)
    if (known !== undefined) return known
    let fits = this.#takers.map(({ pattern }) => this.#matches?.(pattern, topic) ?? true)
    if (!fits.includes(true) && (!isOnTopic || this.#isWantedAnyway(topic))) fits = fits.map(() => true)
    const key = fits.map(Number).join('')
    let lane = this.#byTakers.get(key)
    if (lane === undefined) {
      lane = new Lane(this.#takers.filter((_, i) => fits[i]))
      this.#byTakers.set(key, lane)
    }
    if (this.#byTopic.size >= TOPICS_MAX) this.#byTopic.clear()
    this.#byTopic.set(name, lane)
    return lane
  }
}
