/**
 * The messages of a queue that have the same key. keyed-messages.ts manages the groups, and key-round-robin.ts orders
 * them.
 */

import type { RateLimiter } from '../base/rate-limiter.ts'
import { byOrder, type MessageRun } from './order-key.ts'

/**
 * The messages with one key. The group exists while it has messages, is busy, or has a rate limiter.
 *
 * Its messages that were moved back are in a second list, so that takes can pass them. That list is a `KeyQueue` too, but
 * `busy`, `batched` and `limiter` are only in its `owner`.
 */
export class KeyQueue {
  readonly key: string
  /** The group of the key: this one, unless this is its `movedBack`. */
  readonly owner: KeyQueue
  /** Undefined if no ready message of the key was moved back. */
  movedBack: KeyQueue | undefined
  /** Among keys with the same priority, the lowest turn is served next. 0: a message was requeued unhandled. */
  turn: number
  /** Number of messages that are in flight, wait for a retry, or are suspects. */
  busy = 0
  /** Those of them that takes with `batchesKeys` hold, in their order. Undefined for most keys. */
  batched: MessageRun[] | undefined
  /** Undefined if no rate applies, or if the key was not used for long enough. */
  limiter: RateLimiter | undefined
  /** Number of ready messages in this list. */
  length = 0
  /** The first run of messages. Valid while `length` is above 0. */
  head!: MessageRun
  /** The priority of `head`, cached because it is read often. */
  priority = 0
  /** The rows of the other messages in the pool. 0: there are none. */
  firstRow = 0
  lastRow = 0
  /** Links of the list of keys that were added in the order of their turns (key-round-robin.ts). */
  isInList = false
  before: KeyQueue | undefined
  after: KeyQueue | undefined
  /** Positions in the heaps that may contain the key. -1: not in that heap. */
  turnSlot = -1
  unorderedSlot = -1
  retrySlot = -1
  checkSlot = -1
  ageSlot = -1
  idleSlot = -1
  expirySlot = -1

  constructor(key: string, turn: number, owner?: KeyQueue) {
    this.key = key
    this.owner = owner ?? this
    this.turn = turn
  }

  /** Of the two lists of the key, the one with the oldest message. */
  get front(): KeyQueue {
    const { movedBack } = this
    return movedBack !== undefined && (this.length === 0 || byOrder(movedBack.head, this.head) < 0) ? movedBack : this
  }
}
