/** What a message counts toward the quota `diskBytes` of one user, its quota owner (ADR 49). */
import type { Tally } from './tally.ts'

/** The bytes that each message counts in addition to its size. They stand for its topic, its key and its framing. */
export const MESSAGE_OVERHEAD_BYTES = 64

/**
 * The usage of one message in one queue. It is immutable, and messages of equal quota owner and size may share it.
 */
export interface MessageUsage {
  readonly quotaOwner: string
  readonly bytes: number
  /** The bytes of all users in the state, which the lists that hold the message update. */
  readonly total: Tally
  /** Likewise the numbers of their messages, for the quota `queuedMessages`. */
  readonly messages: Tally
}
