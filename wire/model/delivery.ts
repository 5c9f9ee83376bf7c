/** A message as nodes send it to clients, with its dead-letter records and the errors of its handlers. */

import type { FailedChild } from './flow.ts'

/** Why a handler failed or rejected a message. */
export interface HandlerError {
  /** The error's message. */
  readonly error?: string | undefined
  /** The name of the error's class, such as `TypeError`. Present only with `error`. Since machine version 5. */
  readonly errorName?: string | undefined
  /** The error's stack trace. Present only together with `error`. Since machine version 5. */
  readonly errorStack?: string | undefined
}

/** The `errorName` of a message whose body does not fit its consumer's schema. */
export const SCHEMA_MISMATCH = 'SchemaMismatch'

export const deathReasons = ['rejected', 'failed', 'expired', 'length'] as const
/**
 * Why a message was dead-lettered: a consumer `rejected` it, it `failed` too often, its TTL `expired`, or its queue
 * exceeded a `length` limit.
 */
export type DeathReason = (typeof deathReasons)[number]

/** A dead-letter record. It sums up all the times that a message was dead-lettered from one queue for one reason. */
export interface DeadLetterNotice {
  /** The queue that the message was in. */
  readonly queue: string
  readonly reason: DeathReason
  /** How often the message was delivered from the queue that dead-lettered it. */
  readonly attempts: number
  readonly wallMs: number
  /**
   * How often the message was dead-lettered from that queue for that reason. The other fields describe the last time,
   * except `firstWallMs` and `isFirst`.
   */
  readonly count: number
  /** When the message was first dead-lettered from this queue for this reason. Absent if that happened only once. */
  readonly firstWallMs?: number
  /** True if the message's very first dead-lettering had this record's queue and reason. */
  readonly isFirst?: boolean
  /** The topic or routing key with which the message had reached the queue that dead-lettered it. */
  readonly topic?: string
  /** The exchange, if any, that had routed the message to the queue that dead-lettered it. */
  readonly exchange?: string
  /** The error of the handler that failed last or rejected the message, if there was one. */
  readonly error?: string
  /** The class name and stack trace of the handler's error, if the handler's client has sent them. */
  readonly errorName?: string
  readonly errorStack?: string
  /** Set if the job is a parent in a flow, and has failed because of this child. */
  readonly child?: FailedChild
}

export interface OutgoingDelivery {
  readonly session: number
  readonly sequence: number
  readonly wallMs: number
  /** The topic, or the routing key if the message was published to an exchange. */
  readonly topic: string
  readonly attempt: number
  readonly message: Uint8Array
  /** The exchange that the message was published to. Undefined for messages to a topic or directly to a queue. */
  readonly exchange?: string | undefined
  /** The dead-letter records, newest first. Undefined for most messages. */
  readonly deaths?: readonly DeadLetterNotice[] | undefined
  /** The key and the priority with which the message was published. */
  readonly key?: string | undefined
  readonly priority?: number | undefined
  /** The message's partition and offset in its stream. The node sets them only for deliveries of a stream group. */
  partition?: number | undefined
  offset?: number | undefined
  /** True for a redelivered message that is known never to have failed, such as a postponed one. */
  neverFailed?: boolean | undefined
  /**
   * The client chooses a handler by topic. If a message came from another queue, its own topic may match no binding of
   * this queue, and the client uses this topic instead. For a message that was in this queue before, this is the topic
   * that it had then. Otherwise it is the queue's name.
   */
  readonly dispatchTopic?: string | undefined
}
