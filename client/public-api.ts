/** The API that both entry points of the client export. */
/// <reference lib="esnext.disposable" preserve="true" />
import type { Clock as ClientClock } from './base/clock.ts'
import type {
  Socket as ClientSocket,
  SocketHandlers as ClientSocketHandlers,
  OpenSocket as OpenClientSocket,
} from './connection/socket.ts'

export { type ErrorCode, MeshError, type Outcome } from '../wire/errors.ts'
export type { DeathReason } from '../wire/frames/deliver.ts'
export type {
  Connection,
  ConnectionPage,
  DeadLetterCount,
  QueueConsumer,
  QueueOverride,
  QueuePage,
  QueueRates,
  QueueRow,
  TopicRoute,
  UserInfo,
} from '../wire/frames/queries.ts'
export type { Caller } from '../wire/frames/requests.ts'
export type { KafkaFields } from '../wire/message/kafka-properties.ts'
export type { Headers } from '../wire/message/message.ts'
export type { LimitName, LimitUsage } from '../wire/model/cluster-limits.ts'
export type { ConsumerGroupState, ConsumerGroupStats } from '../wire/model/consumer-group.ts'
export type { ExchangeKind, ExchangeSettings, ExchangeSource, ExchangeTarget } from '../wire/model/exchange.ts'
export type { LinkProblem, LinkStats } from '../wire/model/links/link.ts'
export type {
  BucketCheck,
  BucketFault,
  BucketMember,
  BucketStatus,
  BucketUsage,
  MissingObjects,
} from '../wire/model/management/bucket.ts'
export type { BullmqCounts, BullmqFailure, BullmqQueue, BullmqQueuePage } from '../wire/model/management/bullmq.ts'
export type { ClusterMember, ClusterStatus } from '../wire/model/management/cluster-status.ts'
export type {
  GroupDelivery,
  GroupDetails,
  GroupKind,
  GroupMember,
  GroupPage,
  GroupPartition,
  GroupSummary,
} from '../wire/model/management/groups.ts'
export type { RedisKeyTotals, RedisScriptCost, RedisUsage } from '../wire/model/management/keyspace.ts'
export type { InstallProgress, NodeResources } from '../wire/model/management/member.ts'
export type { MemoryLevel, MemoryShare, MemoryStatus } from '../wire/model/management/memory.ts'
export type { VirtualHostMetadata } from '../wire/model/management/metadata.ts'
export type {
  FailingQueue,
  FailingSchedule,
  FailingScript,
  NearLimit,
  ProblemList,
  Problems,
  QueueWithDeadLetters,
  StalledQueue,
} from '../wire/model/management/problems.ts'
export type { RedisElement, RedisKey, RedisKeyContent, RedisKeyPage } from '../wire/model/management/redis-keys.ts'
export type {
  RequestFigures,
  ResponderError,
  ResponderInfo,
  Service,
  ServiceInstance,
  ServicePage,
  TopicWithoutResponder,
} from '../wire/model/management/services.ts'
export type { AttemptOutcome, TimelineClient, TimelineEnd, TimelineMatch } from '../wire/model/management/timeline.ts'
export type { AccessKey } from '../wire/model/permissions/credentials.ts'
export { encodeWord } from '../wire/model/permissions/principal.ts'
export type {
  DeniedPatterns,
  PatternRight,
  Permissions,
  PlainRight,
  UserRights,
} from '../wire/model/permissions/types.ts'
export type {
  ListedPolicy,
  Policy,
  PolicyDefinition,
  PolicyName,
  PolicyStats,
  PolicyTarget,
} from '../wire/model/policies/policy.ts'
export type {
  AmqpDeclaration,
  ChangeableSettings,
  DeadLetterRoute,
  FixedSettingName,
  FixedSettings,
  PerKeyRule,
  ProtocolSettings,
  QueueSettings,
  Rate,
  ResultRule,
  RetryRule,
  SettingChanges,
} from '../wire/model/queue-settings.ts'
export type { QueueFigures, QueueStats, RedriveStats } from '../wire/model/queue-stats.ts'
export type { MessageState } from '../wire/model/queued-message.ts'
export type {
  CustomerUsage,
  IdentityQuota,
  Quota,
  QuotaChanges,
  QuotaUsage,
  UsageLocation,
  UserQuotas,
  UserUsage,
} from '../wire/model/quotas.ts'
export type { MissedPolicy, ScheduleDefinition, ScheduleProblemKind } from '../wire/model/schedule.ts'
export type { GroupStats, PartitionStats, RetentionLimits } from '../wire/model/stream.ts'
export type { Admin, ConsumerGroupsOptions } from './admin/admin.ts'
export type { BackupOptions } from './admin/backup.ts'
export type { CheckBucketOptions, SetBucketOptions } from './admin/bucket.ts'
export type {
  DefinitionChange,
  DefinitionKind,
  Definitions,
  DefinitionsDiff,
  DiffOptions,
  ExportOptions,
  FieldChange,
  ImportOptions,
} from './admin/definitions/definitions.ts'
export type { Exchange, RouteOptions } from './admin/exchanges.ts'
export type { GroupName, GroupPageOptions } from './admin/groups.ts'
export type {
  ConnectionOrder,
  ConnectionPageOptions,
  HistoryOptions,
  HistoryPoint,
  QueueOrder,
  QueuePageOptions,
  ServiceOrder,
  ServicePageOptions,
} from './admin/listings.ts'
export type { ProblemsOptions } from './admin/problems.ts'
export type { BullmqQueuesOptions, RedisKeyOptions, RedisKeysOptions } from './admin/redis.ts'
export type { UserChanges } from './admin/users.ts'
export type { AddVirtualHostOptions, RemoveVirtualHostOptions, VirtualHost } from './admin/virtual-hosts.ts'
export type { CallOptions } from './base/abort.ts'
export type { Connectable, ConnectOptions, PartialConnectOptions } from './base/connect-options.ts'
export type { Logger } from './base/logger.ts'
export type { Status } from './base/status.ts'
export type { ClientTlsOptions } from './base/tls-options.ts'
export type { Client, ClientCloseOptions, DrainOptions, DrainReport, UsageOptions, WhoAmI } from './client.ts'
export type { ReceiveOptions } from './consume/receive.ts'
export { type LinkOptions, type ResetLinkOptions, resetLink, runLink } from './link/link.ts'
export {
  type AnswerError,
  type CallTopic,
  callTopic,
  type ErrorSchemas,
  eventTopic,
  type QueueContract,
  queueContract,
  streamedCallTopic,
} from './message/contracts.ts'
export type { DeadLetter } from './message/dead-letter.ts'
export type { ChildOutcome, FlowStatus } from './message/flow-reads.ts'
export type { Body, FlowMessage, JobMessage, Message, RequestMessage } from './message/message.ts'
export type { SchemaIssue, SchemaResult, StandardSchema } from './message/schema.ts'
export {
  type AckOptions,
  type NackOptions,
  PermanentError,
  type RejectOptions,
  RetryAfterError,
} from './message/settlement.ts'
export { type BodyFor, type EventTopic, type Exactly, type Patterns, type Topic, topic } from './message/topic.ts'
export {
  BatchError,
  type BatchMessage,
  type BatchResult,
  type PublishBatchOptions,
  type SendBatchMessage,
} from './publish/batch.ts'
export type { AppendAck, PubAck } from './publish/pending-items.ts'
export type { TransactionOptions, TransactionResult } from './publish/pending-transaction.ts'
export type { AppendOptions, MessageOptions, PublishOptions } from './publish/publish-options.ts'
export type { SetOptions } from './publish/stream-writes.ts'
export type { DeadLetterCountOptions, LocatedDeadLetterCount } from './queue/dead-letter-counts.ts'
export type { MessageCopy, MessageWhereabouts } from './queue/find.ts'
export type { CheckedFlowJob, FlowAck, FlowJob } from './queue/flow.ts'
export type { HeldMessage, InFlightOptions } from './queue/in-flight.ts'
export type { Job, JobsOptions, ResultOptions } from './queue/jobs.ts'
export type { LastError, ListedMessage, ListOptions, MessagePage } from './queue/list.ts'
export type { PeekOptions, StoredMessage } from './queue/peek.ts'
export type { PurgeDeadLettersOptions } from './queue/purge-dead-letters.ts'
export type { PauseOptions, Purged, Queue, QueueChanges, QueueOptions, StatsOptions } from './queue/queue.ts'
export type { MoveOptions, RedriveOptions } from './queue/redrive.ts'
export type { ResumedFlow } from './queue/resume-flow.ts'
export type { GivenSettings } from './queue/setting-checks.ts'
export type { MessageSelector, RemoveOptions, SingleMessageOptions } from './queue/single-messages.ts'
export type { JobStatus } from './queue/status.ts'
export type { Timeline, TimelineAttempt, TimelineCopy, TimelineGap, TimelineMessage } from './queue/timeline.ts'
export type { Transaction } from './queue/transaction.ts'
export type { BroadcastOptions, Listener, ListenOptions } from './request/broadcaster.ts'
export { Reply, type ReplyOptions, type RequestAnswer, type RequestHandler, reply } from './request/reply.ts'
export type { ResponderResult } from './request/request-calls.ts'
export type { RequestOptions } from './request/requester.ts'
export type { RespondOptions } from './request/responders.ts'
export type { CronRule, IntervalRule, Schedule, ScheduleMessage, ScheduleRule } from './schedule/schedule.ts'
export type { StreamOptions } from './stream/declaration.ts'
export type { Group, GroupLag, GroupOptions, SeekOptions, SeekResult } from './stream/group.ts'
export type { ReadFrom, ReadOptions, StreamGap } from './stream/read-options.ts'
export type { StreamReader } from './stream/reader.ts'
export type { Retention, StreamStats } from './stream/stats.ts'
export type { Store, StoreChange, StoreEntry, StoreOptions, StoreStats, StoreWatchOptions } from './stream/store.ts'
export type { Stream } from './stream/stream.ts'
export type { StreamMessage } from './stream/stream-message.ts'
export type { ConsumeBatchOptions, ConsumeOptions, SubscribeOptions } from './subscribe/subscribe-options.ts'
export type {
  BatchHandler,
  CloseOptions,
  FlowHandler,
  Handler,
  JobHandler,
  MessageIterator,
  Subscription,
} from './subscribe/subscription.ts'
export type {
  Processing,
  SendOperation,
  SettleOperation,
  Telemetry,
  Traceable,
  TracedMessage,
} from './tracing/telemetry.ts'
export type { Trace } from './tracing/trace-context.ts'
export type { ClientClock, ClientSocket, ClientSocketHandlers, OpenClientSocket }
