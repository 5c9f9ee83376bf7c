/** The messages of a queue that have the same key. keyed-messages.ts takes care of them, and key-round-robin.ts of their order. */

import type { RateLimiter } from '../base/rate-limiter.ts'
import type { MessageRun } from './order-key.ts'

/** The messages with one key. The key is remembered while it has messages, is busy, or is held to a rate. */
export class KeyGroup {
  readonly key: string
  /** Among keys with the same priority, the one with the lowest turn comes next. 0: a message came back unhandled. */
  turn: number
  /** Messages that are delivered, wait for their retry, or must be handed out alone. */
  busy = 0
  /** Undefined if no rate applies, or if the key was not used for long enough. */
  pace: RateLimiter | undefined
  /** Messages that wait for this key only. */
  length = 0
  /** The first messages, while there are some. */
  head!: MessageRun
  /** The priority of these. It is asked for often. */
  priority = 0
  /** The rows of the other messages in the pool. 0: there are none. */
  firstRow = 0
  lastRow = 0
  /** The neighbours among the keys that have come in the order of their turns (key-round-robin.ts). */
  isInLine = false
  before: KeyGroup | undefined
  after: KeyGroup | undefined
  /** Places in the heaps that the key may be in. -1: it is not there. */
  turnPlace = -1
  lookPlace = -1
  agePlace = -1
  idlePlace = -1
  expiryPlace = -1

  constructor(key: string, turn: number) {
    this.key = key
    this.turn = turn
  }
}
