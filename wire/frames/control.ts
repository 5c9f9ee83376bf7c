/**
 * Control frames: one sequenced command each, as a MessagePack map after the header. Node commands have the same
 * layout.
 */

import { FrameKind, LOG_HEADER_BYTES, type LogHeader, viewOf, writeLogHeader } from '../frame.ts'
import type { KafkaGroupCommand, MemberIdentity, PartitionOffset } from '../model/consumer-group.ts'
import type { DetachedCommand } from '../model/detached.ts'
import type { ExchangeSettings } from '../model/exchange.ts'
import type { AccessKeyChanges, DeniedPatterns, UserRights } from '../model/permissions.ts'
import type { ProtocolDefaults } from '../model/protocol-defaults.ts'
import type { AmqpDeclaration, FixedSettings, ProtocolSettings, SettingChanges } from '../model/queue-settings.ts'
import type { MessageHandle, RememberedId } from '../model/queued-message.ts'
import type { QuotaChanges } from '../model/quotas.ts'
import type { ScheduleDefinition } from '../model/schedule.ts'
import type { GroupStart, RetentionLimits } from '../model/stream.ts'
import { encode } from '../values/msgpack.ts'
import type { DeathReason } from './deliver.ts'

/** A binding from an exchange to a queue or to another exchange. Exactly one of `queue` and `toExchange` is set. */
export interface ExchangeBinding {
  readonly exchange: string
  /** The name of a queue or of a stream. */
  readonly queue?: string
  readonly toExchange?: string
  /** Any string without the character NUL. Topic exchanges treat it as a pattern. */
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
      /** The caller's protocol, and the settings that its user did not choose. Default: the SDK. Since machine version 6. */
      readonly defaults?: ProtocolDefaults
      /**
       * The command fails with Precondition if somebody has chosen another value for one of the settings, and with NotFound
       * if there is no queue. Since machine version 6.
       */
      readonly ifUnset?: boolean
      /**
       * The command fails with Conflict unless the queue has this `protocol`, or none if it is null, and with NotFound if
       * there is no queue. Since machine version 5.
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
   * Deletes the queue. With `ifUnused` the command fails while the queue has consumers, and with `ifEmpty` while
   * messages wait in it. Both exist since machine version 4. Since version 5, a queue that is listed in `sources` does
   * not prevent the deletion by having this queue as its `deadLetter`. If the deletion succeeds, such a queue loses its
   * settings `deadLetter`, `maxAttempts` and `retry`.
   */
  | {
      readonly type: 'deleteQueue'
      readonly queue: string
      readonly ifUnused?: boolean
      readonly ifEmpty?: boolean
      readonly sources?: readonly string[]
    }
  /**
   * Counts the ready messages and the consumers of the queue, after everything that the session has sent before.
   * Result: { ready, consumers }. Since machine version 4.
   */
  | { readonly type: 'countQueue'; readonly queue: string }
  /**
   * Creates the user, or changes the given fields. `password` is a hash, and `tokens` maps names to digests; null
   * removes the password or a token. `rights` replaces the permissions that it lists. Since machine version 4. `denied`
   * and `quotas` work the same way, since machine version 5. So does `accessKeys`, which maps ids to true or null.
   */
  | {
      readonly type: 'setUser'
      readonly user: string
      readonly password?: string | null
      readonly tokens?: Readonly<Record<string, string | null>>
      readonly accessKeys?: AccessKeyChanges
      readonly rights?: UserRights
      readonly denied?: DeniedPatterns
      readonly quotas?: QuotaChanges
    }
  /** Removes the user and closes its connections. Since machine version 4. */
  | { readonly type: 'removeUser'; readonly user: string }
  /**
   * Deletes the ready and delayed messages of a queue. Result: { ready, delayed }, the number of each. Since machine
   * version 4. With `detached`, since version 5, it also deletes the messages of detached deliveries, up to a limit. The
   * result has `more: 1` if some are left.
   */
  | { readonly type: 'purgeQueue'; readonly queue: string; readonly detached?: boolean }
  /**
   * Stops all deliveries from the queue until `forMs` have passed or `resumeQueue` is applied. Since machine version 4.
   */
  | { readonly type: 'pauseQueue'; readonly queue: string; readonly forMs?: number }
  | { readonly type: 'resumeQueue'; readonly queue: string }
  /**
   * Moves the dead letters that are in the queue now to the queue `to`, or back to their queues of origin. `origin` and
   * `reason` filter them. Result: { redrive }, its number. Since machine version 4.
   */
  | {
      readonly type: 'redrive'
      readonly queue: string
      readonly to?: string
      readonly origin?: string
      readonly reason?: DeathReason
      readonly perSecond?: number
      /** As for `move`. */
      readonly mayStop?: boolean
      /** As for `move`. */
      readonly inOrder?: boolean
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
       * True: a move from a group includes the messages that it has not read from its stream yet. Since machine version
       * 6.
       */
      readonly unread?: boolean
      /**
       * True: the move stops at a full target, and skips the messages of busy keys. Since machine version 5. Older
       * clients would mistake such an end for a success.
       */
      readonly mayStop?: boolean
      /**
       * True: nothing moves while messages of the queue are in flight or wait for a retry, so that no message overtakes
       * an earlier one. Since machine version 5.
       */
      readonly inOrder?: boolean
    }
  /** Cancels a redrive or a move. Since machine version 4. */
  | { readonly type: 'endRedrive'; readonly queue: string; readonly redrive: number }
  /**
   * Deletes up to 100 messages in any state. The consumer of a message in flight gets a `removed` frame. Result: {
   * count }, the number of handles that named a message. Since machine version 5, like the next five commands.
   */
  | {
      readonly type: 'removeMessages'
      readonly queue: string
      readonly messages: readonly MessageHandle[]
      /**
       * A `dedupId` to release if a message is removed. It is released only if its message was sent directly to the
       * queue.
       */
      readonly release?: RememberedId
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
    }
  /** Creates a stream, or raises its limits and its number of partitions and adds bindings. */
  | {
      readonly type: 'declareStream'
      readonly stream: string
      /** The command is checked as usual, and changes nothing. */
      readonly validateOnly?: boolean | undefined
      readonly segmentBytes?: number | undefined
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
      /** The arguments of an AMQP client. Only a new stream stores them. */
      readonly amqp?: AmqpDeclaration
      /** The caller's protocol, and the settings that its user did not choose, as in `configureQueue`. */
      readonly defaults?: ProtocolDefaults
      /** An existing stream stays as it is, except for the defaults of another protocol. */
      readonly ifAbsent?: boolean
      /** The command fails with Conflict if the stream exists. */
      readonly mustBeNew?: boolean
      /** Only a new stream stores `compacted` and `config`. See `configureStream`. */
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
      /** The limits of the retention that the caller did not choose. Since machine version 6. */
      readonly defaults?: ProtocolDefaults
      readonly validateOnly?: boolean | undefined
    }
  /**
   * Registers a reader of the stream. While a stream with one partition has such a reader, no partitions can be added
   * to it. The session chooses the number `reader`. Since machine version 6.
   */
  | { readonly type: 'addStreamReader'; readonly stream: string; readonly reader: number; readonly name: string }
  | { readonly type: 'removeStreamReader'; readonly reader: number }
  /** Adds partitions. Fails with Conflict if the stream already has that many. */
  | {
      readonly type: 'growStream'
      readonly stream: string
      readonly partitions: number
      readonly validateOnly?: boolean | undefined
    }
  /** Removes the messages of a partition below an offset, or all of them. Result: { first }, its first offset. */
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
  | ({ readonly type: 'endTransaction'; readonly commit: boolean } & NamedProducer)
  | { readonly type: 'setRetention'; readonly stream: string; readonly retention: RetentionLimits }
  | { readonly type: 'bindStream'; readonly stream: string; readonly pattern: string }
  | { readonly type: 'unbindStream'; readonly stream: string; readonly pattern: string }
  | { readonly type: 'deleteStream'; readonly stream: string; readonly ifEmpty?: boolean; readonly ifLatest?: boolean }
  /** Creates a group of the stream, or changes it. `queue` is the name of its queue, and `settings` are as in `configureQueue`. */
  | ({
      readonly type: 'declareGroup'
      readonly stream: string
      readonly queue: string
      readonly settings?: FixedSettings & SettingChanges
      readonly match?: readonly string[] | undefined
    } & GroupStart)
  /**
   * Moves a stream group to another position in its stream. Result: { before, after }, the group's lag before and
   * after.
   */
  | ({ readonly type: 'seekGroup'; readonly queue: string; readonly dryRun?: boolean } & GroupStart)
  | KafkaGroupCommand
  /** Creates or replaces a schedule. Only a changed rule moves its next due time. */
  | ({ readonly type: 'setSchedule' } & ScheduleDefinition)
  /** Result: { count }, 1 if the schedule existed and else 0. */
  | { readonly type: 'removeSchedule'; readonly schedule: string }
  /**
   * Adds a run that is due now, and leaves the next due time as it is. Result: { session, sequence }, the id of its
   * message, which one of the next entries publishes.
   */
  | { readonly type: 'runSchedule'; readonly schedule: string }
  | { readonly type: 'bind'; readonly queue: string; readonly pattern: string }
  | { readonly type: 'unbind'; readonly queue: string; readonly pattern: string }
  /**
   * Creates the exchange. Has no effect if it exists with the same settings, and fails if it has others. Since machine
   * version 4, like most commands about exchanges. Only a new exchange gets `protocol`, since machine version 5.
   */
  | ({
      readonly type: 'declareExchange'
      readonly exchange: string
      readonly protocol?: ProtocolSettings
    } & ExchangeSettings)
  /** Replaces the exchange's `protocol`. Null removes it. `ifProtocol` is as in `configureQueue`. Since machine version 5. */
  | {
      readonly type: 'configureExchange'
      readonly exchange: string
      readonly protocol: ProtocolSettings | null
      readonly ifProtocol?: ProtocolSettings | null
    }
  /** With `ifUnused` the command fails while the exchange is the source of any binding. */
  | { readonly type: 'deleteExchange'; readonly exchange: string; readonly ifUnused?: boolean }
  /**
   * Adds a binding. With `ifArguments` it replaces the bindings with the same source, key and destination. The command
   * then fails with Conflict unless one of those bindings has these arguments. If `ifArguments` is null, the command
   * fails if any such binding exists. A binding from an exchange that has `protocol` always replaces them. Since
   * machine version 5.
   */
  | ({ readonly type: 'bindExchange'; readonly ifArguments?: string | null } & ExchangeBinding)
  /** Has no effect if there is no such binding. */
  | ({ readonly type: 'unbindExchange' } & ExchangeBinding)
  /**
   * Adds the virtual host with its built-in exchanges, unless it exists. Without `adopt` the command fails if its prefix
   * is in use. Since machine version 5.
   */
  | { readonly type: 'addVirtualHost'; readonly virtualHost: string; readonly adopt?: boolean }
  /**
   * Removes the virtual host. Without `keep` the command fails while the virtual host has shared queues or declared
   * exchanges. Since machine version 5.
   */
  | { readonly type: 'removeVirtualHost'; readonly virtualHost: string; readonly keep?: boolean }
  /**
   * Creates a consumer. Result: { consumer }, the consumer's incarnation. `isDefaultTimeout` means that the application
   * set no timeout. Since machine version 4 the queue's own timeout then applies, if it has one, and is in the result.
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
       * True: this is the only consumer of the queue. The command fails if the queue has one already, and later
       * consumers are rejected. Since machine version 4.
       */
      readonly exclusive?: boolean
      /**
       * Consumers of higher priority get messages first, while they have capacity. Default 0. Since machine version 4.
       */
      readonly priority?: number
      /**
       * True: the client reports which deliveries its handlers have started, and resumes the consumer after a
       * suspension. Since machine version 5, which confirms it with `reportsStarts: 1` in the result.
       */
      readonly reportsStarts?: boolean
    }
  /**
   * Sets the prefetch that the consumers of a channel share, in addition to the prefetch of each. 0: no limit. Channels
   * are numbers that the client chooses. Since machine version 4.
   */
  | { readonly type: 'limitChannel'; readonly channel: number; readonly prefetch: number }
  /**
   * Creates a one-time consumer. It gets up to `max` ready messages, or the first ones that arrive within `waitMs`. It
   * ends when these are settled. The `received` frame reports how many it got. Result: { consumer }, its incarnation.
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
   * Cancels a consumer. Its unsettled deliveries are requeued at once, at their old positions. `touched` lists those
   * that were handed to a handler, as ranges [first, count]. Since machine version 4 the others do not count as
   * attempts. Without `touched` all of them count.
   *
   * With `keeps` the unsettled deliveries stay with their session. The consumer gets no more messages, and ends when
   * they are settled. Since machine version 4.
   */
  | {
      readonly type: 'cancel'
      readonly consumer: number
      readonly keeps?: boolean
      readonly touched?: readonly (readonly [first: number, count: number])[]
    }
  | DetachedCommand
  /**
   * From now on, when the session publishes a message with a `dedupId`, the result has the message's `index` and
   * `position` in the log. That does not apply to an append, or to the messages of a transaction after the first. Since
   * machine version 5.
   */
  | { readonly type: 'reportPositions' }
  /** Routes requests on matching topics to this session. Result: { listener }. */
  | { readonly type: 'listen'; readonly pattern: string }
  | { readonly type: 'unlisten'; readonly listener: number }
  /** Ends the session: its exclusive queues are deleted, and its consumers are cancelled. No frame may follow. */
  | { readonly type: 'closeSession' }

export function encodeControlFrame(
  stamp: { group: number; session: number; epoch: number; sequence: number; seen: number },
  command: ControlCommand,
): Uint8Array {
  return encodeCommandFrame({ kind: FrameKind.control, ...stamp, count: 1, tableBytes: 0 }, command)
}

/** Also encodes node commands, which node/machine/entry/node-command.ts defines. */
export function encodeCommandFrame(header: LogHeader, command: object): Uint8Array {
  const body = encode(command)
  const frame = new Uint8Array(LOG_HEADER_BYTES + body.length)
  writeLogHeader(viewOf(frame), 0, header, frame.length)
  frame.set(body, LOG_HEADER_BYTES)
  return frame
}
