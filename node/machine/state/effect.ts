/**
 * Effects: what the nodes must do after an entry was applied. They are plain values, and the same on every replica.
 * Each replica performs the effects of the sessions that are attached to it, and ignores the others
 * (docs/ARCHITECTURE.md, idea 4). An effect may be performed twice, or never if the node dies. The receiver can tell by
 * sequences, delivery numbers and epochs.
 *
 * Effects hold no functions, no bodies, and no references into the machine's state.
 */
import type { DeathReason } from '../../../wire/frames/deliver.ts'
import type { OutcomeNotice, SettledNotice } from '../../../wire/frames/session.ts'
import type { Death } from '../backlog/message-metadata.ts'

/** The receiver of a session's effects: the attachment that was in force when the entry was applied. */
export interface Attachment {
  readonly session: number
  readonly node: string
  readonly bootId: number
  readonly epoch: number
}

export type Effect =
  /** Every publish of the session up to `upTo` is judged. The outcomes of those that failed come before this effect. */
  | { readonly type: 'confirm'; readonly to: Attachment; readonly upTo: number }
  /**
   * A rejection, or the result of a control command. A control command always gets an outcome; if it succeeded and has
   * nothing to return, the outcome has no `result`.
   */
  | { readonly type: 'outcome'; readonly to: Attachment; readonly outcome: OutcomeNotice }
  /** A frame was not applied, since frames before it are missing. The gateway sends again from `expected` on. */
  | { readonly type: 'gap'; readonly to: Attachment; readonly expected: number }
  /**
   * A frame named an epoch that is not in force, and was not applied. The session is not attached where the sender
   * believed.
   */
  | { readonly type: 'staleFrame'; readonly session: number; readonly epoch: number }
  /** `heldMs`: how long the consumer had the acknowledged message that it got first. Undefined if it acknowledged none. */
  | {
      readonly type: 'settled'
      readonly to: Attachment
      readonly notice: SettledNotice
      readonly heldMs?: number
    }
  /**
   * Messages for a consumer. Row i is delivery `firstDelivery` + i, of the message at (`indexes[i]`, `positions[i]`).
   */
  | {
      readonly type: 'deliver'
      readonly to: Attachment
      readonly consumer: number
      readonly firstDelivery: number
      readonly indexes: readonly number[]
      readonly positions: readonly number[]
      readonly attempts: readonly number[]
      /** For rows whose messages were dead letters before, their deaths. There are holes for the others. */
      readonly deaths?: readonly (readonly Death[] | undefined)[]
      /** True for rows whose messages came from another queue. There are holes for the others. */
      readonly transferred?: readonly (true | undefined)[]
      /** Rises with each new consumer of a queue that has one at a time. Undefined for other queues. */
      readonly fence?: number
    }
  /**
   * The end of a receive. It got deliveries 1 to `count` of its consumer, and gets no more. If `count` is 0, no message
   * came while the receive waited, and the consumer has ended.
   */
  | { readonly type: 'received'; readonly to: Attachment; readonly consumer: number; readonly count: number }
  /** The consumer gets no more messages until its client resumes it (delivery/suspension.ts). */
  | { readonly type: 'suspended'; readonly to: Attachment; readonly consumer: number }
  /** The machine ended a consumer, because its queue was deleted. */
  | { readonly type: 'cancelled'; readonly to: Attachment; readonly consumer: number; readonly reason: string }
  /** The answer to `openSession` and `attach`. */
  | {
      readonly type: 'attached'
      readonly to: Attachment
      readonly nonce: number
      readonly connection: number
      readonly lastSequence: number
      readonly outcomes: readonly OutcomeNotice[]
      readonly consumers: readonly number[]
    }
  /**
   * The present state of a session that stayed attached while its node's machine was restored from a checkpoint. The
   * effects of the entries in between were never performed here (`Machine.resume`). The session's open deliveries
   * follow, even if they were delivered before.
   */
  | {
      readonly type: 'resumed'
      readonly to: Attachment
      readonly lastSequence: number
      readonly outcomes: readonly OutcomeNotice[]
      readonly consumers: readonly number[]
    }
  | {
      readonly type: 'attachRefused'
      readonly node: string
      readonly bootId: number
      readonly nonce: number
      readonly code: 'SessionLost' | 'Precondition' | 'LimitExceeded' | 'Validation'
      readonly message: string
    }
  /** The attachment has ended. If its socket is still open, nothing more can be done with it. */
  | {
      readonly type: 'detached'
      readonly to: Attachment
      readonly reason: 'moved' | 'closed' | 'nodeLost' | 'socketClosed' | 'expired'
    }
  /** A user was made, changed or removed. Some of the user's connections may have to end. */
  | { readonly type: 'userChanged'; readonly user: string }
  /** An operator has changed something, or was refused with the code. The session's node writes that into its log. */
  | {
      readonly type: 'audited'
      readonly to: Attachment
      /** Empty: the session belongs to no user. */
      readonly user: string
      readonly action: string
      readonly subject: string
      /** Which binding of the subject. */
      readonly detail?: string
      readonly code?: string
    }
  /** Messages in this queue have failed so often that they may fail for ever. */
  | { readonly type: 'failsOften'; readonly queue: string; readonly failures: number }
  /** So many messages have become dead letters in this entry, for this reason. */
  | { readonly type: 'deadLettered'; readonly reason: DeathReason; readonly count: number }
  /** `nodeStarted` had a lower boot id than another process of this node, so that process started later. */
  | { readonly type: 'bootRefused'; readonly node: string; readonly bootId: number }
