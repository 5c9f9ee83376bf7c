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
  /** A user, or one of its principals. */
  readonly quotaOwner: string
  /** 0 if the message counts toward no quota. The usage then only names the customer whose turn its key shares. */
  readonly bytes: number
  /**
   * Whether the rules for a customer's messages apply (ADR 88): its key shares the customer's turn, and as a dead letter
   * it does not count toward `queuedMessages`.
   */
  readonly isOfCustomer: boolean
  /** The cluster's totals by quota owner. A list adds to them while it holds the message. */
  readonly totals: UsageTotals<Tally>
}

export interface UsageTotals<Counter> {
  readonly diskBytes: Counter
  readonly queuedMessages: Counter
  /** The dead letters of each customer in queues. A refusal names their number. */
  readonly deadLetters: Counter
}
