/**
 * Frames between a client and the node at the other end of its socket, which are not forwarded. Each is `u8 kind` and
 * one MessagePack value, except confirm, parted and heartbeat, which have a fixed layout. Publish, settle, control and
 * deliver frames have files of their own.
 */

import type { ErrorCode } from '../errors.ts'
import { FrameKind, viewOf } from '../frame.ts'
import type { LimitName } from '../model/cluster-limits.ts'
import type { ReceivedRow } from '../model/detached.ts'
import type { ExchangeSettings, ExchangeSource, ExchangeTarget } from '../model/exchange.ts'
import type { BucketTask } from '../model/management/bucket.ts'
import type { SocketDetails } from '../model/management/member.ts'
import type { UserMetadata, VirtualHostMetadata } from '../model/management/metadata.ts'
import type { DeniedPatterns, UserRights } from '../model/permissions.ts'
import type { ListedPolicy, PolicyStats } from '../model/policies/policy.ts'
import type { AmqpDeclaration, ChangeableSettings, ProtocolSettings } from '../model/queue-settings.ts'
import type { MessageRef, MessageState } from '../model/queued-message.ts'
import type { QuotaUsage, UserQuotas } from '../model/quotas.ts'
import type { ScheduleDefinition, ScheduleRule } from '../model/schedule.ts'
import type { GroupStart, RetentionLimits, StreamCursor } from '../model/stream.ts'
import { decode, encode } from '../values/msgpack.ts'
import { truncate } from '../values/truncate.ts'
import type { BroadcastCall, BroadcastNotice } from './broadcast.ts'
import type { DeadLetterNotice, DeathReason } from './deliver.ts'

/** The maximum length of the name or the code of a responder's error, in characters. Longer ones are truncated. */
const DETAIL_CHARS_MAX = 128

/** The largest frame that clients accept: a message of full size or a part of a backup, with its envelope. */
export const CLIENT_FRAME_BYTES_MAX = 20 * 1024 * 1024
/** The largest frame that clients of release 0.1.0 accept. They do not send their limit in the hello. */
export const FIRST_CLIENT_FRAME_BYTES_MAX = 4 * 1024 * 1024

/** Deliveries of one consumer, as ranges [first, count]. */
export interface HeldDeliveries {
  readonly consumer: number
  readonly runs: readonly (readonly [first: number, count: number])[]
}

/** The first frame of a client. The node responds with welcome or fault. */
export interface Hello {
  readonly version: number
  /** Name of the client for listings and logs. */
  readonly name?: string
  readonly token?: string
  /** User and password are the alternative to a token. */
  readonly user?: string
  readonly password?: string
  /** The ticket from the last welcome. While the ticket is valid, the node skips the slow check of the password. */
  readonly ticket?: string
  /** The session to continue. If absent, the node opens a new session. */
  readonly session?: number
  /** Increases with each connection that the client opens for the session, to any node. */
  readonly connection: number
  /**
   * The deliveries that the client holds, and whose settlement is not confirmed yet. They stay in flight, and all other
   * deliveries are requeued.
   */
  readonly held?: readonly HeldDeliveries[]
  /** The largest frame that the client accepts, bytes. Absent if the client is of release 0.1.0. */
  readonly frameBytesMax?: number
  /** True: the client accepts `removed` frames. Clients of releases before 0.3.0 do not. */
  readonly acceptsRemoved?: boolean
}

/** The node's response to a hello. It says that the session is attached, so the client may send log frames. */
export interface Welcome {
  readonly version: number
  readonly node: string
  readonly session: number
  /** The number of this attachment of the session. The client puts it into each log frame until it attaches again. */
  readonly epoch: number
  /** The last sequence that the machine has applied or rejected. The client resends later ones. */
  readonly lastSequence: number
  /**
   * The errors and results that the session still stores, for sequences up to `lastSequence`. All other messages and
   * commands up to that sequence have succeeded without a result.
   */
  readonly outcomes: readonly OutcomeNotice[]
  /** The session's consumers that still exist. All others were cancelled meanwhile. */
  readonly consumers: readonly number[]
  /** The node sends something at least this often, and the client must do the same. Milliseconds. */
  readonly heartbeatMs: number
  /**
   * The prefix of the cluster's message ids. Absent if release 0.1.0 bootstrapped the cluster, whose ids then have no
   * prefix, or if the node is of that release.
   */
  readonly cluster?: string
  /** The machine version in effect, as far as the node knows. Absent if the node is of release 0.1.0. */
  readonly machineVersion?: number
  /** A credential with which the next hello skips the slow password check. Present after a login with a password. */
  readonly ticket?: string
}

/** The outcome of a sequenced message or command that was not plain success, or that has a result. */
export interface OutcomeNotice {
  readonly sequence: number
  /** The error code. Absent if the outcome is a success with a result. */
  readonly code?: ErrorCode
  readonly message?: string
  readonly result?: Readonly<Record<string, unknown>>
}

/** The response to a settle frame, once the frame is applied. */
export interface SettledNotice {
  readonly tag: number
  /** Ranges of deliveries that were no longer in flight. Their settles fail with LeaseLost. */
  readonly stale: readonly (readonly [consumer: number, first: number, count: number])[]
}

/** A request from a client to its node. The requests of one event-loop turn share a frame. */
export type RequestItem = readonly [request: number, topic: string, timeoutMs: number, message: Uint8Array]
/** A request as the node sends it to a responder. `token` is opaque, and the reply echoes it. */
export type RequestedItem = readonly [token: string, topic: string, message: Uint8Array]
/** The details of a responder's error that the requester gets, in addition to the message. */
export interface ErrorDetails {
  /** The name of the error's class, such as `TypeError`. Absent for a plain Error. */
  readonly name?: string
  /** The error's `code` in the responder's application, such as `ENOENT` or 404. */
  readonly code?: string | number
}
/** Takes `name` and `code` from a thrown or received value of any type, and truncates long strings. */
export function readErrorDetails(value: unknown): ErrorDetails {
  const { name, code } = (typeof value === 'object' && value !== null ? value : {}) as Readonly<Record<string, unknown>>
  return {
    ...(typeof name === 'string' ? { name: truncate(name, DETAIL_CHARS_MAX) } : {}),
    ...(typeof code === 'string' ? { code: truncate(code, DETAIL_CHARS_MAX) } : {}),
    ...(typeof code === 'number' ? { code } : {}),
  }
}

/** A responder's reply: a message, or the text of the error that it threw. */
export type ReplyItem = readonly [
  token: string,
  message: Uint8Array | null,
  error?: string,
  /** `unseen`: no handler has received the request, so it may be sent to another responder. */
  about?: ErrorDetails & { readonly unseen?: boolean },
]
/** The answer to a request, as the requester gets it: the responder's message, or an error code with its text. */
export type RepliedItem = readonly [
  request: number,
  message: Uint8Array | null,
  code?: ErrorCode,
  error?: string,
  /** The details of the error that the responder threw. Present only with the code `Remote`. */
  thrown?: ErrorDetails,
]

export interface Query {
  readonly id: number
  readonly what:
    | 'queue'
    | 'queues'
    | 'queuePage'
    | 'connections'
    | 'closeConnection'
    | 'nodes'
    | 'history'
    | 'cluster'
    | 'overrides'
    | 'policies'
    | 'exchange'
    | 'exchanges'
    | 'virtualHosts'
    | 'limits'
    | 'bucket'
    | 'bucketTask'
    | 'isRouted'
    | 'deadLetters'
    | 'peek'
    | 'route'
    | 'inFlight'
    | 'find'
    | 'list'
    | 'locate'
    | 'schedules'
    | 'nextRuns'
    | 'stream'
    | 'streams'
    | 'consumerGroups'
    | 'groupPage'
    | 'group'
    | 'seekPlan'
    | 'problems'
    | 'readStream'
    | 'sharedMessages'
    | 'storeValue'
    | 'storeKeys'
    | 'job'
    | 'jobs'
    | 'flow'
    | 'childResults'
    | 'consumers'
    | 'backup'
    | 'users'
    | 'usage'
    | 'hashPassword'
    | 'scramVerifiers'
    | 'digestToken'
    | 'generateAccessKey'
    | 'definitions'
    | 'dryRun'
  /** For `bucketTask`: the task. `name` is its id. */
  readonly task?: BucketTask
  /** For `backup`: leave out the pages of offloaded segments. All queries of one backup must agree. */
  readonly refer?: boolean
  /** For `backup`: leave out the pages of missing or damaged objects of which no member that answers has a copy. */
  readonly acceptLoss?: boolean
  /**
   * What the query is about: a queue (as for `peek`), an exchange (`exchange`), a topic (`route`), a destination
   * (`isRouted`), or a stream (as for `readStream`). Optional for `queuePage` and `virtualHosts`, and for
   * `consumerGroups`, where it is a stream. For `closeConnection` it is the number of a session. For `usage` it is a
   * user, by default that of the session.
   */
  readonly name?: string
  /**
   * Only for `route`: the exchange whose routing is tested. `name` is then the routing key, and `headers` has the
   * message's headers, encoded by `headersText`.
   */
  readonly exchange?: string
  readonly headers?: string
  /**
   * The maximum number of messages for `peek` and `inFlight`, and the maximum number of rows for `consumers`,
   * `queuePage` and `connections`.
   */
  readonly max?: number
  /**
   * For `queuePage` and `connections`: lists only the names that contain this string. `sort`, `descending` and `offset`
   * are for the same two queries. With `descending`, `list` returns the ready messages newest first.
   */
  readonly search?: string
  readonly sort?: string
  readonly descending?: boolean
  /** For `queuePage` and `connections`: the number of rows to skip. `storeKeys` and `dryRun` use it as a cursor. */
  readonly offset?: number
  /** For the query `list`: whether it lists the ready, the delayed or the in-flight messages. Default `ready`. */
  readonly state?: MessageState
  /**
   * The cursor for paging. For `list`, `locate` and `schedules` it is the `next` of the previous answer. The other
   * fields must stay the same. The queries `queues`, `exchanges` and `consumerGroups` answer in pages if this field is
   * present; it is empty for their first page.
   */
  readonly after?: string
  /** For `locate`: up to 100 messages to look for. The answer has every copy of them in the queue `name`. */
  readonly messages?: readonly MessageRef[]
  /** For `locate`. True: the answer has the messages' bodies and errors. Otherwise each `message` in it is empty. */
  readonly withBodies?: boolean
  /**
   * For `stream` and `streams`: how long the node may take to count the keys of compacted streams. With 0 it does not
   * count them. The default and the maximum are three seconds.
   */
  readonly countWaitMs?: number
  /** For `group` and `seekPlan`: a group of the stream `name`, and optionally its `GroupKind`. */
  readonly group?: string
  readonly kind?: string
  /** For `seekPlan`: the new position. */
  readonly seek?: GroupStart
  /** For `problems`: the time without progress after which a queue or group is stalled. */
  readonly stalledMs?: number
  /** For `stream`: how many of the cluster's last terms the answer includes. */
  readonly terms?: number
  /** For `sharedMessages`: the stream with which the messages at `cursor` are compared, and the id that it has had. */
  readonly other?: { readonly name: string; readonly id: number }
  /** With `terms`: the answer counts the entries that XDEL has deleted from each of these offsets on. At most two. */
  readonly deletedFrom?: readonly number[]
  /**
   * For `locate`: searches the messages that the group `name` has not read from its stream yet. For `find`: searches
   * the unread messages of all groups of the stream `name`.
   */
  readonly unread?: boolean
  /** Only for `nextRuns`, which answers with the next `max` due times of the rule, or with Validation. */
  readonly rule?: ScheduleRule
  /** For `peek`, `list` and `locate`: `origin` and `reason` filter the dead letters. */
  readonly origin?: string
  readonly reason?: DeathReason
  /** Only for `stream`: the answer then has the offsets at this time of the wall clock. */
  readonly timeMs?: number
  /**
   * For `storeValue`: the key to read. `storeKeys` instead takes a key prefix as `search`, and the `next` of the last
   * answer as `offset`.
   */
  readonly key?: string
  /** For `readStream`: the offsets to read from, the filter by key, and how long to wait for a message. */
  readonly cursor?: StreamCursor
  /** Only for `job`: the node waits this many milliseconds for the result, and does not report a running job. */
  readonly waitMs?: number
  /**
   * Only with `waitMs`. True if the query continues the wait of an earlier query. It then also gets a result that was
   * stored between the two queries.
   */
  readonly isRepeated?: boolean
  /** For `find` and `job`: the id of the message to look for, and for `find` the range of the log to search. */
  readonly message?: MessageSearch
  /** For `find`, instead of `message`: the SNS publish whose messages to identify. The answer is a `FoundPublish`. */
  readonly publish?: PublishSearch
  /** Only for `backup`: the cursor from the last response. Absent in the first query. */
  readonly place?: BackupCursor
  /**
   * For `dryRun`, which tries commands on a copy of the state: the next commands, each in MessagePack. `offset` is the
   * number of commands that were sent before. A query without commands ends the dry run, or begins one if it has no
   * `offset`.
   */
  readonly commands?: readonly Uint8Array[]
  /** The password or token for `hashPassword` and `digestToken`. */
  readonly secret?: string
  /** True: a linearizable read (ReadIndex). Otherwise the node responds from its applied state, which may be stale. */
  readonly consistent?: boolean
}

/** A user of the cluster, without secrets. */
export interface UserInfo {
  /** The user's name. */
  readonly user: string
  /** Whether the user can log in with a password. */
  readonly hasPassword: boolean
  /** True if Kafka clients can use the password with SCRAM. Absent otherwise. */
  readonly hasScram?: true
  /** The tags and regular expressions that RabbitMQ's tools have set. They are only displayed, and grant nothing. */
  readonly metadata?: Readonly<Record<string, string>>
  /** Names of the tokens. */
  readonly tokens: readonly string[]
  /** The ids of the access keys. Absent if the user has none. */
  readonly accessKeys?: readonly string[]
  /** What the user may do. */
  readonly rights: UserRights
  /** Exceptions from the permissions. Absent if the user has none. */
  readonly denied?: DeniedPatterns
  /** The user's quotas. Absent if the user has none. */
  readonly quotas?: UserQuotas
  /** How much of each quota the user has used. Only users with quotas have this field. */
  readonly usage?: QuotaUsage
}

/** The answer to the query `dryRun`, which tries commands on a copy of the state and changes nothing. */
export interface DryRunResult {
  /** The name of the client's user; empty if it has none. */
  readonly user: string
  /** The first command that the cluster would reject, by its position in the query. */
  readonly refused?: { readonly position: number; readonly code: ErrorCode; readonly message: string }
}

/** The rates of a queue, in messages per second. */
export interface QueueRates {
  /** Messages per second that were published. */
  readonly published: number
  /** Messages per second that were delivered to consumers. */
  readonly delivered: number
  /** Messages per second that were acknowledged or rejected. */
  readonly settled: number
}

/** The fields that `queuePage` adds to the stats of a queue. */
export interface QueueActivity {
  /** The message rates over the last seconds. Absent shortly after the start of the node, and for new queues. */
  readonly rates?: QueueRates
  /** The deliveries of the last minute that ended without an acknowledgement. Absent shortly after the node's start. */
  readonly recentFailures?: number
  /** The age of the oldest waiting message, milliseconds. Messages in flight do not count. Absent if none waits. */
  readonly oldestAgeMs?: number
}

/** A client that is connected to the cluster. */
export interface ConnectionRow extends SocketDetails {
  /** The number of the client's session. */
  readonly session: number
  /**
   * The name that the client has set; empty if it has none. For an AMQP client it ends with the client's library and
   * `AMQP`.
   */
  readonly client: string
  /**
   * The client's user. Empty if the client logged in with a token of the configuration, or without one. Nodes of 0.1.0
   * omit it.
   */
  readonly user?: string
  /** The node that the client is connected to. */
  readonly node: string
  /** The number of the client's subscriptions, and of its calls of `receive` that wait or hold messages. */
  readonly consumers: number
  /** The number of patterns on which the client responds to requests. */
  readonly listeners: number
  /** The number of messages in flight to the client. */
  readonly unsettled: number
}

/**
 * The message rates of one queue or of the whole cluster over an interval of a few seconds, and the counts at its end.
 */
export interface HistoryRow extends QueueRates {
  /** The end of the interval, by the wall clock, milliseconds. */
  readonly atMs: number
  /** Messages per second that became dead letters. */
  readonly deadLettered: number
  /** Ready messages in the queue, or in all queues. */
  readonly ready: number
  /** Messages in flight in the queue, or in all queues. */
  readonly unsettled: number
  /** Delayed messages in the queue, or in all queues. */
  readonly delayed: number
  /** Parents that wait for their children, in the queue or in all queues. Absent if there are none. */
  readonly blocked?: number
  /** Clients of the node that served the query. 0 in the history of a queue. */
  readonly connections: number
}

/** An exchange as it was declared. */
export interface ExchangeInfo
  extends Required<Omit<ExchangeSettings, 'alternate' | 'hashHeader' | 'delayed' | 'deduplicates'>>,
    Pick<ExchangeSettings, 'hashHeader' | 'delayed' | 'deduplicates'> {
  /** The name of the exchange. */
  readonly exchange: string
  /** The exchange that gets the messages which match no binding. */
  readonly alternate?: string
}

/** The answer to the query `exchange`: the exchange's settings, and whether publishers must send it their headers. */
export interface ExchangeState extends ExchangeInfo {
  /**
   * Whether the exchange's messages may reach a headers exchange. If so, the destination of each message must include
   * its headers.
   */
  readonly reachesHeaders: boolean
}

/** An exchange with its bindings, as the query `exchanges` lists it. */
export interface ExchangeRow extends ExchangeInfo {
  /** The bindings whose source is this exchange. Bindings to topics are listed with their queues. */
  readonly bindings: readonly ExchangeTarget[]
  /** The policies that apply to the exchange, which may set `alternate`. Undefined if there are none. */
  readonly policies?: PolicyStats
}

/** An exchange as exported definitions list it, with its bindings from other exchanges. */
export interface DefinedExchange extends ExchangeInfo {
  readonly suspended?: readonly Pick<ExchangeTarget, 'queue' | 'key' | 'arguments'>[]
  readonly protocol?: ProtocolSettings
  readonly boundTo: readonly ExchangeSource[]
}

/** A virtual host, as the query `virtualHosts` lists it. */
export interface VirtualHostRow extends VirtualHostMetadata {
  /** The name that AMQP clients give in their address. */
  readonly name: string
  /** The first word of the full names of its queues and exchanges. */
  readonly prefix: string
  /** The number of its queues and streams. */
  readonly queues: number
  /** The number of its exchanges, without the built-in ones. */
  readonly exchanges: number
}

/** The result of `virtualHosts` with a `name`: what must be deleted before that virtual host can be removed. */
export interface VirtualHostContents {
  /** The full names of some of the virtual host's queues. Exclusive queues are left out. */
  readonly queues: readonly string[]
  /** The names of some of the virtual host's streams. Absent if it has none. */
  readonly streams?: readonly string[]
  /** The names of some of the virtual host's exchanges. The built-in ones are left out. */
  readonly exchanges: readonly string[]
  /** The number of all non-exclusive queues, streams and declared exchanges in the virtual host, listed or not. */
  readonly total: number
  /**
   * Why deleting the virtual host's queues, streams and exchanges would not suffice to remove it, or would fail midway.
   */
  readonly obstacle?: string
}

/** A queue as applications have declared it. */
export interface DefinedQueue {
  readonly queue: string
  readonly durable: boolean
  readonly settings: ChangeableSettings
  /** The topic patterns that the queue is bound to, sorted. */
  readonly bindings: readonly string[]
  /** The queue's bindings from exchanges. Absent if it has none. */
  readonly boundTo?: readonly ExchangeSource[]
  /** If the queue is a group of a stream: that stream, and the topic patterns that the group receives. */
  readonly group?: { readonly stream: string; readonly match: readonly string[] }
}

/** A stream's settings and bindings, as exported definitions list them. */
export interface DefinedStream extends Pick<DefinedQueue, 'bindings' | 'boundTo'> {
  readonly stream: string
  /** 'latest' for a store that has not reserved its bytes. Any other store is known by its `maxBytes`. */
  readonly retention: RetentionLimits | 'latest'
  readonly partitions: number
  /** The size of the stream's segment files. Absent if it is the default. */
  readonly segmentBytes?: number
  /** The most keys that the stream may track. Absent if it tracks no keys, or has not reserved them. */
  readonly maxKeys?: number
  /** The limit on the size of all values. Present only for a store that has reserved its bytes. */
  readonly maxBytes?: number
  readonly amqp?: AmqpDeclaration
  readonly compacted?: boolean
  readonly offload?: boolean
  readonly config?: string
}

/**
 * One page of the cluster's exported definitions: queues, and on some pages streams, exchanges, users and schedules.
 */
export interface Definitions {
  readonly queues: readonly DefinedQueue[]
  /** The streams. Present only on the first page, and only if there are any. */
  readonly streams?: readonly DefinedStream[]
  /** The exchanges, on the first page only. A built-in one is included only if other exchanges are bound to it. */
  readonly exchanges?: readonly DefinedExchange[]
  /** The names of the virtual hosts other than `/`. Only on the first page, and absent if there is none. */
  readonly virtualHosts?: readonly string[]
  /** The metadata of the virtual hosts that have any, which may include `/`. */
  readonly virtualHostMetadata?: readonly (VirtualHostMetadata & { readonly name: string })[]
  /** The limits that an operator has set. Only on the first page, and absent if there is none. */
  readonly limits?: { readonly [Name in LimitName]?: number }
  /** The policies. Only on the first page, and absent if there is none. */
  readonly policies?: readonly ListedPolicy[]
  /** The queue settings that operators have overridden, by name or pattern. Only on the first page, like the users. */
  readonly settings?: readonly { readonly queues: string; readonly settings: ChangeableSettings }[]
  readonly users?: readonly {
    readonly user: string
    /** The hash of the password. Empty if the user has no password. */
    readonly password: string
    /** The digest of each of the user's tokens, by the token's name. */
    readonly tokens: Readonly<Record<string, string>>
    /** The user's access keys by id. Absent if the user has none. */
    readonly accessKeys?: Readonly<Record<string, true>>
    readonly rights: UserRights
    readonly denied?: DeniedPatterns
    readonly metadata?: UserMetadata
    readonly quotas?: UserQuotas
  }[]
  /** Schedules come on the last pages, after all queues. Absent on a page without any. */
  readonly schedules?: readonly ScheduleDefinition[]
  /** The cursor for the next page, which the client passes as `name` in its next query. Absent on the last page. */
  readonly after?: string
}

/** The cursor of a backup. The client sends it back unchanged. */
export interface BackupCursor {
  /**
   * The log index of the checkpoint that is backed up. While the node is still creating that checkpoint, the index that
   * it must reach.
   */
  readonly index: number
  /** Identifies the node's check of the objects that the backup refers to. Absent if it refers to none. */
  readonly listing?: number
  /** The number of the next record in the backup file. Absent while the checkpoint or that check is in progress. */
  readonly record?: number
  /** The next chunk of the checkpoint to back up. Absent once all chunks were sent. */
  readonly chunk?: number
  /** The next stream segment to back up, and its next page. Absent before the first segment and after the last. */
  readonly segment?: number
  readonly page?: number
  /** The next log entry to back up. */
  readonly entry?: number
}

/** The answer to the query `backup`: the next bytes of the backup file. */
export interface BackupPart {
  readonly bytes: Uint8Array
  /** The cursor for the next query. Absent if the file is complete. */
  readonly next?: BackupCursor
}

/** The message that `find` searches for, and the range of the log to search. */
export interface MessageSearch {
  readonly session: number
  readonly sequence: number
  /** The first log index to search. Absent in the first query. */
  readonly from?: number
  /** The last log index to search. */
  readonly to?: number
  /**
   * The indexes of the entries in which the message was found so far. The rest of the search looks only for backfill
   * frames, which copy the message to groups.
   */
  readonly entries?: readonly number[]
}

/** The search for the stored messages of an SNS publish (wire/model/message-uuid.ts). */
export interface PublishSearch {
  /** The publish id, in lower case. */
  readonly id: string
  /** The first log index to search. */
  readonly from: number
}

export interface FoundPublish {
  /** The ids of the stored messages. There is one for each form and delay with which queues got the publish. */
  readonly messages: readonly { readonly session: number; readonly sequence: number }[]
  /** The log index at which the next query continues. Absent if the search is over. */
  readonly from?: number
}

/** The answer to the query `find`: where a message was published, and the queues that have a copy of it now. */
export interface FoundMessage {
  /** The range of the log that is not searched yet, for the next query. Absent if the search is over. */
  readonly rest?: { readonly from: number; readonly to: number; readonly entries?: readonly number[] }
  /** The topic and the time of the message's publication. Absent if the searched range of the log does not have it. */
  readonly published?: { readonly topic: string; readonly wallMs: number }
  readonly copies: readonly FoundCopy[]
  /**
   * The streams whose groups may not have read the message yet. A query with `unread` searches one of these streams.
   */
  readonly streams?: readonly string[]
  /** For a search of unread stream messages: the cursor to pass as `after` next. Absent if the search is over. */
  readonly next?: string
  /**
   * Whether the cluster has ever received a message with this sequence. Absent if that is no longer known, since the
   * publisher's session has ended.
   */
  readonly isKnown?: boolean
}

/** A copy of the searched message in one queue, with its state there. */
export interface FoundCopy {
  readonly queue: string
  readonly state: 'waiting' | 'delayed' | 'held' | 'blocked'
  readonly attempt: number
  /** The message is a dead letter in this queue. */
  readonly isDead: boolean
  readonly deaths: readonly DeadLetterNotice[]
  /** Wall clock, milliseconds: the end of the delay, or of the visibility timeout of a message in flight. */
  readonly untilMs?: number
  /** For a message in flight: the number of its consumer. `client` and `node` name that consumer's client and node. */
  readonly consumer?: number
  readonly client?: string
  readonly node?: string
  /**
   * When a message in flight was delivered, by the wall clock. Absent if the message was delivered under machine
   * version 3.
   */
  readonly sinceMs?: number
}

/** A subscription to a queue, or a call of `receive`. */
export interface QueueConsumer {
  /** The number that the cluster gave the consumer. Listings of messages in flight show the same number. */
  readonly consumer: number
  /** The name of the client; empty if it has none. */
  readonly client: string
  /** The node that serves the client. Undefined while the client has no connection. */
  readonly node?: string
  /** The maximum number of messages that may be in flight to the consumer. */
  readonly prefetch: number
  /** The number of messages in flight to the consumer. */
  readonly unsettled: number
  /** True: a call of `receive`. False: a subscription. */
  readonly isReceive: boolean
}

/** A row of the result of `inFlight`: a message in flight and its consumer. */
export interface HeldMessage {
  readonly session: number
  readonly sequence: number
  readonly topic: string
  readonly attempt: number
  readonly consumer: number
  /** The name of the client; empty if it has none. */
  readonly client: string
  /** The node that serves the client. Absent while the client has no connection. */
  readonly node?: string
  /**
   * When the message was delivered, by the wall clock, in milliseconds. Absent if the message was delivered before
   * machine version 4.
   */
  readonly sinceMs?: number
  readonly untilMs: number
}

export interface Answer {
  readonly id: number
  readonly code?: ErrorCode
  readonly message?: string
  readonly value?: unknown
}

/** The cluster has cancelled a consumer, because its queue was deleted or its user has lost the permission for it. */
export interface CancelledNotice {
  readonly consumer: number
  readonly reason: string
}

/**
 * Tells the client how many messages its receive has got. They arrive in deliver frames, numbered from 1 to `count`.
 * With 0 the receive has ended without a message.
 */
export interface ReceivedNotice {
  readonly consumer: number
  readonly count: number
  /** For an SQS receive that got messages: the receipt of each delivery. */
  readonly taken?: readonly ReceivedRow[]
}

/**
 * Tells the client that a consumer which has returned a delivery, because no handler was free, gets no more messages
 * until the client resumes it (wire/frames/settle.ts).
 */
export interface SuspendedNotice {
  readonly consumer: number
}

/** The message of this delivery was removed from its queue. The delivery has ended, and needs no settle. */
export interface RemovedNotice {
  readonly consumer: number
  readonly delivery: number
}

/** The node is about to stop. The client should attach elsewhere while this socket still serves. */
export interface Goodbye {
  /** The time until the node closes the socket, milliseconds. */
  readonly graceMs: number
}

/**
 * A client's notice that it is leaving this node. The node responds with `parted` once it has processed all earlier
 * frames. A client that changes nodes sends nothing more on this socket, but frames for it still arrive here until it
 * is attached elsewhere.
 */
export interface Leave {
  /** True: the client has no other node and will be offline for a while, so the node must send it no more requests. */
  readonly ends: boolean
}

/**
 * The session's current sequence, outcomes and consumers, as in a welcome. The node sends them after it has installed a
 * checkpoint, since the client got no confirms or notices for the entries that were skipped.
 */
export type Resumed = Pick<Welcome, 'lastSequence' | 'outcomes' | 'consumers'>

/** The error for which the node closes the socket. It is the last frame on that socket. */
export interface Fault {
  readonly code: ErrorCode
  readonly message: string
}

/** For each kind of frame that consists of one MessagePack value, the type of that value. */
export interface SessionFrames {
  [FrameKind.hello]: Hello
  [FrameKind.request]: readonly RequestItem[]
  [FrameKind.reply]: readonly ReplyItem[]
  [FrameKind.query]: Query
  [FrameKind.leave]: Leave
  [FrameKind.welcome]: Welcome
  [FrameKind.outcome]: OutcomeNotice
  [FrameKind.settled]: SettledNotice
  [FrameKind.requested]: readonly RequestedItem[]
  [FrameKind.replied]: readonly RepliedItem[]
  [FrameKind.broadcast]: readonly BroadcastCall[]
  [FrameKind.heard]: readonly BroadcastNotice[]
  [FrameKind.answer]: Answer
  [FrameKind.cancelled]: CancelledNotice
  [FrameKind.fault]: Fault
  [FrameKind.goodbye]: Goodbye
  [FrameKind.resumed]: Resumed
  [FrameKind.received]: ReceivedNotice
  [FrameKind.suspended]: SuspendedNotice
  [FrameKind.removed]: RemovedNotice
}

export function encodeSessionFrame<K extends keyof SessionFrames>(kind: K, value: SessionFrames[K]): Uint8Array {
  const body = encode(value)
  const frame = new Uint8Array(1 + body.length)
  frame[0] = kind
  frame.set(body, 1)
  return frame
}

/** Returns the value after the kind byte, without validating it. Throws if the bytes are not MessagePack. */
export function decodeSessionFrame(frame: Uint8Array): unknown {
  return decode(frame.subarray(1))
}

/**
 * The confirm frame: `u8 kind, u8 0, u16 group, u32 0, f64 sequence`. Every publish up to this sequence is applied,
 * unless an outcome says otherwise.
 */
export function encodeConfirmFrame(group: number, upTo: number): Uint8Array {
  const frame = new Uint8Array(16)
  const view = viewOf(frame)
  view.setUint8(0, FrameKind.confirm)
  view.setUint16(2, group, true)
  view.setFloat64(8, upTo, true)
  return frame
}

/** Returns the sequence up to which a confirm frame confirms publishes. Throws RangeError if the frame is truncated. */
export function decodeConfirmFrame(frame: Uint8Array): number {
  return viewOf(frame).getFloat64(8, true)
}

export const heartbeatFrame: Uint8Array = Uint8Array.of(FrameKind.heartbeat)

/** The response to `leave`: the node has processed everything that the client sent before. */
export const partedFrame: Uint8Array = Uint8Array.of(FrameKind.parted)
