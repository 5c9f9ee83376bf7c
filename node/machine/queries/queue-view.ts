/** A view of one queue, for listings of all queues. */
import type { MessageRange } from '../backlog/order-key.ts'
import type { Queue } from '../state/state.ts'
import { oldestMsOf, readyIn } from './groups.ts'
import { countPresent } from './stats.ts'

/** A live view of a queue's statistics, so a listing of many queues computes only the values that it needs. */
export class QueueView {
  readonly id: number
  readonly name: string
  readonly #queue: Queue

  constructor(queue: Queue) {
    this.id = queue.id
    this.name = queue.name
    this.#queue = queue
  }

  get ready(): number {
    return readyIn(this.#queue)
  }

  get unsettled(): number {
    return this.#queue.unsettled
  }

  get delayed(): number {
    return this.#queue.backlog.delayed
  }

  get blocked(): number {
    return this.#queue.backlog.blocked
  }

  get consumers(): number {
    return countPresent(this.#queue)
  }

  get published(): number {
    return this.#queue.published
  }

  get delivered(): number {
    return this.#queue.delivered
  }

  get settled(): number {
    return this.#queue.settled
  }

  get redelivered(): number {
    return this.#queue.redelivered
  }

  get deadLettered(): number {
    return this.#queue.deadLettered
  }

  /** Counts the deliveries that ended without an acknowledgement. A restore resets it, so use only its changes. */
  get failedDeliveries(): number {
    return this.#queue.failedDeliveries
  }

  get deadLetters(): number {
    return this.#queue.backlog.deadLetters?.total ?? 0
  }

  get isPaused(): boolean {
    return this.#queue.isPaused
  }

  /**
   * Only for a stream group with a backlog: the approximate wall-clock time at which its oldest message was stored in
   * the stream.
   */
  get oldestInStreamMs(): number | undefined {
    const { group } = this.#queue
    const oldestMs = group && oldestMsOf(group)
    return Number.isFinite(oldestMs) ? oldestMs : undefined
  }

  /** The oldest ready message. For a stream group, messages not yet fetched from the stream are ignored. */
  get oldest(): OldestMessage | undefined {
    const { oldest, firstPossiblePoison } = this.#queue.backlog
    const [first, second] = [oldest, firstPossiblePoison].map((range) =>
      range === undefined ? undefined : beginningOf(range),
    )
    return second === undefined || (first !== undefined && first.index <= second.index) ? first : second
  }
}

export interface OldestMessage {
  /** The log index at which the message began to wait. It tells which of two queues has the older message. */
  readonly index: number
  /**
   * For a dead letter, the wall-clock time at which it was dead-lettered, in milliseconds. For any other message, use
   * the timestamp of the log entry at `index`.
   */
  readonly wallMs?: number
}

/** Returns when a message began to wait: at its dead-lettering for a dead letter, and otherwise at its publish. */
function beginningOf({ index, orderIndex, metadata }: MessageRange): OldestMessage {
  const record = metadata?.isDead ? metadata.deaths[0] : undefined
  return record === undefined ? { index } : { index: orderIndex === 0 ? index : orderIndex, wallMs: record.wallMs }
}
