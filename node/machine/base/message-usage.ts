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
  /** The state's totals of bytes by quota owner. The list that holds the message adds `bytes` to them. */
  readonly total: Tally
  /** The state's totals of messages by quota owner, for the quota `queuedMessages`. */
  readonly messages: Tally
}
