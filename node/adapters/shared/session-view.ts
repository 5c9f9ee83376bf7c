/**
 * The interfaces through which adapters read the node's replica. They take the cluster's full names, and not a
 * protocol's names. The replica may lag behind other nodes. But once an adapter has a command's result, the replica has
 * applied that command.
 */

import type { CursorPage, PartitionPage, PartitionRead } from '../../../wire/frames/partition-page.ts'
import type { KafkaGroupView } from '../../../wire/model/consumer-group.ts'
import type { ExchangeSettings } from '../../../wire/model/exchange.ts'
import type { PartitionProducer, TransactionDetails, TransactionInfo } from '../../../wire/model/kafka/producer.ts'
import type { Need as PermissionNeed } from '../../../wire/model/permissions/decisions.ts'
import type { ProtocolSettings, QueueSettings } from '../../../wire/model/queue-settings.ts'
import type { BaseQueueStats, QueueInfo } from '../../../wire/model/queue-stats.ts'
import type { MessageHandle } from '../../../wire/model/queued-message.ts'
import type {
  PartitionOffsets,
  StreamCounts,
  StreamCursor,
  StreamInfo,
  StreamMetadata,
} from '../../../wire/model/stream.ts'
import type { ListEnd, RedisTransaction } from '../../../wire/redis/operations.ts'
import type { KeyDescription, Need } from '../../../wire/redis/results.ts'

export interface ReplicaBinding {
  readonly from: { readonly name: string }
  readonly key: string
  readonly arguments: string
  /**
   * The queue, stream or exchange to which the binding routes. `isAbsent` means that this target does not exist at
   * present, so the binding is suspended and routes nothing.
   */
  readonly to: { readonly name: string; readonly isAbsent?: boolean }
}

/**
 * The parts of the replica that an adapter may read without any permission, such as the machine version and the facts
 * needed to encode a publish.
 */
export interface PublicFacts {
  readonly version: number
  readonly appliedIndex: number
  /** The prefixes that virtual hosts put before the names of their queues and exchanges. */
  readonly prefixes: ReadonlySet<string>
  /** The type of the queues that AMQP clients declare in the virtual host without `x-queue-type`. */
  defaultQueueTypeOf(virtualHost: string): string
  readonly transactionMsMax: number
  readonly hasTransactionalIds: boolean
  kindOf(name: string): 'queue' | 'stream' | undefined
  exchangeSettings(name: string): ExchangeSettings | undefined
  /** Whether a message to this exchange may reach an exchange that routes by headers. */
  mayReachHeaders(name: string): boolean
  /** Whether a message to this destination may reach a stream, or a durable queue whose consumers do not keep up. */
  addsToBacklog(destination: string): boolean
  hashesHeader(name: string): boolean
}

export type ViewMember = Exclude<keyof SessionView, 'allows' | 'may' | 'exclusiveQueues'>

/**
 * The part of the replica that one session may read. If the session lacks the permission for a name, lookups return
 * undefined, lists omit the name, and stream reads reject with MeshError Forbidden. A session that is no longer
 * attached to this node has no permissions, and its reads reject with SessionLost.
 */
export interface SessionView {
  /** Whether the session has permission to call this view's method `member` for this name. */
  allows(member: ViewMember, name: string): boolean
  may(need: PermissionNeed, name: string): boolean
  /** The queues that are exclusive to this session. */
  exclusiveQueues(): string[]

  queueInfo(name: string): QueueInfo | undefined
  /** Takes longer than `queueInfo`, since it counts the consumers. */
  queueStats(name: string): (BaseQueueStats & Pick<QueueSettings, 'protocol'>) | undefined
  /** Whether the queue has no ready message, and no timer is due that could make one ready. */
  isEmpty(queue: string): boolean | undefined
  /**
   * Whether the next poll of the queue must go through the log, to renew the queue's `expiresMs`. While this is false,
   * an adapter may answer an empty poll from the replica, after `cluster.catchUp`.
   */
  needsRenewal(queue: string): boolean | undefined
  /** The queues that are not exclusive, and whose names begin with the prefix. */
  sharedQueueNames(prefix: string): Promise<string[]>
  /** Whether the queue receives the dead letters of other queues. `deadLetterSources` returns those queues' names. */
  keepsDeadLetters(queue: string): boolean | undefined
  deadLetterSources(queue: string): Promise<string[]>

  /** The exchanges that are not built in. */
  exchangeNames(): string[]
  exchangeProtocol(name: string): ProtocolSettings | undefined
  /**
   * The exchange's bindings, oldest first. The array and its items keep their identity until they change, so they can
   * be used as cache keys.
   */
  bindingsFrom(exchange: string): readonly ReplicaBinding[] | undefined
  /** Returns the `protocol` setting of the binding's target queue. Needs permission for the binding's exchange. */
  targetProtocol(binding: ReplicaBinding): ProtocolSettings | undefined

  streamMetadata(name: string): StreamMetadata | undefined
  allStreamMetadata(): StreamMetadata[]
  streamCounts(name: string): StreamCounts | undefined
  /** Says how the stream is in use at any node, or resolves with undefined. Call it after `cluster.catchUp`. */
  useOfStream(stream: string): Promise<string | undefined>
  /**
   * Describes a stream as the SDK's statistics do. For a compacted stream, only each key's current value is counted.
   */
  countedStream(name: string): Promise<StreamInfo | undefined>
  partition(
    stream: string,
    number: number,
  ):
    | {
        readonly streamId: number
        readonly bytes: number
        readonly offsets: PartitionOffsets
        readonly newestValueOffset: number | undefined
        readonly acceptsStoredBatches: boolean
      }
    | undefined
  /** Like `partition`, but needs the permission to read the stream, and not only to see it. */
  readablePartition(stream: string, number: number): ReturnType<SessionView['partition']>
  /**
   * Calls `onChange` after each change of the stream, with the partitions that have changed if they are known. Returns a
   * function that stops watching.
   */
  watchStream(stream: string, onChange: (isOver: boolean, partitions?: readonly number[]) => void): () => void

  // The five stream reads below may also reject with NotFound or OffsetGone, and with Overloaded while the node fetches
  // the messages from a peer.
  /** With `wallMs`, the result includes each partition's first offset at or after that time. */
  streamInfo(stream: string, wallMs?: number): Promise<StreamInfo>
  /** Reads from all partitions, and waits up to the cursor's `waitMs` for messages. */
  readStream(stream: string, cursor: StreamCursor): Promise<CursorPage>
  readPartition(read: PartitionRead): Promise<PartitionPage>
  /** Returns an upper bound of the timestamps of the partition's messages. */
  latestTimestamp(stream: string, partition: number): Promise<number>
  /** Returns an offset from which to search for a timestamp: all messages before it have earlier timestamps. */
  findTimestamp(stream: string, partition: number, timestampMs: number): Promise<number>

  consumerGroup(name: string): KafkaGroupView | undefined
  consumerGroups(): KafkaGroupView[]
  /** Whether an open Kafka transaction is about to commit an offset of the group for this partition. */
  isCommitting(group: string, stream: string, partition: number): boolean | undefined

  /** Whether the cluster remembers a batch of this Kafka producer in the partition. */
  hasWritten(stream: string, partition: number, producer: number): boolean | undefined
  partitionProducers(test: (stream: string, partition: number) => boolean): Promise<PartitionProducer[]>
  /** Lists the Kafka transactions that pass `test`. A user needs no permission to see its own transactions. */
  transactions(test: (transaction: TransactionInfo) => boolean): Promise<TransactionInfo[]>
  /** Looks up a transactional id or a producer id. Without `observe`, it leaves out the partitions that the session may not see. */
  transaction(id: string | number): TransactionDetails | undefined

  describeKey(name: string): KeyDescription | undefined
  scanKeys(
    database: number,
    cursor: number,
    count: number,
    withSpared?: boolean,
    prefix?: string,
  ): { names: readonly string[]; cursor: number }
  /**
   * If the name belongs to a queue or stream that Redis cannot use, returns a description of it for an error message.
   */
  whyUnusable(name: string): string | undefined
  /** Whether Redis sees another protocol's queue or stream under this name. */
  isForeignKey(name: string): boolean | undefined
  /** How many elements could be popped from the list now. */
  poppable(name: string, type?: 'list' | 'zset'): number | undefined
  /**
   * Returns the list element that a pop at this end would take. Undefined if the list is empty, or if its order depends
   * on message keys or priorities.
   */
  nextPopped(name: string, end: ListEnd): MessageHandle | undefined
  /** Whether an XADD to the stream also reaches queues or other streams. */
  feedsOthers(name: string): boolean | undefined
  /** How many offsets of the stream a Redis group has yet to read. Undefined if there is no such group. */
  unread(name: string, group: string): number | undefined
  /**
   * Returns the lookups of sealed stream entry ids that a Redis transaction would need if it were applied now. The
   * state machine cannot read these ids from stream segments, so the adapter must add them to the transaction.
   */
  needsOf(transaction: RedisTransaction): Need[]
}
