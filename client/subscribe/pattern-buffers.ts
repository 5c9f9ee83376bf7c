/**
 * The messages of one queue that wait for subscriptions of this client. Messages that the same subscriptions can take
 * wait in one lane, in the order of the queue.
 */

import { Deque } from '../../wire/collections/deque.ts'
import { TOPICS_EXCHANGE } from '../../wire/model/exchange.ts'
import { topicMatches } from '../../wire/model/topic-match.ts'
import type { Delivery, DeliveryTaker, LeaseSettings } from '../message/message.ts'

/** A subscription, as the code that hands out messages sees it. */
export interface Taker extends DeliveryTaker {
  readonly pattern: string
  readonly lease: LeaseSettings
  /** Whether the subscription takes a message at once. */
  readonly hasRoom: boolean
  /** Whether the subscription has run past a visibility timeout, and has not recovered since. */
  readonly isOverdue: boolean
  take(delivery: Delivery): void
}

/** The most topics whose lane is remembered. Beyond it all are forgotten and looked up again. */
const TOPICS_MAX = 4_096

export class Lane {
  readonly takers: readonly Taker[]
  readonly waiting = new Deque<Delivery>()
  /** Nothing can be handed out from this lane in the current pass. */
  isBlocked = false
  /** The takers of this lane make no progress, so new messages make way for others. */
  isPassedOver = false
  /** Messages handed out since the beginning, and until the last check (starvation-guard.ts). */
  handedOut = 0
  handedBefore = 0
  /** The position of the taker whose turn it is. */
  #turn = 0

  constructor(takers: readonly Taker[]) {
    this.takers = takers
  }

  /** The first message that can still be handed out. */
  get first(): Delivery | undefined {
    for (let first = this.waiting.first; first !== undefined; first = this.waiting.first) {
      if (first.isOpen && !first.holder.isStopped) return first
      this.waiting.shift()
    }
    return undefined
  }

  /**
   * Returns the taker for messages of a queue that has one consumer at a time. That is the taker of this consumer, or the
   * first one if its pattern does not match. Undefined while it has no room.
   */
  activeTaker(ofConsumer: Taker | undefined): Taker | undefined {
    const isHere = ofConsumer !== undefined && this.takers.includes(ofConsumer)
    const taker = isHere ? ofConsumer : this.takers[0]
    return taker?.hasRoom ? taker : undefined
  }

  /** Returns the next taker that has room. The takers take turns. */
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
  /** Undefined if every taker takes every message. */
  readonly #matches: ((pattern: string, topic: string) => boolean) | undefined
  /** Whether the takers also get messages of a topic that matches none of their patterns. */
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

  /** Replaces the takers, and sorts the waiting messages again. */
  setTakers(takers: readonly Taker[]): void {
    const waiting = [...this].flatMap((lane) => [...lane.waiting])
    this.#takers = [...takers]
    this.#byTakers.clear()
    this.#byTopic.clear()
    for (const delivery of waiting.sort((a, b) => a.arrival - b.arrival)) if (delivery.isOpen) this.put(delivery)
  }

  /**
   * Inserts a message at its place in the queue. This matters for messages that come back, and for those that came
   * through another consumer. A message without a key also passes those whose keys take turns with it, because other
   * messages without a key may wait before them.
   */
  put(delivery: Delivery): void {
    if (delivery.arrival === 0) delivery.arrival = ++this.#arrivals
    const isPassed = delivery.key === undefined ? undefined : false
    this.of(delivery).waiting.insert(delivery, (other) => other.isBehind(delivery) ?? isPassed)
  }

  of({ row: { dispatchTopic, topic: published, exchange } }: Delivery): Lane {
    const topic = dispatchTopic ?? published
    // A message of any other exchange has a routing key and no topic, so no subscription can name it by its pattern.
    const isOnTopic = dispatchTopic !== undefined || exchange === undefined || exchange === TOPICS_EXCHANGE
    // No key has the character NUL.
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
