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
  /** The main list of the key. It is this object, unless this object is the `movedBack` list of another. */
  readonly owner: KeyQueue
  /** The second list, with the ready messages that were moved back. Undefined if the key has none. */
  movedBack: KeyQueue | undefined
  /**
   * Among keys with the same priority, the lowest turn is served next. It is 0 after a delivery was undone, so that the
   * key is served first.
   */
  turn: number
  /**
   * Number of the key's messages that are in flight, wait for a retry, or are possible poison messages. They keep the
   * key *busy*.
   */
  busy = 0
  /**
   * The in-flight messages of this key that SQS receives with `batchesKeys` (as from a FIFO queue) hold, in queue
   * order. Undefined for most keys.
   */
  batched: MessageRange[] | undefined
  /** Undefined if no rate limit applies, or if the key has had no delivery within the window of the limit. */
  limiter: RateLimiter | undefined
  /** Number of ready messages in this list. */
  length = 0
  /** The first range of messages. Valid while `length` is above 0. */
  head!: MessageRange
  /** The priority of `head`, cached because it is read often. */
  priority = 0
  /** The first and the last row in the `MessagePool` of the ranges after `head`. 0 if there are no such ranges. */
  firstRow = 0
  lastRow = 0
  /** Whether the key is in the linked list of the round robin (key-round-robin.ts), and its neighbours there. */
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

  /** Whichever of the key's two lists, this one or `movedBack`, has the key's oldest ready message. */
  get front(): KeyQueue {
    const { movedBack } = this
    return movedBack !== undefined && (this.length === 0 || byOrder(movedBack.head, this.head) < 0) ? movedBack : this
  }
}
