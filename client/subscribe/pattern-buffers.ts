/**
 * Buffers the deliveries of one queue until a subscription of this client has capacity. Messages that match the same
 * set of subscriptions share one buffer, in the order of the queue.
 */

import { Deque } from '../../wire/collections/deque.ts'
import { TOPICS_EXCHANGE } from '../../wire/model/exchange.ts'
import { topicMatches } from '../../wire/model/topic-match.ts'
import type { Delivery, DeliveryOwner, LeaseSettings } from '../message/delivery.ts'

export interface Subscriber extends DeliveryOwner {
  readonly pattern: string
  readonly lease: LeaseSettings
  readonly hasCapacity: boolean
  /** Whether the subscription holds a message with an expired lease, or its consumer was suspended as too slow. */
  readonly isOverdue: boolean
  take(delivery: Delivery): void
}

/** The most entries in the cache from topic to buffer. A full cache is cleared. */
const TOPICS_MAX = 4_096

export class PatternBuffer {
  readonly subscribers: readonly Subscriber[]
  readonly waiting = new Deque<Delivery>()
  /** True if no message of this buffer can be dispatched in the dispatcher's current pass over all buffers. */
  isBlocked = false
  /** True while the subscribers of this buffer make no progress. New messages are then requeued, not buffered. */
  isBypassed = false
  /**
   * The number of messages dispatched from this buffer, now and at the starvation guard's last check. If both are
   * equal, the buffer has made no progress (starvation-guard.ts).
   */
  dispatched = 0
  dispatchedBefore = 0
  #nextIndex = 0

  constructor(subscribers: readonly Subscriber[]) {
    this.subscribers = subscribers
  }

  get first(): Delivery | undefined {
    for (let first = this.waiting.first; first !== undefined; first = this.waiting.first) {
      if (first.isOpen && !first.holder.isStopped) return first
      this.waiting.shift()
    }
    return undefined
  }

  /**
   * Picks the subscriber for a queue with `singleActive`. The subscriber that owns the active consumer is preferred. If
   * its pattern does not match, the first matching subscriber is picked. Returns undefined while the picked subscriber
   * has no capacity.
   */
  activeSubscriber(ofConsumer: Subscriber | undefined): Subscriber | undefined {
    const isHere = ofConsumer !== undefined && this.subscribers.includes(ofConsumer)
    const subscriber = isHere ? ofConsumer : this.subscribers[0]
    return subscriber?.hasCapacity ? subscriber : undefined
  }

  /** Returns the next subscriber with capacity, in round-robin order. */
  nextSubscriber(): Subscriber | undefined {
    const { length } = this.subscribers
    for (let i = 0; i < length; i++) {
      const at = (this.#nextIndex + i) % length
      const subscriber = this.subscribers[at]!
      if (!subscriber.hasCapacity) continue
      this.#nextIndex = at + 1
      return subscriber
    }
    return undefined
  }
}

/**
 * A requeued message has arrived after those behind it. It takes the number of its successor, so that a sort by arrival
 * keeps the buffer's order. Otherwise inserting it again would scan the whole buffer.
 */
function withRisingArrivals(deliveries: Delivery[]): Delivery[] {
  for (let i = deliveries.length - 2; i >= 0; i--)
    deliveries[i]!.arrival = Math.min(deliveries[i]!.arrival, deliveries[i + 1]!.arrival)
  return deliveries
}

export class PatternBuffers {
  readonly #bySubscribers = new Map<string, PatternBuffer>()
  readonly #byTopic = new Map<string, PatternBuffer>()
  /** Tests whether a topic matches a pattern. Undefined for a private queue, whose subscriber gets every message. */
  readonly #matches: ((pattern: string, topic: string) => boolean) | undefined
  /** Whether a topic that matches no pattern is dispatched to the subscribers nevertheless. */
  readonly #isWantedAnyway: (topic: string) => boolean
  #subscribers: readonly Subscriber[] = []
  #arrivals = 0

  constructor(isSorted: boolean, isWantedAnyway: (topic: string) => boolean) {
    this.#matches = isSorted ? topicMatches : undefined
    this.#isWantedAnyway = isWantedAnyway
  }

  [Symbol.iterator](): IterableIterator<PatternBuffer> {
    return this.#bySubscribers.values()
  }

  setSubscribers(subscribers: readonly Subscriber[]): void {
    const waiting = [...this].flatMap((buffer) => withRisingArrivals([...buffer.waiting]))
    this.#subscribers = [...subscribers]
    this.#bySubscribers.clear()
    this.#byTopic.clear()
    for (const delivery of waiting.sort((a, b) => a.arrival - b.arrival)) if (delivery.isOpen) this.insert(delivery)
  }

  /**
   * Inserts a message into its buffer in queue order. Appending is not enough, since a redelivery or a message from
   * another consumer may arrive out of order. A message without a key also moves past buffered messages with keys,
   * because newer messages without a key may be in front of them.
   */
  insert(delivery: Delivery): void {
    if (delivery.arrival === 0) delivery.arrival = ++this.#arrivals
    const isPassed = delivery.key === undefined ? undefined : false
    this.of(delivery).waiting.insert(delivery, (other) => other.isBehind(delivery) ?? isPassed)
  }

  of({ row: { dispatchTopic, topic: published, exchange } }: Delivery): PatternBuffer {
    const topic = dispatchTopic ?? published
    // A message from an exchange other than `TOPICS_EXCHANGE` has a routing key and no topic, so no pattern applies.
    const isOnTopic = dispatchTopic !== undefined || exchange === undefined || exchange === TOPICS_EXCHANGE
    // The prefix NUL keeps routing keys apart from topics in the cache. No routing key contains that character.
    const name = isOnTopic ? topic : `\0${topic}`
    const known = this.#byTopic.get(name)
    if (known !== undefined) return known
    let matches = this.#subscribers.map(({ pattern }) => this.#matches?.(pattern, topic) ?? true)
    if (!matches.includes(true) && (!isOnTopic || this.#isWantedAnyway(topic))) matches = matches.map(() => true)
    const key = matches.map(Number).join('')
    let buffer = this.#bySubscribers.get(key)
    if (buffer === undefined) {
      buffer = new PatternBuffer(this.#subscribers.filter((_, i) => matches[i]))
      this.#bySubscribers.set(key, buffer)
    }
    if (this.#byTopic.size >= TOPICS_MAX) this.#byTopic.clear()
    this.#byTopic.set(name, buffer)
    return buffer
  }
}
