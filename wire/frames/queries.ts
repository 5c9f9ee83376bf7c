/**
 * The read-only queries of clients: for each kind, the fields of its request and the type of its answer. The gateway
 * has one handler for each kind (node/gateway/queries/table/table.ts).
 */

import type { ErrorCode } from '../errors.ts'
import type { LimitName, LimitUsage } from '../model/cluster-limits.ts'
import type { ConsumerGroupStats } from '../model/consumer-group.ts'
import type { OutgoingDelivery } from '../model/delivery.ts'
import type { ExchangeSettings, ExchangeSource, ExchangeTarget } from '../model/exchange.ts'
import type { FlowPage } from '../model/flow.ts'
import type { JobChange, JobRow, SeenJob } from '../model/job.ts'
import type { BucketStatus, BucketTask, TaskProgress } from '../model/management/bucket.ts'
import type { BullmqFailedJobs, BullmqQueuePage } from '../model/management/bullmq.ts'
import type { ClusterStatus } from '../model/management/cluster-status.ts'
import type { GroupDetails, GroupPage, SeekPlan } from '../model/management/groups.ts'
import type { RedisUsage } from '../model/management/keyspace.ts'
import type { NodeResources, SocketDetails } from '../model/management/member.ts'
import type { UserMetadata, VirtualHostMetadata } from '../model/management/metadata.ts'
import type { Problems } from '../model/management/problems.ts'
import type { RedisKeyContent, RedisKeyPage } from '../model/management/redis-keys.ts'
import type { ListenerRow, ServicePage } from '../model/management/services.ts'
import type { TimelineAnswer, TimelineClient } from '../model/management/timeline.ts'
import type { AccessKey } from '../model/permissions/credentials.ts'
import type { DeniedPatterns, UserRights } from '../model/permissions/types.ts'
import type { ListedPolicy, PolicyStats } from '../model/policies/policy.ts'
import type { ProtocolDefaults } from '../model/protocol-defaults.ts'
import type { AmqpDeclaration, ChangeableSettings, ProtocolSettings } from '../model/queue-settings.ts'
import type { QueueFigures, QueueStats } from '../model/queue-stats.ts'
import type { MessagePage, MessageRef, MessageState } from '../model/queued-message.ts'
import type { QuotaUsage, UserQuotas, UserUsage } from '../model/quotas.ts'
import type { ScheduleDefinition, SchedulePage, ScheduleRule } from '../model/schedule.ts'
import type {
  GroupStart,
  RetentionLimits,
  SharedMessages,
  StoredValue,
  StoreKeys,
  StreamCursor,
  StreamInfo,
  StreamPage,
} from '../model/stream.ts'
import type { DeadLetterNotice, DeathReason } from './deliver.ts'

/** Maps each kind of query to [request fields, answer type]. Every request also has the `CommonFields`. */
export interface QueryTypes {
  // Queries about queues and their messages. `name` is the queue.
  queue: [NoFields, QueueStats]
  queues: [Paging, Listing<QueueStats>]
  /** Lists one page of queues. If the request has a `name`, only that queue is listed. */
  queuePage: [SortedPaging & { readonly prefix?: string }, QueuePage]
  /** The history of the message rates and counts of the queue `name`, or without a `name` of the whole cluster. */
  history: [NoFields, readonly HistoryRow[]]
  consumers: [Max, QueueConsumer[]]
  inFlight: [Max, HeldMessage[]]
  deadLetters: [NoFields, DeadLetterCount[]]
  /** Names the queues that hold dead letters, or only those from `origin`. */
  deadLetterQueues: [Pick<DeadLetterFields, 'origin'>, string[]]
  peek: [Max & DeadLetterFields, OutgoingDelivery[]]
  list: [ListFields, MessagePage]
  locate: [LocateFields, MessagePage]
  find: [FindFields, FoundMessage | FoundPublish]
  /** `name` is a correlation id, a dedup id or a key. `message` is a message id that the same text stands for. */
  timeline: [Pick<FindFields, 'message'>, TimelineAnswer]
  job: [JobFields, JobRow[]]
  /** A long poll that ends when the job differs from what the client has seen. */
  jobChange: [Pick<JobFields, 'message' | 'waitMs' | 'isRepeated'> & SeenJob, JobChange]
  /** Names the queues that keep a result of the job. */
  resultQueues: [Pick<JobFields, 'message'>, string[]]
  jobs: [Pick<JobFields, 'max' | 'messages'>, JobRow[]]
  /** `flow` and `childResults` answer with null if the queue has no such job in a flow. */
  flow: [FlowFields, FlowPage | null]
  childResults: [FlowFields, FlowPage | null]

  // Queries about streams, stores and groups. `name` is the stream. It is optional for `consumerGroups` and
  // `groupPage`.
  stream: [StreamFields, StreamInfo]
  streams: [Paging & Pick<StreamFields, 'countWaitMs'>, Listing<StreamInfo>]
  readStream: [{ readonly cursor: StreamCursor }, StreamPage]
  /** Asks which of the messages at `cursor` the stream `other` has also received. `other.id` is its expected id. */
  sharedMessages: [
    { readonly cursor: StreamCursor; readonly other: { readonly name: string; readonly id: number } },
    SharedMessages,
  ]
  storeValue: [{ readonly key?: string }, StoredValue | null]
  /** Lists a store's keys. `search` is a key prefix, and `offset` is the `next` of the previous answer. */
  storeKeys: [{ readonly search?: string; readonly offset?: number }, StoreKeys]
  /** Says how the queue or stream is in use. Null if it is not. */
  use: [Record<never, never>, string | null]
  /** Lists Kafka and Redis groups. Each item has one group's stats for some or all of its streams. */
  consumerGroups: [Paging, Listing<ConsumerGroupStats[]>]
  groupPage: [SortedPaging, GroupPage]
  group: [GroupFields, GroupDetails]
  /** Previews what a seek would do to the group's position, without changing anything. */
  seekPlan: [GroupFields & { readonly seek?: GroupStart }, SeekPlan]

  // Queries about Redis's keys.
  /** `search` is a prefix of names. */
  redisKeys: [Max & Paging & Pick<SortedPaging, 'search'>, RedisKeyPage]
  redisKey: [Pick<SortedPaging, 'max' | 'offset'>, RedisKeyContent | null]
  /** The Redis ids at these offsets of a stream on disk. Empty unless the stream belongs to Redis or has its groups. */
  entryIds: [{ readonly offsets?: readonly number[] }, string[]]
  /** The offset of the entry with this id, or NotFound. In a stream in memory it is the number of earlier entries. */
  entryOffset: [{ readonly entryId?: string }, number]
  bullmqFailedJobs: [Pick<SortedPaging, 'max' | 'offset'>, BullmqFailedJobs]
  bullmqQueues: [Pick<SortedPaging, 'max' | 'offset' | 'search'>, BullmqQueuePage]

  // Queries about routing and schedules.
  exchange: [NoFields, ExchangeState]
  exchanges: [Paging, Listing<ExchangeRow>]
  /** Whether a message to the destination `name` (a topic, queue or exchange) would be routed anywhere. */
  isRouted: [NoFields, boolean]
  /**
   * Lists the recipients of a message on the topic `name`. If `exchange` is given, `name` is the routing key, and
   * `headers` are the message's headers as encoded by `headersText`.
   */
  route: [{ readonly exchange?: string; readonly headers?: string }, TopicRoute]
  /** Lists the virtual hosts, or with a `name` the contents of that virtual host. */
  virtualHosts: [NoFields, VirtualHostRow[] | VirtualHostContents]
  /** Lists the schedules, or with a `name` only that schedule. */
  schedules: [Max & Paging, SchedulePage]
  /** Computes the next `max` times at which a schedule with this timing `rule` would run. */
  nextRuns: [Max & { readonly rule?: ScheduleRule }, number[]]

  // Queries about responders.
  /** The responders whose patterns overlap the pattern `name`. For a topic, also those that are reconnecting. */
  responders: [NoFields, ListenerRow[]]
  services: [SortedPaging, ServicePage]

  // Queries about the cluster and its users.
  cluster: [NoFields, ClusterStatus]
  nodes: [NoFields, NodeResources[]]
  connections: [SortedPaging & { readonly throttled?: boolean }, ConnectionPage]
  /** Closes a client's connection. `name` is the number of its session. */
  closeConnection: [NoFields, true]
  /** `stalledMs` is the time without progress after which a queue or group is stalled. */
  problems: [Max & { readonly stalledMs?: number }, Problems]
  limits: [NoFields, LimitUsage[]]
  protectedPatterns: [NoFields, readonly string[]]
  redisUsage: [NoFields, RedisUsage]
  overrides: [NoFields, QueueOverride[]]
  policies: [NoFields, ListedPolicy[]]
  bucket: [NoFields, BucketStatus | null]
  /** Starts or polls a long-running task on the bucket. `name` is the id of the task. */
  bucketTask: [{ readonly task: BucketTask }, TaskProgress]
  backup: [BackupFields, BackupPart]
  /** One page of the exported definitions. `name` is the cursor: the `after` of the previous page. */
  definitions: [NoFields, Definitions]
  dryRun: [DryRunFields, DryRunResult]
  /**
   * Lists the users. A caller that needs only the answer's flag `isOpen` sets `omitsUsers`, and gets an empty list.
   */
  users: [
    { readonly omitsUsers?: boolean },
    { readonly users: UserInfo[]; readonly isOpen: boolean; readonly hasPlaceholders: true },
  ]
  /** The quota usage of the user `name`, by default of the session's user. */
  usage: [NoFields, UserUsage]
  hashPassword: [Secret, string]
  scramVerifiers: [Secret, string]
  digestToken: [Secret, string]
  /** Replaces the token with which a trusted identity has logged in. Answers with the time until the new one expires. */
  renewLogin: [Secret, { readonly expiresInMs?: number }]
  generateAccessKey: [NoFields, AccessKey]
}

export type QueryKind = keyof QueryTypes
export type QueryRequest<Kind extends QueryKind> = CommonFields & QueryTypes[Kind][0]
export type QueryAnswer<Kind extends QueryKind> = QueryTypes[Kind][1]

export interface CommonFields {
  /** The name of the queue, stream or other object that the query is about. */
  readonly name?: string
  /** If true, the read is linearizable (ReadIndex). Otherwise it uses the node's applied state, which may be stale. */
  readonly consistent?: boolean
}

/** The content of a query frame. `what` is the kind of query, and determines which other fields there are. */
export interface Query extends CommonFields {
  readonly id: number
  readonly what: string
  readonly [field: string]: unknown
}

/** Whether the node may hold the query until there is something to report. Long polls have limits of their own. */
export function isLongPoll({ waitMs, cursor }: Query): boolean {
  return (waitMs ?? cursor) !== undefined
}

type NoFields = Record<never, never>

export interface Max {
  /** The most messages or rows in the answer. */
  readonly max?: number
}

export interface Paging {
  /** The `next` of the previous answer. The other fields of the request must stay the same. */
  readonly after?: string
}

/**
 * The answer to a query for a list. A request with the cursor `after` ('' for the first page) gets one page. A request
 * without a cursor gets the whole list.
 */
export type Listing<Row> = Row[] | { readonly rows: Row[]; readonly next?: string }

export interface SortedPaging extends Max {
  /** Lists only the names that contain this string. */
  readonly search?: string
  readonly sort?: string
  readonly descending?: boolean
  /** The number of rows to skip. */
  readonly offset?: number
}

export interface DeadLetterFields {
  readonly origin?: string
  readonly reason?: DeathReason
}

export interface ListFields extends Max, Paging, DeadLetterFields {
  /** Lists only the messages in this state. Default `ready`. */
  readonly state?: MessageState
  /** Lists the ready messages newest first. */
  readonly descending?: boolean
}

export interface LocateFields extends Paging, DeadLetterFields {
  /** Up to 100 messages to look for. The answer has every copy of them in the queue. */
  readonly messages?: readonly MessageRef[]
  /** If true, the answer has the messages' bodies and errors. Otherwise each `message` in it is empty. */
  readonly withBodies?: boolean
  /** Searches the messages that the group `name` has not read from its stream yet. */
  readonly unread?: boolean
}

export interface FindFields extends Paging {
  readonly message?: MessageSearch
  /** Searches for the stored messages of an SNS publish, instead of for `message`. The answer is a `FoundPublish`. */
  readonly publish?: PublishSearch
  /** Searches the unread messages of all groups of the stream `name`. */
  readonly unread?: boolean
}

export interface JobFields extends Max {
  readonly message?: MessageSearch
  /** Identifies the job by its `dedupId` instead of by `message`. The list has one entry. */
  readonly messages?: readonly MessageRef[]
  /** Makes the query a long poll that waits this many milliseconds for the result. A running job is not reported. */
  readonly waitMs?: number
  /**
   * True if this long poll follows an earlier poll for the same job. A result that was stored between the two polls is
   * then returned too.
   */
  readonly isRepeated?: boolean
}

export interface FlowFields extends Max, Paging {
  /** The id of a job of the flow. */
  readonly message?: MessageSearch
}

export interface StreamFields {
  /** The key that the client is going to read. If it may read only single keys, the answer has little but offsets. */
  readonly key?: string
  /**
   * How long the node may take to count the keys of compacted streams. With 0 it does not count them. The default and
   * the maximum are three seconds.
   */
  readonly countWaitMs?: number
  /** A wall-clock time. The answer then has each partition's first offset that was stored at or after that time. */
  readonly timeMs?: number
  /**
   * Compares `timeMs` with the timestamps of Kafka's records, and with the storage times of other messages. Each offset
   * is then a lower bound: no earlier message has that timestamp or a later one.
   */
  readonly byTimestamp?: boolean
  /** The number of recent Raft terms to include in the answer. */
  readonly terms?: number
  /**
   * Up to two offsets. For each offset, the answer counts the entries from there on that XDEL has deleted. The query
   * must also set `terms`.
   */
  readonly deletedFrom?: readonly number[]
}

export interface GroupFields {
  readonly group?: string
  readonly kind?: string
}

export interface BackupFields {
  /** The cursor: the `next` of the previous answer. */
  readonly place?: BackupCursor
  /** If true, the backup refers to offloaded segments instead of copying them. Must not change during a backup. */
  readonly refer?: boolean
  /** If true, the backup omits missing or damaged bucket objects of which no reachable member has a copy. */
  readonly acceptLoss?: boolean
}

export interface DryRunFields {
  /**
   * The next commands of the dry run, in MessagePack. A query without `offset` begins the dry run, and a query without
   * commands ends it.
   */
  readonly commands?: readonly Uint8Array[]
  /** The number of commands that earlier queries of this dry run have sent. */
  readonly offset?: number
}

export interface Secret {
  /** The password or token. */
  readonly secret?: string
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
  /** The rules for the identities that may log in as this user. Absent if the user has none. */
  readonly trust?: readonly string[]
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
  /**
   * The credentials that keep the client logged in, as an export has them: trust rules, the hash of a password or token,
   * or an access key's id. Only an admin gets them, in the answer to a query without commands.
   */
  readonly logins?: readonly string[]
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

export interface ConnectionRow extends SocketDetails {
  /** The number of the client's session. */
  readonly session: number
  /**
   * The name that the client has set; empty if it has none. For an AMQP client it ends with the client's library and
   * `AMQP`.
   */
  readonly client: string
  /** The client's user. Empty if the client logged in with a token of the configuration, or without one. */
  readonly user: string
  /** The node that the client is connected to. */
  readonly node: string
  /** The number of the client's subscriptions, and of its calls of `receive` that wait or hold messages. */
  readonly consumers: number
  /** The number of patterns on which the client responds to requests. */
  readonly listeners: number
  /** The number of messages in flight to the client. */
  readonly unsettled: number
}

/** The message rates of a queue or the cluster over a few seconds, and the message counts at the end of that time. */
export interface HistoryRow extends QueueRates {
  /** When the measured interval ended, in wall-clock milliseconds. */
  readonly atMs: number
  /** Messages per second that became dead letters. */
  readonly deadLettered: number
  /** Ready messages in the queue, or in all queues. */
  readonly ready: number
  /** How many of the ready messages are dead letters. Absent if there are none. */
  readonly deadLetters?: number
  /** Messages in flight in the queue, or in all queues. */
  readonly unsettled: number
  /** Delayed messages in the queue, or in all queues. */
  readonly delayed: number
  /** Parent jobs of flows that wait for their children, in the queue or in all queues. Absent if there are none. */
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

export interface VirtualHostRow extends VirtualHostMetadata {
  /** The name that AMQP clients give in their address. */
  readonly name: string
  /** The prefix of the virtual host's queue and exchange names, such as `shop` in `shop.orders`. */
  readonly prefix: string
  /** The number of the virtual host's queues and streams. */
  readonly queues: number
  /** The number of the virtual host's exchanges, without the built-in ones. */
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
  /** Set if deleting all its queues, streams and exchanges would not make the virtual host removable. Says why. */
  readonly obstacle?: string
}

/** A queue's declared settings and its bindings, as exported definitions list them. */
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
  /** The stream's retention. If `maxBytes` is set, the retention 'latest' is implied and is not stated here. */
  readonly retention: RetentionLimits | 'latest'
  readonly partitions: number
  /** The size of the stream's segment files. Absent if it is the default. */
  readonly segmentBytes?: number
  /** The most keys that the stream may track. Present only if the stream has reserved cluster capacity for them. */
  readonly maxKeys?: number
  /** The limit on the size of all values. Present only if the store has reserved cluster capacity for them. */
  readonly maxBytes?: number
  readonly amqp?: AmqpDeclaration
  readonly compacted?: boolean
  readonly offload?: boolean
  readonly config?: string
}

/** One page of exported definitions: queues, and on some pages streams, exchanges, users and schedules. */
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
  /** The key prefixes of in-memory Redis lists and streams, if an operator has set them. Only on the first page. */
  readonly residentPrefixes?: readonly string[]
  /** The protected patterns. Only on the first page, and absent if there is none. */
  readonly protected?: readonly string[]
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
    /** The user's trust rules. Absent if the user has none. */
    readonly trust?: readonly string[]
    readonly rights: UserRights
    readonly denied?: DeniedPatterns
    readonly metadata?: UserMetadata
    readonly quotas?: UserQuotas
  }[]
  /** The names of this page's queues that are lists which Redis's clients have created. Absent on pages of schedules. */
  readonly lists?: readonly string[]
  /** For this page's queues and streams, the settings that are only a protocol's defaults. Absent likewise. */
  readonly defaults?: readonly (ProtocolDefaults & { readonly name: string })[]
  /** The names of this page's schedules whose owner was removed, and of those whose owner may not publish them. */
  readonly orphaned?: readonly string[]
  readonly forbidden?: readonly string[]
  /** The schedules. They are listed on the last pages, after all queues. Absent if this page has no schedules. */
  readonly schedules?: readonly ScheduleDefinition[]
  /** The cursor for the next page, which the client passes as `name` in its next query. Absent on the last page. */
  readonly after?: string
}

/** The cursor of a backup. The client sends it back unchanged. */
export interface BackupCursor {
  /**
   * The log index of the checkpoint that is backed up. While the checkpoint is still being created, this is the lowest
   * index that it may have.
   */
  readonly index: number
  /** Identifies the node's check of the bucket objects that the backup refers to. Absent if it refers to none. */
  readonly listing?: number
  /**
   * The number of the backup file's next record. Absent while the node is still creating the checkpoint or checking the
   * bucket's objects.
   */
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
  /** The UUID of the SNS publish, in lower case. */
  readonly id: string
  /** The first log index to search. */
  readonly from: number
}

export interface FoundPublish {
  /**
   * The ids of the messages that the SNS publish has stored. A publish stores one message for each combination of
   * message format and delay that the subscribed queues need.
   */
  readonly messages: readonly { readonly session: number; readonly sequence: number }[]
  /** The log index at which the next query continues. Absent if the search is over. */
  readonly from?: number
}

/** The answer to the query `find`: where a message was published, and the queues that have a copy of it now. */
export interface FoundMessage {
  /** The range of the log that is not searched yet, for the next query. Absent if the search is over. */
  readonly rest?: { readonly from: number; readonly to: number; readonly entries?: readonly number[] }
  /** The topic and the time of the message's publication. Absent if the searched range of the log does not have it. */
  readonly published?: { readonly topic: string; readonly wallMs: number; readonly publisher?: TimelineClient }
  readonly copies: readonly FoundCopy[]
  /** The streams whose groups may not have read the message yet. Each can be searched by a query with `unread`. */
  readonly streams?: readonly string[]
  /** For a search of unread stream messages: the cursor to pass as `after` next. Absent if the search is over. */
  readonly next?: string
  /**
   * Whether the cluster has ever received a message with this sequence. Absent if that is no longer known, since the
   * publisher's session has ended.
   */
  readonly isKnown?: boolean
}

export interface FoundCopy {
  readonly queue: string
  readonly state: 'waiting' | 'delayed' | 'held' | 'blocked'
  readonly attempt: number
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
  /** True if the consumer is a call of `receive`, and false if it is a subscription. */
  readonly isReceive: boolean
}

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
  /** The message is requeued at this time, unless its consumer settles or extends it before. */
  readonly untilMs: number
}

export interface Answer {
  readonly id: number
  readonly code?: ErrorCode
  readonly message?: string
  readonly value?: unknown
}

/** The result of `admin.route`: the recipients of a topic or routing key. */
export interface TopicRoute {
  /**
   * The queues that get a copy of each message. `patterns` are a queue's matching topic bindings, and `boundTo` its
   * matching exchange bindings.
   */
  readonly queues: readonly {
    readonly queue: string
    readonly patterns: readonly string[]
    readonly boundTo?: readonly ExchangeSource[]
  }[]
  /**
   * The streams that would store a message published with this topic or routing key, each with its matching bindings.
   * Absent if there are none.
   */
  readonly streams?: readonly {
    readonly stream: string
    readonly patterns: readonly string[]
    readonly boundTo?: readonly ExchangeSource[]
  }[]
  /** The responders that share the requests. `node` is undefined while the client has no connection. */
  readonly responders: readonly {
    /** The client's name; empty if it has none. */
    readonly client: string
    readonly node?: string
    readonly patterns: readonly string[]
  }[]
}

/** Settings that an operator has set for all queues whose names match. */
export interface QueueOverride {
  /** The name of a queue, or a pattern of names. */
  readonly queues: string
  /** The settings that override those of the matching queues. */
  readonly settings: ChangeableSettings
}

/** The number of dead letters with one origin and one reason. */
export interface DeadLetterCount {
  /** The queue that the dead letters came from. */
  readonly queue: string
  /** Why the messages were dead-lettered. */
  readonly reason: DeathReason
  /** The number of dead letters. */
  readonly messages: number
}

/** The stats and rates of one queue in `admin.queuePage`. They omit the queue's `bindings`, since there may be many. */
export interface QueueRow extends QueueFigures, QueueActivity {}

/** The result of `admin.queuePage`. */
export interface QueuePage {
  /** The number of queues that match the search, on all pages. */
  readonly total: number
  /** The queues on this page, in the requested order. */
  readonly queues: readonly QueueRow[]
  /** The messages in the queues on all pages. Absent if no queue matches. */
  readonly messages?: Readonly<Record<'ready' | 'unsettled' | 'delayed' | 'blocked', number>>
  /** How many of those ready messages are dead letters. Absent if there are none. */
  readonly deadLetters?: number
}

/** A client that is connected to any node of the cluster. */
export interface Connection extends ConnectionRow {}

/** The result of `admin.connections`. */
export interface ConnectionPage {
  /** The number of connections that match the search, on all pages. */
  readonly total: number
  /** The connections on this page, in the requested order. */
  readonly connections: readonly Connection[]
}
