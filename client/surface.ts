/** The API that both entry points of the client export. */
import type { Clock as ClientClock } from './clock.ts'
import type {
  Socket as ClientSocket,
  SocketHandlers as ClientSocketHandlers,
  OpenSocket as OpenClientSocket,
} from './socket.ts'

export type { DeathReason } from '../wire/deliver-frame.ts'
export { type ErrorCode, MeshError, type Outcome } from '../wire/errors.ts'
export type { DeadLetterRoute, RetryRule } from '../wire/queue-settings.ts'
export type { QuotaChanges, QuotaUsage, UserQuotas } from '../wire/quotas.ts'
export type { DeniedPatterns, UserRights } from '../wire/rights.ts'
export type { QueueConsumer, UserInfo } from '../wire/session-frames.ts'
export type { CallOptions } from './abort.ts'
export type { Admin, QueueOverride } from './admin.ts'
export type { BatchMessage, BatchResult, PublishBatchOptions } from './batch.ts'
export type { Client, ClientCloseOptions, DrainOptions, DrainReport } from './client.ts'
export { connectWith } from './connect.ts'
export type { LocatedDeadLetterCount } from './dead-letter-counts.ts'
export type { Definitions } from './definitions.ts'
export { type NackOptions, PermanentError, type RejectOptions, RetryAfterError } from './endings.ts'
export type { Exchange, RouteOptions, TopicRoute } from './exchanges.ts'
export type { MessageCopy, MessageWhereabouts } from './find.ts'
export type { HeldMessage, InFlightOptions } from './in-flight.ts'
export type {
  Connection,
  ConnectionOrder,
  ConnectionPage,
  ConnectionPageOptions,
  HistoryPoint,
  QueueOrder,
  QueuePage,
  QueuePageOptions,
  QueueRow,
} from './listings.ts'
export type { Logger } from './logger.ts'
export type { Body, DeadLetter, Message } from './message.ts'
export type { ConnectOptions } from './options.ts'
export type { PubAck } from './outgoing.ts'
export type { PeekOptions, StoredMessage } from './peek.ts'
export type { PublishOptions } from './publish-options.ts'
export type {
  DeadLetterCount,
  PauseOptions,
  Purged,
  Queue,
  QueueChanges,
  QueueFigures,
  QueueOptions,
  QueueStats,
  StatsOptions,
} from './queue.ts'
export type { ReceiveOptions } from './receives.ts'
export type { MoveOptions, RedriveOptions } from './redrive.ts'
export { Reply, type ReplyOptions, reply } from './reply.ts'
export type { RequestOptions } from './requests.ts'
export type { StandardSchema } from './schema.ts'
export type { Status } from './status.ts'
export type { SubscribeOptions } from './subscribe-options.ts'
export type { CloseOptions, Handler, MessageIterator, Subscription } from './subscription.ts'
export type { ClientTlsOptions } from './tls-options.ts'
export { type Topic, topic } from './topic.ts'
export type { UserChanges } from './users.ts'
export type { ClientClock, ClientSocket, ClientSocketHandlers, OpenClientSocket }

// Editors offered these names to programs that needed a clock or a socket of their own, so programs of the first
// release import them.

/** @deprecated Import `ClientClock`. */
export type Clock = ClientClock
/** @deprecated Import `ClientSocket`. */
export type Socket = ClientSocket
/** @deprecated Import `ClientSocketHandlers`. */
export type SocketHandlers = ClientSocketHandlers
/** @deprecated Import `OpenClientSocket`. */
export type OpenSocket = OpenClientSocket
export type { Transaction } from './transaction.ts'
export type { TransactionOptions, TransactionResult } from './transaction-item.ts'
