/** The counters of all messages in the cluster. */

/** Counters since the log's first entry; none of them ever falls. */
export interface Totals {
  /** The number of published messages that were accepted, whether or not a queue or stream got them. */
  published: number
  /** The number of message copies that publishes have put into queues, one for each queue that a message reached. */
  routedCopies: number
  /** Messages that no queue or stream was bound for. */
  unroutable: number
  delivered: number
  /** Deliveries with an attempt above 1; part of `delivered`. */
  redelivered: number
  acked: number
  released: number
  rejected: number
  /** Deliveries requeued because their deadline passed. */
  expired: number
  /** Deliveries requeued because their consumer ended. */
  returned: number
  /** The number of message copies that were deleted with their queue, by a purge, or individually. */
  dropped: number
  /**
   * Message copies that entered a queue other than by a publish: dead letters, redriven or moved messages, and those
   * that stream groups read.
   */
  joined: number
  /**
   * Failures: reported by a handler, by a visibility timeout, or by the crash of a consumer that held a possible poison
   * message.
   */
  failed: number
  /** Messages that left their queue because they had failed too often, had expired, or exceeded its length limit. */
  died: number
  redriven: number
  /** Messages that were not stored, because the cluster remembered their ids. */
  duplicates: number
  /** Messages that an operator moved to another queue. */
  moved: number
  /** Messages that have failed `FAILURES_REPORTED` times in a queue without `maxAttempts`. */
  failedOften: number
}
