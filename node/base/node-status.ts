/** The status of a node. The package ships these types, so they must not depend on the state machine. */
import type { Role } from '../../raft/index.ts'
import type { InstallProgress } from '../../wire/model/management/member.ts'
import type { MemoryStatus } from '../../wire/model/management/memory.ts'
import type { FailingScript } from '../../wire/model/management/problems.ts'

/** The status of a node at one moment. `/status` returns it as JSON. */
export interface NodeStatus {
  /** Only from `MeshNode.status`: the node's thread did not answer in time or has ended, and this is an earlier status. */
  readonly stale?: true
  /** The node's id. */
  readonly node: string
  /** The version of the meshmq package. */
  readonly version: string
  /** The name of the cluster, from the node option `clusterName`. */
  readonly clusterName: string
  /** The id generated when the cluster was bootstrapped. Absent until the cluster's first log entry is applied. */
  readonly clusterId?: string
  /** Identifies the contents of the data directory. An emptied directory gets a new incarnation. */
  readonly incarnation: string
  /** Identifies this start of the node. It increases with each start. */
  readonly bootId: number
  /** The node's Raft role. */
  readonly role: Role
  /** The current Raft term. */
  readonly term: number
  /** The leader's id. Absent while no leader is known. */
  readonly leader?: string
  /** The last log index known to be committed. */
  readonly commitIndex: number
  /** The last log index applied to the state machine. */
  readonly appliedIndex: number
  /** The last index in this node's log. */
  readonly lastIndex: number
  /** The first index that the log retains. */
  readonly firstIndex: number
  /** The log index of the newest checkpoint (snapshot), or 0 if there is none. */
  readonly checkpointIndex: number
  /** This node's role in the applied membership. `none`: not added yet, or removed. */
  readonly member: 'voter' | 'learner' | 'none'
  /**
   * Nonzero while the node is in doubt: it may have lost votes or log entries that it had acknowledged. It is excluded
   * from quorums until the cluster has verified that nothing depends on the lost data.
   */
  readonly doubt: number
  /** The target of a leadership transfer that this leader has in progress. */
  readonly transferee?: string
  /** The index of the checkpoint that this node is fetching from the leader. */
  readonly installing?: number
  /** How far this node has got with that checkpoint. */
  readonly install?: InstallProgress
  /** How many more voters may fail. Only the leader reports this. */
  readonly spareVoters?: number
  /** The number of log entries whose message bodies are missing on this node, and not yet restored from a peer. */
  readonly missingBodies: number
  /** Whether the free space on this node's disk is below the amount that the node keeps in reserve. */
  readonly diskFull: boolean
  /** The free space on this node's disk. Absent until it is measured. */
  readonly diskFreeBytes?: number
  /** The hash of the replicated state at `appliedIndex`, equal on all nodes at that index. Present only on request. */
  readonly stateHash?: string
  /** Human-readable alerts about this node. Empty if there are none. */
  readonly alarms: readonly string[]
  /** The resident memory of the node's process. Absent if it is not measured. */
  readonly memoryBytes?: number
  /** The Redis scripts that keep failing at a limit. */
  readonly failingScripts: readonly FailingScript[]
  /** The node's heap, and the cluster's memory alarm. */
  readonly memory: MemoryStatus
  /** The replicated clock that the leader stamps on log entries, milliseconds. It stands still without a leader. */
  readonly machineTimeMs: number
  /** When the last successful backup ended, in milliseconds since 1970. Absent if none is recorded. */
  readonly lastBackupMs?: number
  /**
   * The state machine's active `version`, the highest version that this node accepts (`known`), and the reasons that
   * delay an upgrade to it (`waitsFor`).
   */
  readonly machine: { readonly version: number; readonly known: number; readonly waitsFor: readonly string[] }
  /** All members that this node knows of, including itself. */
  readonly members: readonly MemberStatus[]
  /** The number of sessions attached to this node. */
  readonly sessions: number
  /** The enabled protocol adapters, by the name of their option. */
  readonly adapters: Readonly<Record<string, AdapterStatus>>
  /** The names of the node's issuers, and `certificate` if it accepts client certificates. Absent if it has none. */
  readonly issuers?: readonly string[]
  /** The number of queues in the cluster. */
  readonly queues: number
}

/** The port of a protocol adapter. */
export interface AdapterStatus {
  /** The listening address as `host:port`, with the bound port in place of port 0. */
  readonly address: string
  /** The number of open connections. */
  readonly connections: number
}

/** One member of the cluster, from the reporting node's point of view. */
export interface MemberStatus {
  /** The member's id. */
  readonly id: string
  /** The member's URL. Absent if it is missing from the reporting node's `cluster` option, and so cannot be dialed. */
  readonly url?: string
  /** Whether both sockets to the member are open. True for the reporting node itself. */
  readonly connected: boolean
  /** The member's process is known to be down: its socket closed, and a redial was refused. */
  readonly down: boolean
  /** The role in the applied membership. `none`: the id has an address in `cluster`, but is not a member. */
  readonly role: 'voter' | 'learner' | 'none'
  /** How far the member has replicated the log. Present only in the leader's status, for the other members. */
  readonly progress?: MemberProgress
}

/** A follower's replication progress, as the leader tracks it. */
export interface MemberProgress {
  /** The member's synced log is known to match the leader's up to this index. */
  readonly matchIndex: number
  /** The number of the leader's entries after `matchIndex`. */
  readonly lagEntries: number
  /** The leader searches for the last matching entry (`probe`), streams entries, or sends a checkpoint (`install`). */
  readonly mode: 'probe' | 'replicate' | 'install'
  /** Nonzero while the member is excluded from quorums because it may have lost votes or log entries. */
  readonly doubt: number
}
