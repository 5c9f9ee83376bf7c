/** What a message counts toward the quota `diskBytes` of one user, its quota owner (ADR 49). */
import type { Tally } from './tally.ts'

/**
 * The overhead that each message counts toward a quota in addition to its size. It stands for the topic, the key and
 * the framing.
 */
export const MESSAGE_OVERHEAD_BYTES = 64

/**
 * The usage of one message in one queue. It is immutable, and messages of equal quota owner and size may share it.
 */
export interface MessageUsage {
  /** A principal, if it has published the message. */
  readonly quotaOwner: string
  readonly bytes: number
  /**
   * The cluster's byte totals for each quota owner. A list adds `bytes` to the owner's total while it holds the
   * message.
   */
  readonly total: Tally
  /** The state's totals of messages by quota owner, for the quota `queuedMessages`. */
  readonly messages: Tally
}
