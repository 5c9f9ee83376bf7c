/**
 * Control frames: log frames with one command of a client, such as `declareQueue`, as a MessagePack map after the
 * header. A command takes one sequence number of its session, so it is applied once. The commands that nodes propose
 * themselves have the same layout.
 */

import { FrameKind, LOG_HEADER_BYTES, type LogHeader, viewOf, writeLogHeader } from '../frame.ts'
import type { LimitName } from '../model/cluster-limits.ts'
import type {
  ConsumerProtocolCommand,
  KafkaGroupCommand,
  MemberIdentity,
  PartitionOffset,
} from '../model/consumer-group.ts'
import type { DetachedCommand } from '../model/detached.ts'
import type { ExchangeSettings } from '../model/exchange.ts'
import type { FolderClaim } from '../model/management/bucket.ts'
import type { UserMetadataChanges, VirtualHostMetadata } from '../model/management/metadata.ts'
import type { AccessKeyChanges } from '../model/permissions/credentials.ts'
import type { DeniedPatterns, UserRights } from '../model/permissions/types.ts'
import type { Policy, PolicyName } from '../model/policies/policy.ts'
import type { ProtocolDefaults } from '../model/protocol-defaults.ts'
import type { AmqpDeclaration, FixedSettings, ProtocolSettings, SettingChanges } from '../model/queue-settings.ts'
import type { MessageHandle, RememberedId } from '../model/queued-message.ts'
import type { QuotaChanges } from '../model/quotas.ts'
import type { ScheduleDefinition } from '../model/schedule.ts'
import type { GroupStart, RetentionLimits } from '../model/stream.ts'
import type { TrustChanges } from '../model/trust.ts'
import { encode } from '../values/msgpack.ts'
import type { DeathReason } from './deliver.ts'

/** A binding from an exchange to a queue or to another exchange. Exactly one of `queue` and `toExchange` is set. */
export interface ExchangeBinding {
  readonly exchange: string
  /** The queue or stream that gets the matching messages. */
  readonly queue?: string
  readonly toExchange?: string
  /** The binding key: any string without the character NUL. Topic exchanges treat it as a pattern. */
  readonly key: string
  /**
   * The binding's arguments, encoded by `headersText`. Default: no arguments. Headers exchanges match them, and others
   * only store them.
   */
  readonly arguments?: string
}

/** A Kafka producer with a transactional id, which is `name`. */
export interface NamedProducer {
  readonly name: string
  readonly producer: number
  readonly epoch: number
}

/**
 * The commands that a client may send to the replicated machine. An absent field gets the default of the machine
 * version.
 */
export type ControlCommand =
  | {
      readonly type: 'declareQueue'
      readonly queue: string
      /** False: the queue is deleted with its last consumer. Default true. */
      readonly durable?: boolean
      /** Only this session may consume from the queue, and the queue is deleted with the session. Default false. */
      readonly exclusive?: boolean
    }
  /**
   * Creates the queue, or changes the given settings. With `mustMatch`, an existing queue is not changed, and the
   * command fails with Precondition unless the queue has exactly these settings. Since machine version 4.
   */
  | {
      readonly type: 'configureQueue'
      readonly queue: string
      readonly settings: FixedSettings & SettingChanges
      readonly mustMatch?: boolean
      /**
       * Names the caller's protocol, and lists the `settings` that are defaults of that protocol rather than a user's
       * choice. Absent for the SDK. Since machine version 6.
       */
      readonly defaults?: ProtocolDefaults
      /**
       * If true, the command only adds settings to an existing queue. It fails with Precondition if a user has already
       * chosen a different value for one of these settings, and with NotFound if there is no queue. Since machine
       * version 6.
       */
      readonly ifUnset?: boolean
      /**
       * A compare-and-set condition on the queue's setting `protocol`. The command fails with Conflict unless the
       * setting has this value (null: is unset), and with NotFound if there is no queue. Since machine version 5.
       */
      readonly ifProtocol?: ProtocolSettings | null
    }
  /**
   * Overrides settings of all queues whose names match the pattern `queues`. Overrides take precedence over
   * `configureQueue`. A setting that is null is unset, and null in place of the settings unsets all of them. Since
   * machine version 4.
   */
  | {
      readonly type: 'overrideSettings'
      readonly queues: string
      readonly settings: SettingChanges | null
    }
  /**
   * Deletes the queue. With `ifUnused` the command fails if the queue is in use, and with `ifEmpty` if it has
   * waiting messages. Both options exist since machine version 4. With `strict` (since version 9), it fails if the
   * queue has a message in any state, a consumer or a waiting receive.
   *
   * A queue normally cannot be deleted while another queue uses it as `deadLetter`. Since version 5, the queues in
   * `sources` do not prevent the deletion. Instead they lose their settings `deadLetter`, `maxAttempts` and `retry`.
   */
  | {
      readonly type: 'deleteQueue'
      readonly queue: string
      readonly ifUnused?: boolean
      readonly ifEmpty?: boolean
      readonly strict?: boolean
      readonly sources?: readonly string[]
    }
  /**
   * Counts the ready messages and the consumers of the queue, after everything that the session has sent before.
   * Result: { ready, consumers }. Since machine version 4.
   */
  | { readonly type: 'countQueue'; readonly queue: string }
  /**
   * Creates the user, or changes the given fields. Since machine version 4.
   *
   * - `password` is a hash, and `tokens` maps names to digests. Null removes the password or a token.
   * - `rights` replaces only the permissions that it lists.
   * - `denied`, `quotas` and `accessKeys` (since version 5) also change only the items that they list.
   * - In `accessKeys`, true adds a key and null removes it.
   * - In `trust` (since version 9), true adds a trust rule and null drops it.
   * - `scram` (since version 6) has the password's SCRAM verifiers. Null, or a new password alone, removes them.
   * - With `ifPermissions`, the command fails with Conflict unless the user exists and has this `permissionsText`.
   */
  | {
      readonly type: 'setUser'
      readonly user: string
      readonly password?: string | null
      readonly scram?: string | null
      readonly ifPermissions?: string
      readonly metadata?: UserMetadataChanges
      readonly tokens?: Readonly<Record<string, string | null>>
      readonly accessKeys?: AccessKeyChanges
      readonly trust?: TrustChanges
      readonly rights?: UserRights
      readonly denied?: DeniedPatterns
      readonly quotas?: QuotaChanges
    }
  /** Removes the user and closes its connections. Since machine version 4. */
  | { readonly type: 'removeUser'; readonly user: string }
  /**
   * Deletes the ready and delayed messages of a queue. Result: { ready, delayed }, the number of each. Since machine
   * version 4. With `detached` (since version 5), it also deletes the messages in flight to SQS receives. If one
   * command cannot delete all of these, the result has `more: 1`.
   */
  | { readonly type: 'purgeQueue'; readonly queue: string; readonly detached?: boolean }
  /** Pauses the queue's deliveries for `forMs`, or until the command `resumeQueue`. Since machine version 4. */
  | { readonly type: 'pauseQueue'; readonly queue: string; readonly forMs?: number }
  | { readonly type: 'resumeQueue'; readonly queue: string }
  /**
   * Moves the dead letters that are in the queue now to the queue `to`, or back to their queues of origin. `origin` and
   * `reason` filter them. Result: { redrive }, the number that identifies this redrive. Since machine version 4.
   */
  | {
      readonly type: 'redrive'
      readonly queue: string
      readonly to?: string
      readonly origin?: string
      readonly reason?: DeathReason
      readonly perSecond?: number
      /**
       * If true, the redrive stops at a full target queue, and skips messages whose ordering key is busy. Since machine
       * version 5.
       */
      readonly mayStop?: boolean
      /** If true, no dead letter moves while messages of the queue are in flight or wait for a retry. */
      readonly inOrder?: boolean
      /** If true, a redriven parent job of a flow runs even if its children have failed. Since machine version 7. */
      readonly continuesParents?: boolean
    }
  /**
   * Moves the messages that wait in the queue now to the queue `to`, `max` at most. Result: { redrive }, the number of
   * the move. Since machine version 4.
   */
  | {
      readonly type: 'move'
      readonly queue: string
      readonly to: string
      readonly perSecond?: number
      readonly max?: number
      /**
       * If true, a move from a group includes the messages that it has not read from its stream yet. Since machine
       * version 6.
       */
      readonly unread?: boolean
      /**
       * If true, the move stops when the target queue is full, and skips messages whose ordering key is busy. Clients
       * must opt in, because older clients would mistake an early stop for a complete move. Since machine version 5.
       */
      readonly mayStop?: boolean
      /**
       * If true, nothing moves while messages of the queue are in flight or wait for a retry, so that no message
       * overtakes an earlier one. Since machine version 5.
       */
      readonly inOrder?: boolean
    }
  /** Cancels a redrive or a move. Since machine version 4. */
  | { readonly type: 'endRedrive'; readonly queue: string; readonly redrive: number }
  /**
   * Deletes up to 100 messages in any state. The consumer of a message in flight gets a `removed` frame. Result: {
   * count }, the number of handles that named a message, and `parents` if some were parents in flows. Since machine
   * version 5, like `promoteMessages`, `redriveMessages` and `declareStream`.
   */
  | {
      readonly type: 'removeMessages'
      readonly queue: string
      readonly messages: readonly MessageHandle[]
      /**
       * If the command removes a message, the cluster also forgets this `dedupId`, so that it can be published again.
       * The message with that id must have been sent directly to the queue.
       */
      readonly release?: RememberedId
      /**
       * An alternative to `messages`, which must then be empty. Deletes up to `max` of the oldest ready dead letters
       * that came from the queue `origin`. One command does limited work, so it may delete fewer even though more
       * remain. Since machine version 7.
       */
      readonly deadLetters?: { readonly origin: string; readonly reason?: DeathReason; readonly max: number }
    }
  /** Makes delayed messages due now. Result: { count }, the number of handles that named a delayed message. */
  | { readonly type: 'promoteMessages'; readonly queue: string; readonly messages: readonly MessageHandle[] }
  /**
   * Moves ready dead letters to the queue `to`, or back to their queues of origin. Result: { count, full, orphaned },
   * where `count` dead letters were moved, `full` stay because their target is full, and `orphaned` stay because their
   * queue of origin no longer exists.
   */
  | {
      readonly type: 'redriveMessages'
      readonly queue: string
      readonly messages: readonly MessageHandle[]
      readonly to?: string
      /** If true, a redriven parent job of a flow runs even if its children have failed. */
      readonly continuesParents?: boolean
    }
  /**
   * Redrives the dead letters of one flow, children first. `queue`, `session` and `sequence` name any job of the flow.
   * Result: { count, full, next }. `count` dead letters were moved, and `full` stay because their target is full. If
   * `next` is not 0, repeat the command with `from` set to `next`. Since machine version 7.
   */
  | {
      readonly type: 'resumeFlow'
      readonly queue: string
      readonly session: number
      readonly sequence: number
      readonly from?: number
    }
  /** Creates a stream. For an existing stream, it can raise the limits, add partitions and add bindings. */
  | {
      readonly type: 'declareStream'
      readonly stream: string
      readonly validateOnly?: boolean | undefined
      readonly segmentBytes?: number | undefined
      /** True turns on the offloading of closed segments to the bucket. Since machine version 6. */
      readonly offload?: boolean | undefined
      /**
       * With `keys`, the stream keeps the last offset of each key. With `latest`, it keeps only the last message of
       * each key.
       */
      readonly keys?: boolean | undefined
      readonly latest?: boolean | undefined
      readonly maxKeys?: number | undefined
      readonly maxBytes?: number | undefined
      readonly retention: RetentionLimits
      readonly partitions?: number
      readonly bind?: readonly string[]
      /** The arguments with which an AMQP client declares the stream. They are stored only if the stream is new. */
      readonly amqp?: AmqpDeclaration
      /** The caller's protocol, and the settings that its user did not choose, as in `configureQueue`. */
      readonly defaults?: ProtocolDefaults
      /** If true, an existing stream keeps its settings. Only the defaults that another protocol has set may change. */
      readonly ifAbsent?: boolean
      /** The command fails with Conflict if the stream exists. */
      readonly mustBeNew?: boolean
      /**
       * If true, each partition keeps only the last message of each key, like a compacted Kafka topic. `config` holds
       * an adapter's opaque settings. Both fields apply only to a new stream. Use `configureStream` to change them
       * later.
       */
      readonly compacted?: boolean
      readonly config?: string
    }
  /**
   * Replaces the stream's retention and its `config`, the opaque settings of an adapter. The command takes effect only
   * if the stream's current `config` equals `formerConfig`. A compacted stream keeps the last message of each key in
   * each partition. Only an empty stream can change `compacted`.
   */
  | {
      readonly type: 'configureStream'
      readonly stream: string
      readonly retention: RetentionLimits
      readonly compacted: boolean
      readonly config: string
      readonly formerConfig: string
      /** True enables offloading to the bucket. Offloading cannot be disabled again. Since machine version 6. */
      readonly offload?: boolean | undefined
      /**
       * Names the caller's protocol, and lists the retention limits that are defaults of that protocol rather than a
       * user's choice. Since machine version 6.
       */
      readonly defaults?: ProtocolDefaults
      readonly validateOnly?: boolean | undefined
    }
  /**
   * Registers a reader that supports only streams with one partition. While the reader is registered, such a stream
   * cannot get more partitions. `reader` is an id that the session chooses. Since machine version 6.
   */
  | { readonly type: 'addStreamReader'; readonly stream: string; readonly reader: number; readonly name: string }
  | { readonly type: 'removeStreamReader'; readonly reader: number }
  /** Raises the stream's number of partitions to `partitions`. Fails with Conflict if it already has that many. */
  | {
      readonly type: 'growStream'
      readonly stream: string
      readonly partitions: number
      readonly validateOnly?: boolean | undefined
    }
  /**
   * Removes the messages of a partition below an offset, or all of them. Result: { first }, the first offset that
   * remains.
   */
  | { readonly type: 'trimStream'; readonly stream: string; readonly partition: number; readonly offset?: number }
  /**
   * Creates an idempotent producer. A producer with a `name` can use transactions, and fences the previous producer of
   * that name. An existing producer passes its `producer` and `epoch` to get its own next epoch. Result: { producer,
   * epoch }.
   */
  | ({ readonly type: 'initProducer'; readonly timeoutMs?: number } & Partial<NamedProducer>)
  | ({
      readonly type: 'addToTransaction'
      readonly partitions?: readonly (readonly [stream: string, partition: number])[]
      readonly group?: string
    } & NamedProducer)
  | ({
      readonly type: 'commitInTransaction'
      readonly generation: number
      readonly offsets: readonly PartitionOffset[]
    } & MemberIdentity &
      NamedProducer)
  /**
   * Commits or aborts a Kafka transaction. With `raisesEpoch`, the producer also gets a new epoch for its next
   * transaction, and the result is { producer, epoch }.
   */
  | ({ readonly type: 'endTransaction'; readonly commit: boolean; readonly raisesEpoch?: boolean } & NamedProducer)
  /** Aborts the open transaction of any user's producer, as its timeout would. */
  | ({ readonly type: 'abortTransaction' } & NamedProducer)
  | { readonly type: 'setRetention'; readonly stream: string; readonly retention: RetentionLimits }
  | { readonly type: 'bindStream'; readonly stream: string; readonly pattern: string }
  | { readonly type: 'unbindStream'; readonly stream: string; readonly pattern: string }
  | {
      readonly type: 'deleteStream'
      readonly stream: string
      readonly ifEmpty?: boolean
      readonly ifLatest?: boolean
      /** The command fails if the stream is in use. Since machine version 10. */
      readonly ifUnused?: boolean
      /** The command fails if the stream has messages, groups or registered readers. Since machine version 9. */
      readonly strict?: boolean
      /**
       * Proof for `ifEmpty` that a compacted stream is empty. The sender has found no key with a value, and passes the
       * stream's identity and the sum of its stable offsets at that time. The stream counts as empty only if both are
       * unchanged. Since machine version 6.
       */
      readonly emptyAt?: readonly [identity: string, offsets: number]
    }
  /**
   * Creates a group of the stream, or changes it. `queue` is the name of its queue, and `settings` are as in
   * `configureQueue`.
   */
  | ({
      readonly type: 'declareGroup'
      readonly stream: string
      readonly queue: string
      readonly settings?: FixedSettings & SettingChanges
      readonly match?: readonly string[] | undefined
    } & GroupStart)
  /** Moves a stream group to another position. Result: { before, after }, the group's lag before and after. */
  | ({ readonly type: 'seekGroup'; readonly queue: string; readonly dryRun?: boolean } & GroupStart)
  | KafkaGroupCommand
  | ConsumerProtocolCommand
  /** Creates or replaces a schedule. The next due time of an existing one stays, unless its timing rule changes. */
  | ({ readonly type: 'setSchedule' } & ScheduleDefinition)
  /** Deletes the schedule. Result: { count }, 1 if it existed and else 0. */
  | { readonly type: 'removeSchedule'; readonly schedule: string }
  /**
   * Makes the schedule publish its message once now, and leaves its next due time as it is. Result:
   * { session, sequence }, the id of that message, which one of the next log entries publishes.
   */
  | { readonly type: 'runSchedule'; readonly schedule: string }
  /** Stops the schedule's regular runs. Since machine version 10. */
  | { readonly type: 'pauseSchedule'; readonly schedule: string }
  /** Ends a pause. The session's user takes over a schedule whose owner was removed. Since machine version 10. */
  | { readonly type: 'resumeSchedule'; readonly schedule: string }
  /**
   * With `mergesDefaults`, the queue loses the defaults of another protocol, as in a declaration. An import does not set
   * it, since it also restores the bindings of AMQP's clients. Since machine version 10.
   */
  | {
      readonly type: 'bind'
      readonly queue: string
      readonly pattern: string
      readonly mergesDefaults?: boolean | undefined
    }
  | { readonly type: 'unbind'; readonly queue: string; readonly pattern: string }
  /**
   * Creates the exchange. If it exists, the command has no effect with equal settings, and fails with different
   * settings. Since machine version 4, like most commands about exchanges. The adapter settings in `protocol` (since
   * version 5) are stored only if the exchange is new.
   */
  | ({
      readonly type: 'declareExchange'
      readonly exchange: string
      readonly protocol?: ProtocolSettings
    } & ExchangeSettings)
  /**
   * Replaces the opaque adapter settings (`protocol`) of the exchange; null removes them. With `ifProtocol` the command
   * fails with Conflict unless the present settings equal it. Since machine version 5.
   */
  | {
      readonly type: 'configureExchange'
      readonly exchange: string
      readonly protocol: ProtocolSettings | null
      readonly ifProtocol?: ProtocolSettings | null
    }
  /** Deletes the exchange. With `ifUnused` the command fails while the exchange is the source of any binding. */
  | { readonly type: 'deleteExchange'; readonly exchange: string; readonly ifUnused?: boolean }
  /**
   * Adds a binding. Since machine version 5, it can replace existing bindings with the same source, key and
   * destination. It does so if `ifArguments` is given, or if the source exchange has adapter settings (`protocol`).
   *
   * `ifArguments` is a compare-and-set condition. A string must equal the arguments of one of the replaced bindings.
   * Null requires that there is no binding to replace. Otherwise the command fails with Conflict.
   */
  | ({ readonly type: 'bindExchange'; readonly ifArguments?: string | null } & ExchangeBinding)
  /** Removes a binding from an exchange. Has no effect if there is no such binding. */
  | ({ readonly type: 'unbindExchange' } & ExchangeBinding)
  /**
   * Adds the virtual host with its built-in exchanges, unless it exists. Without `adopt` the command fails if existing
   * names already begin with the virtual host's prefix. Since machine version 5.
   */
  | {
      readonly type: 'addVirtualHost'
      readonly virtualHost: string
      readonly adopt?: boolean
      readonly metadata?: VirtualHostMetadata
    }
  /**
   * Removes the virtual host. With `keep`, its queues and exchanges remain. Without `keep`, the command fails if the
   * virtual host has non-exclusive queues or declared exchanges. Since machine version 5.
   */
  | { readonly type: 'removeVirtualHost'; readonly virtualHost: string; readonly keep?: boolean }
  /** Sets a limit of the cluster. Null restores its default. Since machine version 6. */
  | { readonly type: 'setLimit'; readonly limit: LimitName; readonly value: number | null }
  /** Adds or removes a pattern of the names that nobody may delete or purge. Since machine version 9. */
  | { readonly type: 'protect'; readonly pattern: string }
  | { readonly type: 'unprotect'; readonly pattern: string }
  /** Records the cluster's present time as that of its last successful backup. Since machine version 9. */
  | { readonly type: 'recordBackup' }
  /** Sets the key prefixes of in-memory Redis lists and streams. Null restores the default. Since machine version 7. */
  | { readonly type: 'setResidentPrefixes'; readonly prefixes: readonly string[] | null }
  /**
   * Sets the bucket for offloaded segments. Since machine version 6. If `deleteAfterMs` is absent, the deletion delay
   * keeps its value. Since version 7, the command may also record which folder of the bucket the cluster has claimed as
   * its own (ADR 53).
   */
  | ({
      readonly type: 'setBucket'
      readonly url: string
      readonly deleteAfterMs?: number | undefined
    } & Partial<FolderClaim>)
  /** Accepts the loss of the bucket object `key`, so that readers skip its messages. Since machine version 6. */
  | { readonly type: 'acceptObjectLoss'; readonly key: string }
  /** Adds the policy, or replaces the one with the same name. Since machine version 6. */
  | ({ readonly type: 'setPolicy' } & Policy)
  /** Removes the policy, which must exist. Since machine version 6. */
  | ({ readonly type: 'removePolicy' } & PolicyName)
  /**
   * Creates a consumer. Result: { consumer }, the number that the cluster gives it. `isDefaultTimeout` means that the
   * application set no visibility timeout. In that case, since machine version 4, the queue's timeout applies if it is
   * set, and the result includes that timeout.
   */
  | {
      readonly type: 'consume'
      readonly queue: string
      readonly prefetch: number
      readonly visibilityTimeoutMs: number
      readonly isDefaultTimeout?: boolean
      /** The consumer shares the prefetch limit of this channel of its session. Since machine version 4. */
      readonly channel?: number
      /**
       * If true, this is the only consumer of the queue. The command fails if the queue has one already, and later
       * consumers are rejected. Since machine version 4.
       */
      readonly exclusive?: boolean
      /**
       * Consumers of higher priority get messages first, while they have capacity. Default 0. Since machine version 4.
       */
      readonly priority?: number
      /**
       * If true, the client reports when a handler starts on a delivery. The client may also return a delivery if no
       * handler is free, which suspends the consumer until the client resumes it (settle.ts). Since machine version 5.
       * A cluster that supports the option answers with `reportsStarts: 1`.
       */
      readonly reportsStarts?: boolean
    }
  /**
   * Sets the prefetch that the consumers of a channel share, in addition to the prefetch of each. 0 means no limit.
   * Channels are numbers that the client chooses. Since machine version 4.
   */
  | { readonly type: 'limitChannel'; readonly channel: number; readonly prefetch: number }
  /**
   * Creates a one-time consumer. It gets up to `max` ready messages, or the first ones that arrive within `waitMs`. It
   * ends when these are settled. The `received` frame reports how many it got. Result: { consumer }, the number that
   * the cluster gives it.
   */
  | {
      readonly type: 'receive'
      readonly queue: string
      readonly max: number
      readonly waitMs: number
      readonly visibilityTimeoutMs: number
      readonly isDefaultTimeout?: boolean
    }
  /**
   * Cancels a consumer. Its unsettled deliveries are requeued at once, at their old positions. `touched` lists the
   * deliveries that reached a handler, as ranges [first, count]. Since machine version 4, only these count as attempts.
   * Without `touched`, all deliveries count.
   *
   * With `keeps`, the unsettled deliveries stay in flight instead. The consumer gets no more messages, and ends once
   * all its deliveries are settled. Since machine version 4.
   */
  | {
      readonly type: 'cancel'
      readonly consumer: number
      readonly keeps?: boolean
      readonly touched?: readonly (readonly [first: number, count: number])[]
    }
  | DetachedCommand
  /**
   * Makes the results of the session's later publishes include the message's `index` and `position` in the log. This
   * applies only to messages with a `dedupId`, and not to appends to a named stream. In a transaction, it applies only
   * to the first message. Since machine version 5.
   */
  | { readonly type: 'reportPositions' }
  /** Routes requests on matching topics to this session. Result: { listener }. */
  | { readonly type: 'listen'; readonly pattern: string }
  | { readonly type: 'unlisten'; readonly listener: number }
  /** Ends the session: its exclusive queues are deleted, and its consumers are cancelled. No frame may follow. */
  | { readonly type: 'closeSession' }

/** Whether a command of this type removes something. An import treats its NotFound as success. */
export function isRemoval(type: string): boolean {
  return /^(delete|remove|unbind)/.test(type)
}

export function encodeControlFrame(
  stamp: { group: number; session: number; epoch: number; sequence: number; seen: number },
  command: ControlCommand,
  deadlineMs?: number,
): Uint8Array {
  const fields = deadlineMs === undefined ? command : { ...command, deadlineMs }
  return encodeCommandFrame({ kind: FrameKind.control, ...stamp, count: 1, tableBytes: 0 }, fields)
}

/** Encodes a log frame with one command of a client or of a node (node/machine/entry/node-command.ts). */
export function encodeCommandFrame(header: LogHeader, command: object): Uint8Array {
  const body = encode(command)
  const frame = new Uint8Array(LOG_HEADER_BYTES + body.length)
  writeLogHeader(viewOf(frame), 0, header, frame.length)
  frame.set(body, LOG_HEADER_BYTES)
  return frame
}
