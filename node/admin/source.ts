/**
 * What a node reports about itself: the answers behind /healthz, /readyz, /status and /metrics. node/core/status-report.ts implements
 * `AdminSource`; the CLI and tests read the same shapes.
 *
 * All of it is the state of one moment, copied out of the node.
 */
import type { Role } from '../../raft/index.ts'

export interface Verdict {
  readonly ok: boolean
  /** Why it is not ok, for people; absent when it is. */
  readonly reason?: string
  /** What an operator should look at although the node serves clients, for people. */
  readonly warnings?: readonly string[]
}

export interface AdminSource {
  /** Whether the process is well. False calls for a restart, so a missing leader is no reason for it. */
  healthy(): Verdict
  /** Whether the node serves clients: it knows an established leader and has caught up with it. */
  ready(): Verdict
  /** Whether the node has been ready since it started. Before that it may lack users and rights. */
  knowsUsers(): Verdict
  /** The hash is made only on request, because it walks the whole state. */
  status(wants?: { readonly stateHash?: boolean }): NodeStatus
  metrics(): MetricsSnapshot
}

export interface NodeStatus {
  readonly node: string
  /** Version of the package. */
  readonly version: string
  readonly clusterName: string
  /** Absent until the cluster's first entry is applied. */
  readonly clusterId?: string
  /** Names the contents of the data directory. */
  readonly incarnation: string
  /** Number of this start of the process. */
  readonly bootId: number
  readonly role: Role
  readonly term: number
  /** Absent while no leader is known. */
  readonly leader?: string
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly lastIndex: number
  /** The first entry that the log still holds. */
  readonly firstIndex: number
  /** Log index of the newest checkpoint; 0: there is none. */
  readonly checkpointIndex: number
  /** What this node is in the cluster, as far as its log is applied. `none`: not added yet, or removed. */
  readonly member: 'voter' | 'learner' | 'none'
  /** Not 0: this node may have forgotten what it promised. It does not count until the cluster has made sure. */
  readonly doubt: number
  /** The node to which this leader hands its leadership over. */
  readonly transferee?: string
  /** Index of the checkpoint that this node fetches from the leader. */
  readonly installing?: number
  /** Bodies that this node lacks and no peer has given yet. */
  readonly missingBodies: number
  readonly diskFull: boolean
  /** Absent until the free space is known. */
  readonly diskFreeBytes?: number
  /** Hash of the replicated state at `appliedIndex`. At the same index it is equal on every node. Only on request. */
  readonly stateHash?: string
  /** What is wrong with this node, for people. Empty if all is well. */
  readonly alarms: readonly string[]
  /** The memory of the node's process. Absent if nobody measures it. */
  readonly memoryBytes?: number
  readonly machineTimeMs: number
  /**
   * The rules of the replicated machine: the version in force, the newest that this node may follow, and what keeps the cluster from
   * going over to it.
   */
  readonly machine: { readonly version: number; readonly known: number; readonly waitsFor: readonly string[] }
  readonly members: readonly MemberStatus[]
  /** Sessions attached to this node. */
  readonly sessions: number
  readonly queues: number
}

/** Another member, or this node itself, as this node sees it. */
export interface MemberStatus {
  readonly id: string
  /** Absent when this node's `--cluster` does not name the member, so that it cannot be dialed from here. */
  readonly url?: string
  /** Both sockets to the member are open. True for the node itself. */
  readonly connected: boolean
  /** The member's process is known to be gone: its socket closed, and a redial was refused. */
  readonly down: boolean
  /** The role of this id in the membership that is applied here. `none`: this node has an address for it, but it is not a member. */
  readonly role: 'voter' | 'learner' | 'none'
  /** What the leader knows of the member. Absent when another node is asked, and for the leader itself. */
  readonly progress?: MemberProgress
}

export interface MemberProgress {
  /** The member's synced log is known to equal the leader's up to this index. */
  readonly matchIndex: number
  readonly lagEntries: number
  readonly mode: 'probe' | 'replicate' | 'install'
  readonly doubt: number
}

export interface RaftMetrics {
  readonly group: number
  readonly incarnation: number
  readonly term: number
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly isLeader: boolean
  readonly isVoter: boolean
  readonly firstIndex: number
  readonly checkpointIndex: number
  readonly doubt: number
  /** What a leader knows of its peers; empty on other nodes. */
  readonly peers: readonly { readonly id: string; readonly lagEntries: number }[]
  /** Elections that this node started since its process began. */
  readonly electionsTotal: number
}

export interface QueueMetrics {
  readonly name: string
  readonly ready: number
  readonly unsettled: number
  /** Messages that were given back with a delay that is not over. */
  readonly delayed: number
  readonly consumers: number
  /** An operator has stopped the queue from handing out messages. */
  readonly isPaused: boolean
  /** Counters since the queue was declared. */
  readonly published: number
  readonly delivered: number
  readonly redelivered: number
  /** Messages that were accepted, rejected or given up. */
  readonly settled: number
  /** Dead letters that wait in the queue. */
  readonly deadLetters: number
  /** Counts the messages that left the queue as dead letters. */
  readonly deadLettered: number
}

/** Counts of the replicated state that only rise. They are equal on every replica, and a restart does not change them. */
export interface MessageTotals {
  readonly published: number
  /** Copies that went into queues; more than `published` when one topic feeds several queues. */
  readonly routedCopies: number
  /** Messages that were published where no queue was bound. */
  readonly unroutable: number
  readonly delivered: number
  readonly redelivered: number
  readonly acked: number
  readonly released: number
  readonly rejected: number
  /** Failures of handlers, and of consumers that were silent for too long. */
  readonly failed: number
  /** Dead letters that were sent back to work. */
  readonly redriven: number
  /** Messages that were not stored, because the cluster remembered their ids. */
  readonly duplicates: number
  /** Messages that operators moved to another queue. */
  readonly moved: number
  readonly failedOften: number
}

/** What has passed through this node since it started. */
export interface TrafficMetrics {
  /** Messages that its clients have published. */
  readonly received: number
  /** Those that the cluster has accepted. */
  readonly confirmed: number
  /** Those that the cluster has refused, by error code. */
  readonly refused: ReadonlyMap<string, number>
  /** Messages of the whole cluster that became dead letters meanwhile, by reason. */
  readonly deadLettered: ReadonlyMap<string, number>
  /** The sockets of its clients. */
  readonly clients: {
    readonly serving: number
    /** They have no session yet. */
    readonly joining: number
    /** They read too slowly to get more deliveries. */
    readonly slow: number
  }
}

/** Checkpoints, installs and the disk. */
export interface StorageMetrics {
  readonly segments: number
  readonly checkpointBytes: number
  readonly checkpointsTotal: number
  readonly installsTotal: number
  readonly missingBodies: number
  readonly repairedBodiesTotal: number
  /** Undefined until the free space is known. */
  readonly diskFreeBytes: number | undefined
  readonly diskFull: boolean
}

/** Figures of the replicated state. */
export interface StateMetrics<Queue extends QueueMetrics = QueueMetrics> {
  /** Every queue, in any order. Other work of the node comes in between, so the figures of a queue may change. */
  readonly queues: Iterable<Queue>
  /** Returns for each queue how long its oldest message has waited, milliseconds. Undefined if nobody knows. */
  agesOf(queues: readonly Queue[]): Promise<readonly (number | undefined)[]>
  readonly totals: MessageTotals
}

export interface MetricsSnapshot {
  readonly raft: readonly RaftMetrics[]
  readonly storage: StorageMetrics
  /**
   * Undefined from the start of the process until the node has the state again that the cluster had at that start. Before that the
   * counters would be lower than at the last scrape. Prometheus takes that for a reset, and would add the whole count once more.
   */
  readonly state: StateMetrics | undefined
  readonly traffic: TrafficMetrics
  /** Clients' sockets on this node. */
  readonly connections: number
  /** Those of programs that speak AMQP; undefined if the node has no door for them. */
  readonly amqpConnections?: number | undefined
  /** Logins that were refused since the process started. */
  readonly failedLogins: number
  /** How many warnings `ready` has. */
  readonly warnings: number
  /** How far this machine's clock is ahead of the other members', milliseconds; undefined while that is not known. */
  readonly clockAheadMs?: number | undefined
  /** When the certificate of this node ends; undefined without TLS. */
  readonly certificateEnds?: Date | undefined
}
