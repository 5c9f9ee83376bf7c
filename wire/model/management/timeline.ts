/** The answer to the query `timeline`: what a node's journal knows of some messages. Times are by the wall clock. */
import type { DeathReason } from '../delivery.ts'

/** An answer has at most this many messages, the newest ones. */
export const TIMELINE_MESSAGES_MAX = 100

/** The longest text that a query may ask for, in characters. It is far above any id or key that the journal keeps. */
export const TIMELINE_TEXT_CHARS_MAX = 65_536

/** Which of a message's ids is the text that was asked for. */
export type TimelineMatch = 'id' | 'correlationId' | 'dedupId' | 'key'

/**
 * How a message's stay in a queue has ended.
 *
 * - `acknowledged`: a consumer has finished it.
 * - `dead`: it was rejected, has failed too often, or has exceeded the queue's length limit.
 * - `expired`: its TTL has ended.
 * - `removed`: a client has removed or replaced it.
 * - `purged`: the queue was purged or deleted.
 * - `moved`: it was moved or redriven.
 * - `queued`: the stay has not ended.
 * - `unknown`: the queue no longer has it, and the node cannot tell why.
 */
export type TimelineEnd = 'acknowledged' | 'dead' | 'expired' | 'removed' | 'purged' | 'moved' | 'queued' | 'unknown'

/**
 * How a delivery has ended.
 *
 * - `acknowledged`, `failed`, `rejected`: the consumer has said so.
 * - `released`: the consumer has given the message back without a failure.
 * - `timeout`: the visibility timeout has passed.
 * - `returned`: the consumer has ended, or has lost its connection.
 * - `removed`: the message was deleted while the consumer had it.
 * - `running`: the consumer still has the message.
 */
export type AttemptOutcome =
  'acknowledged' | 'failed' | 'rejected' | 'released' | 'timeout' | 'returned' | 'removed' | 'running'

/** A client that has published, consumed or removed a message. */
export interface TimelineClient {
  /** The client's name. Empty if it has none. */
  readonly name: string
  /** The client's user. Absent if it has none, or if you lack the permission `observe`. */
  readonly user?: string
}

export interface AttemptRow {
  readonly attempt: number
  /** Absent if the node does not know the consumer. */
  readonly consumer?: TimelineClient
  readonly startedMs: number
  /** Absent while the outcome is `running`. */
  readonly endedMs?: number
  readonly outcome: AttemptOutcome
  readonly error?: string
}

/** One stay of a message in a queue. */
export interface CopyRow {
  readonly queue: string
  readonly attempts: readonly AttemptRow[]
  readonly end: TimelineEnd
  /** Only if `end` is `dead`, or `deleted` if the message was `purged` with its queue. */
  readonly reason?: DeathReason | 'deleted'
  /** Only while the message is `queued`, and absent if it has changed during the look-up. */
  readonly state?: 'waiting' | 'delayed' | 'blocked' | 'held'
  /** When a `delayed` message is due. */
  readonly untilMs?: number
  readonly endedMs?: number
  /** The client whose call has ended the stay. */
  readonly by?: TimelineClient
}

export interface MessageRow {
  readonly session: number
  readonly sequence: number
  readonly matchedBy: TimelineMatch
  readonly topic: string
  readonly exchange?: string
  readonly wallMs: number
  /** Absent if the node does not know the publisher. */
  readonly publisher?: TimelineClient
  readonly streams: readonly string[]
  /** In the order in which the stays began. */
  readonly copies: readonly CopyRow[]
  /** Set if copies or early attempts are left out, since the answer would be too large. */
  readonly isPartial?: true
}

/** A time of which the journal has no events, or finds the messages only by their message ids. */
export interface GapRow {
  readonly fromMs: number
  readonly toMs: number
  readonly lacks: 'events' | 'ids'
}

export interface TimelineAnswer {
  /** The oldest first. */
  readonly messages: readonly MessageRow[]
  /** When the journal begins. */
  readonly sinceMs: number
  readonly gaps: readonly GapRow[]
  /** Whether more messages match than the answer has. */
  readonly isTruncated: boolean
  /** The node whose journal has answered. */
  readonly node: string
}
