/**
 * A key queue holds the messages of a queue that have the same key. keyed-messages.ts manages the key queues, and
 * key-round-robin.ts orders them.
 */

import type { RateLimiter } from '../base/rate-limiter.ts'
import { byOrder, type MessageRange } from './order-key.ts'

/**
 * The ready messages with one key. A key queue exists while it has messages, is busy, or has a rate limiter.
 *
 * Messages that were moved back are in a second list, so that SQS receives can skip them. That list is a `KeyQueue`
 * too, but `busy`, `batched` and `limiter` are only in its `owner`.
 */
export class KeyQueue {
  readonly key: string
  /** The key's main list: this object itself, unless this object holds the key's moved-back messages. */
  readonly owner: KeyQueue
  /** A separate list of the key's ready messages that were moved back for SQS receives. Undefined if it has none. */
  movedBack: KeyQueue | undefined
  /**
   * The key's place in the round robin: among keys with the same priority, the lowest turn is served next. It is 0
   * after a message was returned through no fault of its own, so that the key is served first.
   */
  turn: number
  /**
   * Number of the key's messages that are in flight, wait for a retry, or are possible poison messages. They keep the
   * key *busy*.
   */
  busy = 0
  /**
   * The key's in-flight messages, in queue order, that are held by SQS receives which get several messages of a key at
   * once (`batchesKeys`, as from a FIFO queue). Undefined for most keys.
   */
  batched: MessageRange[] | undefined
  /**
   * The state of the key's rate limit. Undefined if the queue has none, or the key had no delivery within its window.
   */
  limiter: RateLimiter | undefined
  /** Number of ready messages in this list. */
  length = 0
  /** The key's first range of ready messages. Valid only while `length` is above 0. */
  head!: MessageRange
  /** The priority of `head`, cached because it is read often. */
  priority = 0
  /** The key's ranges after `head` are a linked list in the `MessagePool`. These are its first and last row, or 0. */
  firstRow = 0
  lastRow = 0
  /** Whether the key is in the linked list of the round robin (key-round-robin.ts), and its neighbours there. */
  isInList = false
  before: KeyQueue | undefined
  after: KeyQueue | undefined
  /** The key's index in each heap that orders key queues (by turn, age, expiry and so on), or -1 if it is not in it. */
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

  /** Whichever of the key's two lists, this one or `movedBack`, has the key's oldest ready message. */
  get front(): KeyQueue {
    const { movedBack } = this
    return movedBack !== undefined && (this.length === 0 || byOrder(movedBack.head, this.head) < 0) ? movedBack : this
  }
}
