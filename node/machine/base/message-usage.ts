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
  /** A user, one of its principals, or the name for what a customer has received (received.ts). */
  readonly quotaOwner: string
  /** 0 if the message counts toward no quota. The usage then only names the customer whose turn its key shares. */
  readonly bytes: number
  /** The customer whose turn the message's key shares (ADR 88). It stays when a dead letter gets another quota owner. */
  readonly customer: string | undefined
  /** Whether the message counts toward `queuedMessages` as a dead letter too. */
  readonly isQueuedWhenDead: boolean
  /** The cluster's totals by quota owner. A list adds to them while it holds the message. */
  readonly totals: UsageTotals<Tally>
}

export interface UsageTotals<Counter> {
  readonly diskBytes: Counter
  readonly queuedMessages: Counter
  /** The dead letters of each customer in queues. A refusal names their number. */
  readonly deadLetters: Counter
}
