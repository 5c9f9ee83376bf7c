/**
 * Detached deliveries belong to their queue and not to a session, as SQS's receives require. Any session with the
 * permission for the queue may settle such a delivery by its receipt. They exist since machine version 5.
 */
import type { MessageHandle } from './queued-message.ts'

/** Identifies one delivery of an SQS receive, so that any node can settle it, also after restarts. */
export interface Receipt {
  /** The id of the queue. A queue that is created again under the same name gets a new id. */
  readonly queue: number
  readonly consumer: number
  readonly delivery: number
  readonly attempt: number
  /** Identifies the message after the delivery has ended and the message is back in its queue. */
  readonly message: MessageHandle
}

/** What an SQS receive learns about each of its messages, beside the delivery itself. */
export interface ReceivedRow extends Receipt {
  /**
   * When an SQS receive first got the message from this queue or, for a dead letter, from its source queue. Wall clock,
   * milliseconds.
   */
  readonly firstTakenMs: number
  /** The number of earlier deliveries of the message that count for `maxAttempts`. */
  readonly failures: number
  /** Only for a dead letter: the number of its deliveries in its source queue, and in the sources of that queue. */
  readonly sourceAttempts?: number
  /** The message's original queue, if the message was moved out of that queue. Since machine version 6. */
  readonly movedFrom?: string
}

export const detachedActions = ['ack', 'ackLate', 'release', 'return', 'extend'] as const
/**
 * What a settlement does with a message from an SQS receive, whose *deadline* is the end of its visibility timeout:
 * - `ack` deletes the message while it is in flight.
 * - `ackLate` also deletes it after the deadline, even if another SQS receive holds it or it is a dead letter.
 * - `release` requeues it and counts as a failure, as a deadline does.
 * - `return` requeues it as if it had never been delivered.
 * - `extend` sets the deadline to `ms` from now, which may be earlier than before.
 */
export type DetachedAction = (typeof detachedActions)[number]

export interface DetachedSettlement extends Receipt {
  readonly action: DetachedAction
  readonly ms?: number
  /** If true, `release` and `extend` also apply after the visibility timeout. Ignored by machine version 5. */
  readonly late?: boolean | undefined
}

/** Why the settlement of a message from an SQS receive had no effect. */
export const Unsettled = {
  /** The receipt belongs to another queue. */
  foreign: 1,
  /** The delivery is over, and the message was not found in the queue. */
  gone: 2,
  /** The delivery is over, and the message is still in the queue, or has become a dead letter. */
  requeued: 3,
} as const
export type Unsettled = (typeof Unsettled)[keyof typeof Unsettled]

export type DetachedCommand =
  /**
   * An SQS receive. It is like the command `receive`, but the deliveries belong to the queue and outlive the session,
   * and `visibilityTimeoutMs` may be 0. The `received` frame has their receipts. Result: { consumer }, the number that
   * the frames with the messages carry.
   */
  | {
      readonly type: 'take'
      readonly queue: string
      readonly max: number
      readonly waitMs: number
      readonly visibilityTimeoutMs: number
      /**
       * If true, with a message that has a key, the receive also gets the next messages with that key, whatever
       * `perKey.concurrency` says. FIFO queues of SQS work this way.
       */
      readonly batchesKeys?: boolean | undefined
      /**
       * A receive that repeats this id within `limits.receiveRepeatMs` gets the same deliveries with a new deadline,
       * unless one of them has ended or was extended.
       */
      readonly requestId?: string | undefined
    }
  /**
   * Settles deliveries of SQS receives by their receipts. Result: a value of `Unsettled` for each settlement that had
   * no effect, by its index in the list.
   */
  | { readonly type: 'settleDetached'; readonly queue: string; readonly settlements: readonly DetachedSettlement[] }
