/**
 * Effects: what the nodes must do after an entry was applied. They are plain values, and the same on every replica.
 * Each replica performs the effects of the sessions that are attached to it, and ignores the others
 * (docs/internals/ARCHITECTURE.md, idea 4). An effect may be performed twice, or never if the node crashes. The
 * receiver detects this by sequences, delivery numbers and epochs.
 *
 * Effects hold no functions, no bodies, and no references to anything that changes.
 */

import type { ErrorCode } from '../../../wire/errors.ts'
import type { DeathReason } from '../../../wire/frames/deliver.ts'
import type { OutcomeNotice, SettledNotice } from '../../../wire/frames/session.ts'
import type { ReceivedRow } from '../../../wire/model/detached.ts'
import type { Omission } from '../../../wire/model/job.ts'
import type { PipelineResult } from '../../../wire/redis/results.ts'
import type { DeadLetterRecord, StreamLocation } from '../backlog/message-metadata.ts'
import type { StreamSegment } from '../base/segment.ts'
import type { Tail } from '../stream/tail.ts'
import type { JobResult } from './results.ts'

/**
 * The effect of a seal: `ranges` have left a partition's tail, and every node must append them to the segment file.
 * `before` and `segment` describe that segment before and after the seal.
 */
export interface Seal {
  readonly type: 'seal'
  readonly before: StreamSegment
  readonly segment: StreamSegment
  readonly ranges: Tail
}

/**
 * The cleaner has replaced the segments `sources` with `segment` (ADR 50). Every node must build the new segment's file
 * from its own files of `sources`.
 */
export interface Rewrite {
  readonly type: 'rewrite'
  readonly sources: readonly StreamSegment[]
  /** For each source segment, which of its messages are removed. node/streams/cleaning/bitmap.ts has the encoding. */
  readonly removals: readonly string[]
  readonly segment: StreamSegment
}

/** The receiver of a session's effects: the attachment that was current when the entry was applied. */
export interface Attachment {
  readonly session: number
  readonly node: string
  readonly bootId: number
  readonly epoch: number
}

export interface MessageCounts {
  readonly accepted: number
  readonly refused: Readonly<Partial<Record<ErrorCode, number>>>
}

export type Effect =
  /** The session's publishes up to the sequence number `upTo` are processed. Any rejections precede this effect. */
  | { readonly type: 'confirm'; readonly to: Attachment; readonly upTo: number }
  /**
   * A rejection, or the result of a control command. A control command always gets an outcome; if it succeeded and has
   * nothing to return, the outcome has no `result`.
   */
  | { readonly type: 'outcome'; readonly to: Attachment; readonly outcome: OutcomeNotice }
  /**
   * The results of a Redis pipeline, for the client that sent it. This effect precedes the `confirm` of the frame. The
   * state does not store the results, so they cannot be sent again.
   */
  | {
      readonly type: 'pipelineResult'
      readonly to: Attachment
      readonly result: PipelineResult
      /** False if no client of another node waits for this pipeline. Since machine version 7. */
      readonly wakes?: boolean
    }
  /**
   * For the metrics: how many messages of the Redis pipeline that begins with `sequence` were accepted and refused.
   * This effect precedes the `confirm` of the frame.
   */
  | ({ readonly type: 'pipelineCounts'; readonly to: Attachment; readonly sequence: number } & MessageCounts)
  /**
   * A session's frame was not applied, since frames before it are missing. The session's node must resend its frames
   * from the sequence number `expected` on.
   */
  | { readonly type: 'gap'; readonly to: Attachment; readonly expected: number }
  /** A frame was not applied, since `clockMs` is past a deadline in it. Only its client can renew that deadline. */
  | { readonly type: 'late'; readonly to: Attachment; readonly clockMs: number }
  /** A frame was not applied, since its epoch is not current: the session is no longer attached to the sender. */
  | { readonly type: 'staleFrame'; readonly session: number; readonly epoch: number }
  /** For the metrics: how long an acknowledged message of an SQS receive or a Redis group was in flight. */
  | { readonly type: 'acknowledged'; readonly to: Attachment; readonly heldMs: number }
  /**
   * The answer to a settle frame. `heldMs` is the longest time in flight among the acknowledged messages, or undefined
   * if none was acknowledged.
   */
  | {
      readonly type: 'settled'
      readonly to: Attachment
      readonly notice: SettledNotice
      readonly heldMs?: number
    }
  /**
   * Delivers messages to a consumer. The arrays are parallel: element i is the delivery with the number `firstDelivery`
   * + i, whose message is in the log entry `indexes[i]` at `positions[i]`.
   */
  | {
      readonly type: 'deliver'
      readonly to: Attachment
      readonly consumer: number
      /** The queue's name, for a subscription. All effects of a session with this name must reach its client in order. */
      readonly subscriptionQueue?: string
      readonly firstDelivery: number
      readonly indexes: readonly number[]
      readonly positions: readonly number[]
      readonly attempts: readonly number[]
      /** A sparse array with the dead-letter history of each delivery whose message has been dead-lettered. */
      readonly deaths?: readonly (readonly DeadLetterRecord[] | undefined)[]
      /** A sparse array that is true for each delivery whose message came from another queue. */
      readonly transferred?: readonly (true | undefined)[]
      /** True for a redelivered message that has never failed. It is left out when deliveries are sent again. */
      readonly neverFailed?: readonly (true | undefined)[]
      /** For each delivery of a stream group, where its message is in the stream. */
      readonly locations?: readonly (StreamLocation | undefined)[]
      /**
       * The fencing token, which increases with each new active consumer. Undefined unless the queue has
       * `singleActive`.
       */
      readonly fence?: number
    }
  /**
   * A receive is complete, and has got the deliveries numbered 1 to `count`. If `count` is 0, no message arrived in
   * time, and the receive's consumer has ended. For an SQS receive, `taken` has the receipts.
   */
  | {
      readonly type: 'received'
      readonly to: Attachment
      readonly consumer: number
      readonly count: number
      readonly taken?: readonly ReceivedRow[]
    }
  /** The consumer gets no more messages until its client resumes it (delivery/suspension.ts). */
  | { readonly type: 'suspended'; readonly to: Attachment; readonly consumer: number }
  /**
   * Tells the client that a delivery has ended, because its message was removed from the queue. With `unlessStarted`,
   * the effect means instead that the job's flow was cancelled. The delivery then stays open until the client settles
   * it.
   */
  | {
      readonly type: 'removed'
      readonly to: Attachment
      readonly consumer: number
      readonly delivery: number
      readonly unlessStarted?: true
    }
  /** The machine ended a consumer, because its queue was deleted. */
  | { readonly type: 'cancelled'; readonly to: Attachment; readonly consumer: number; readonly reason: string }
  /** The session is now attached to the node, in answer to the node's command `openSession` or `attach`. */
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
   * Brings an attached session up to date after its node has installed a checkpoint (`Machine.resume`). The node has
   * missed the effects of the entries that the checkpoint covers. All unacked deliveries of the session follow this
   * effect, even if they were sent before.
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
      readonly code: 'SessionLost' | 'Precondition' | 'LimitExceeded' | 'DiskFull' | 'Validation'
      readonly message: string
    }
  /** The session is no longer attached to the node in `to`. That node must stop using the client's socket. */
  | {
      readonly type: 'detached'
      readonly to: Attachment
      readonly reason: 'moved' | 'closed' | 'nodeLost' | 'socketClosed' | 'expired' | 'slowConsumer'
    }
  /** Wakes the waiting readers of a stream that has new messages or was deleted. */
  | { readonly type: 'streamChanged'; readonly stream: string }
  | Seal
  | Rewrite
  /**
   * Makes the leader check whether it has messages to copy. `queue` is the id of a stream group or of a stream. A group
   * may need a backfill, or has just received one. A stream may have dead letters waiting to be copied into it.
   */
  | { readonly type: 'backfillDue'; readonly queue: number }
  /**
   * A job has ended. `evicted` is the number of older results that were deleted to stay within
   * `limits.resultsBytesMax`.
   */
  | {
      readonly type: 'resultStored'
      readonly queue: string
      readonly session: number
      readonly sequence: number
      readonly omitted?: Omission
      readonly evicted: number
      /**
       * The job's result, for clients that wait for it. The node cannot look the result up in the state, because the
       * same entry may already have evicted it. Since machine version 6.
       */
      readonly result?: Pick<JobResult, 'state' | 'attempt' | 'wallMs' | 'value' | 'child' | 'error'>
    }
  /** Wakes the watchers of a job whose handler has reported its start, its progress or an error. */
  | {
      readonly type: 'jobReported'
      readonly queue: string
      readonly session: number
      readonly sequence: number
      readonly consumer: number
      readonly delivery: number
    }
  /** Wakes the waiting requests of a Kafka group whose members or rebalance phase have changed. */
  | { readonly type: 'consumerGroupChanged'; readonly group: string }
  /** A schedule was set or has run, so the leader must check whether to propose its next due time or its next run. */
  | { readonly type: 'scheduleChanged' }
  /** A user was created, changed or removed. Some of the user's connections may have to be closed. */
  | { readonly type: 'userChanged'; readonly user: string }
  /** An operator's command, for the audit log of the session's node. `code` is set if the command was rejected. */
  | {
      readonly type: 'audited'
      readonly to: Attachment
      /** The user who sent the audited command. Empty if the session belongs to no user. */
      readonly user: string
      readonly action: string
      readonly subject: string
      /** If the audited command concerns a binding, describes that binding. */
      readonly detail?: string
      readonly code?: string
      /**
       * Set if clients can cause very many audit lines of this kind. It selects the rate limit that the node applies to
       * such lines (node/gateway/session-audit.ts).
       */
      readonly limit?: 'routine' | 'frequent' | 'rejection'
    }
  /** A list or a stream was deleted because its TTL has ended. The leader writes that to its audit log. */
  | { readonly type: 'keyExpired'; readonly kind: 'list' | 'stream'; readonly name: string }
  /** TTLs have counted this time without a leader. The leader logs it. */
  | { readonly type: 'outageCounted'; readonly ms: number }
  /** Messages in this queue have failed so often that they may be poison messages. */
  | { readonly type: 'failsOften'; readonly queue: string; readonly failures: number }
  | { readonly type: 'deadLettered'; readonly reason: DeathReason; readonly count: number }
  /** Dead letters were not kept, since the customer who received them has too many. For the log and the metrics. */
  | { readonly type: 'deadLettersDeleted'; readonly customer: string; readonly count: number }
  /** A customer's session has ended, since its private queues held too much of the publisher's quota. For the same. */
  | { readonly type: 'slowConsumerEnded'; readonly customer: string; readonly publisher: string }
  /**
   * A `nodeStarted` command was refused, because the log has a higher boot id for this node. So another process of the
   * node has started later.
   */
  | { readonly type: 'bootRefused'; readonly node: string; readonly bootId: number }
