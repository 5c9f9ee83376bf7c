/**
 * The data that a node reports at /healthz, /readyz, /status and /metrics. node/core/status-report.ts implements
 * `AdminSource`; the CLI and tests read the same types. The values are point-in-time copies, unless their comment says
 * otherwise.
 */

import type { LimitUsage } from '../../wire/model/cluster-limits.ts'
import type { BucketMetrics } from '../../wire/model/management/bucket.ts'
import type { BullmqQueue } from '../../wire/model/management/bullmq.ts'
import type { RedisUsage } from '../../wire/model/management/keyspace.ts'
import type { MemoryStatus } from '../../wire/model/management/memory.ts'
import type { FailingScript } from '../../wire/model/management/problems.ts'
import type { RequestMetrics } from '../../wire/model/management/request-counts.ts'
import type { CustomerUsage, QuotaInUse } from '../../wire/model/quotas.ts'
import type { StoredValue } from '../../wire/model/stream.ts'
import type { AdapterStatus, NodeStatus } from '../base/node-status.ts'
import type { Totals } from '../machine/index.ts'

export interface ProbeResult {
  readonly ok: boolean
  /** A human-readable reason why the health or readiness check has failed; absent if `ok` is true. */
  readonly reason?: string
  /** Human-readable problems that need an operator's attention but do not keep the node from serving clients. */
  readonly warnings?: readonly string[]
}

export interface AdminSource {
  /** For /healthz. A failure calls for a restart, so a missing leader is not a failure. */
  healthy(): ProbeResult
  /** Whether the node serves clients: it knows an established leader and has caught up with it. */
  ready(): ProbeResult
  /** Whether the node has been ready since it started. Until then its users and permissions may be incomplete. */
  knowsUsers(): ProbeResult
  /** The status without `stateHash`. */
  status(): NodeStatus
  /** Takes a snapshot of the replicated state. Resolves with a generator that computes its hash in short steps. */
  snapshotForHash(): Promise<Generator<undefined, string>>
  metrics(): MetricsSnapshot
}

export interface RaftMetrics
  extends Pick<NodeStatus, 'term' | 'commitIndex' | 'appliedIndex' | 'firstIndex' | 'checkpointIndex' | 'doubt'> {
  readonly group: number
  readonly incarnation: number
  readonly isLeader: boolean
  readonly isVoter: boolean
  /** How many more voters may fail. Negative without a majority. Undefined on a node that is no member. */
  readonly spareVoters: number | undefined
  /** The replication lag of each peer; empty unless this node is the leader. */
  readonly peers: readonly { readonly id: string; readonly lagEntries: number }[]
  /** Elections that this node started since its process began. */
  readonly electionsTotal: number
}

export interface QueueMetrics {
  readonly name: string
  readonly ready: number
  readonly unsettled: number
  /** Messages that wait for a delay to end. */
  readonly delayed: number
  /** The number of parent jobs in flows that wait for their child jobs. */
  readonly blocked?: number
  readonly consumers: number
  readonly isPaused: boolean
  /** `published`, `delivered`, `redelivered` and `settled` count messages since the queue was declared. */
  readonly published: number
  readonly delivered: number
  readonly redelivered: number
  /** Messages that were acknowledged, rejected or out of attempts. */
  readonly settled: number
  readonly deadLetters: number
  /** Counts the messages that left the queue as dead letters. */
  readonly deadLettered: number
}

export interface StreamMetrics {
  readonly name: string
  readonly messages: number
  readonly bytes: number
  /** Messages that wait for a delay to end, and have no offset yet. */
  readonly delayed: number
  /**
   * The number of messages appended since the stream was declared. A delayed message counts when it gets its offset.
   */
  readonly appended: number
  /**
   * Present only for a store or another stream that keeps keys. `keys` is their number, and `usage` is the used
   * fraction of `maxKeys` or of `maxBytes`, whichever is higher.
   */
  readonly keys?: number
  readonly usage?: number
}

export interface GroupMetrics {
  readonly name: string
  readonly stream: string
  readonly lag: number
  readonly lagSeconds: number
  readonly missed: number
  readonly blocked: number
}

export interface ConsumerGroupMetrics extends Omit<GroupMetrics, 'blocked'> {
  readonly uncommitted: number
  /** False for a Kafka group before its first commit, of whose lag nothing is known. */
  readonly hasOffsets: boolean
  readonly read: number
  readonly unsettled: number
  readonly members: number
}

export interface StreamsMetrics {
  /** The metrics of the SDK's stream groups. */
  readonly groups: Generator<undefined, readonly GroupMetrics[]>
  /** The metrics of each Kafka or Redis group, for each stream that it reads. */
  readonly consumerGroups: Generator<undefined, readonly ConsumerGroupMetrics[]>
  readonly all: Generator<undefined, readonly StreamMetrics[]>
  /** The number of batches of delayed messages that wait in all streams, up to `limits.delayedBatchesMax`. */
  readonly delayedBatches: number
  /** The number of dead letters whose destination is a stream, and which the leader has not appended to it yet. */
  readonly waitingDeadLetters: number
  readonly segments: number
  readonly segmentBytes: number
}

export interface ResultMetrics {
  /** The number of job results that all queues keep, and the bytes that they count toward `limits.resultsBytesMax`. */
  readonly count: number
  readonly bytes: number
  /**
   * Counts of job results in the cluster since this node started. `stored` counts all stored results. `evicted` counts
   * those deleted early at the size limit. `omitted` counts, by reason, the results whose value was not kept.
   */
  readonly stored: number
  readonly evicted: number
  readonly omitted: ReadonlyMap<string, number>
}

/** The traffic through this node since it started. */
export interface TrafficMetrics {
  /** Messages that this node's clients have published. */
  readonly received: number
  /** Messages from this node's clients that the cluster has accepted. */
  readonly confirmed: number
  /** Messages from this node's clients that were rejected, by error code. That includes rejections by an adapter. */
  readonly refused: ReadonlyMap<string, number>
  /** Messages dead-lettered in the whole cluster since this node started, by reason. */
  readonly deadLettered: ReadonlyMap<string, number>
  /** What customers have lost so that they stop nobody else, in the whole cluster since this node started. */
  readonly customers: { readonly deadLettersDeleted: number; readonly slowConsumersEnded: number }
  /** This node's client connections, by state. */
  readonly clients: {
    readonly serving: number
    /** Connections without a session yet. */
    readonly joining: number
    /** Connections that read too slowly to get more deliveries. */
    readonly slow: number
  }
  /** For each user with a quota on rates, the seconds in which its identities were throttled at this node. */
  readonly throttledSeconds?: ReadonlyMap<string, number>
  /** The bytes that clients have not read yet, their budget, and the listeners that were disconnected for it. */
  readonly sendBudget: { readonly bytes: number; readonly bytesMax: number; readonly dropped: number }
}

export interface StorageMetrics {
  readonly segments: number
  readonly checkpointBytes: number
  readonly checkpointsTotal: number
  readonly installsTotal: number
  readonly missingBodies: number
  readonly repairedBodiesTotal: number
  /**
   * `missing` counts the stream segments that lack pages on this node. `lost` counts the segments with pages that no
   * member has. `repaired` counts the pages that were restored from a peer.
   */
  readonly streamPages: Readonly<Record<'missing' | 'lost' | 'repaired', number>>
  /**
   * Statistics of the cleaner of compacted topics. `passes` counts the passes that this node has finished as the
   * leader, and `uncleanable` counts the partitions that it cannot clean.
   */
  readonly cleaner: Readonly<Record<'passes' | 'uncleanable', number>>
  /** Undefined if the journal is disabled. `ageMs` is how far back it reaches. */
  readonly journal?: Readonly<Record<'bytes' | 'ageMs' | 'lostBlocksTotal' | 'skippedIdsTotal', number>> | undefined
  /** The free bytes on this node's disk. Undefined until they are measured. */
  readonly diskFreeBytes: number | undefined
  readonly diskFull: boolean
}

/** Reads the key-value store that holds a record for each link. `names` are its keys. */
export interface LinkSource {
  readonly names: readonly string[]
  readonly nowMs: number
  read(name: string): Promise<StoredValue | null>
}

export interface StateMetrics<Queue extends QueueMetrics = QueueMetrics> {
  /**
   * Every queue, in any order. Iteration is interleaved with other work, so a queue's statistics may change meanwhile.
   */
  readonly queues: Iterable<Queue>
  /**
   * Returns the age of each queue's oldest ready message, milliseconds; undefined if there is none or it is unknown.
   */
  agesOf(queues: readonly Queue[]): Promise<readonly (number | undefined)[]>
  /**
   * Returns the number of SQS receives and blocked Redis pops on the queue that are waiting for or holding messages.
   */
  receivesOf?(queue: string): number
  readonly totals: Readonly<Totals>
  readonly schedules?: ScheduleMetrics
  readonly streams?: StreamsMetrics
  readonly links?: LinkSource
  readonly results?: ResultMetrics
  readonly limits?: readonly LimitUsage[]
  readonly lastBackupMs?: number | undefined
  readonly failingScripts?: readonly FailingScript[]
  readonly redis?: RedisUsage
  bullmqQueues?(): Promise<readonly BullmqQueue[]>
  readonly quotas?: readonly QuotaInUse[]
  /** For each user and quota, the customer that has most of it. */
  readonly largestCustomers?: readonly Required<CustomerUsage>[]
}

export interface MetricsSnapshot {
  readonly raft: readonly RaftMetrics[]
  readonly storage: StorageMetrics
  /**
   * The metrics of the replicated state. After a restart they are undefined until the node has caught up with the state
   * that the cluster had at the restart. The counters would otherwise be lower than at the last scrape. Prometheus
   * would treat that as a reset, and count everything twice.
   */
  readonly state: StateMetrics | undefined
  readonly memory?: MemoryStatus
  readonly traffic: TrafficMetrics
  readonly broadcasts?: BroadcastMetrics
  readonly requests?: () => Promise<RequestMetrics>
  /** Undefined if the cluster has no bucket. */
  readonly bucket?: BucketMetrics | undefined
  readonly connections: number
  /** The enabled protocol adapters, by name. */
  readonly adapters?: Readonly<Record<string, AdapterStatus>>
  /** Rejected logins since the process started. */
  readonly failedLogins: number
  /** For each identity provider, whether the last fetch of its keys has failed. */
  readonly issuers?: readonly { readonly name: string; readonly isFailing: boolean }[]
  readonly warnings: number
  /** How far this machine's clock is ahead of the other members' clocks, milliseconds; undefined while unknown. */
  readonly clockAheadMs?: number | undefined
  /** When this node's certificate expires; undefined without TLS. */
  readonly certificateEnds?: Date | undefined
}

/** The broadcasts of this node's clients, those of Redis's Pub/Sub included. */
export interface BroadcastMetrics {
  readonly sent: number
  /** `delivered` and `missed` count a message once for each listener. */
  readonly delivered: number
  readonly missed: number
  readonly listeners: number
  readonly patterns: number
}

export interface ScheduleMetrics {
  readonly count: number
  /** How many somebody has paused. */
  readonly paused: number
  /** The kind of each schedule's problem. */
  readonly problems: readonly string[]
}
