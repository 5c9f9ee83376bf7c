/** The types of the cluster status that `admin.cluster` returns. */

import type { Permissions } from '../permissions/types.ts'
import type { InstallProgress } from './member.ts'
import type { MemoryStatus } from './memory.ts'
import type { FailingScript } from './problems.ts'

/**
 * The status of the cluster, as one node sees it. It has the fields of that node's `/status`. A user without the
 * permission `observe` gets only `node`, `version`, `machine`, `permissions` and `login`, so the others are optional.
 */
export interface ClusterStatus {
  /** The id of the node that answered. */
  readonly node: string
  /** The version of that node's meshmq package. */
  readonly version: string
  /**
   * `version` is the version of the state machine's rules that the cluster runs, and `known` the highest one that this
   * node supports. `waitsFor` lists the reasons why the cluster has not been upgraded to it yet.
   */
  readonly machine: { readonly version: number; readonly known: number; readonly waitsFor: string[] }
  /** This client's permissions, with its placeholders filled in. Absent for a node's token, and in a cluster without logins. */
  readonly permissions?: Permissions
  /** The user as which this client acts, and the trusted identity that it has proved, if any. Absent for a node's token. */
  readonly login?: {
    readonly user: string
    readonly identity?: string
    readonly hasScram?: boolean
    readonly placeholders?: Readonly<Record<string, string>>
  }
  /** The node option `clusterName`. */
  readonly clusterName?: string
  /** The id that was generated when the cluster was bootstrapped. */
  readonly clusterId?: string
  /** The leader's id. Undefined while no leader is known. */
  readonly leader?: string
  /** The current Raft term. */
  readonly term?: number
  /** All members that the node knows of, including itself. */
  readonly members?: ClusterMember[]
  /** The number of queues in the cluster. */
  readonly queues?: number
  /** When the last successful backup ended, in milliseconds since 1970. Absent if none is recorded. */
  readonly lastBackupMs?: number
  /** The node's Raft role. */
  readonly role?: 'follower' | 'preCandidate' | 'candidate' | 'leader'
  /** The node's role in the membership. `none`: not added yet, or removed. */
  readonly member?: ClusterMember['role']
  /** Alerts about the node, for people to read. */
  readonly alarms?: string[]
  /** The number of sessions that are attached to the node. */
  readonly sessions?: number
  /** The node's protocol adapters, by name. */
  readonly adapters?: Readonly<Record<string, { readonly address: string; readonly connections: number }>>
  /** The names of the node's issuers, and `certificate` if it accepts client certificates. Undefined if it has none. */
  readonly issuers?: readonly string[]
  /** Identifies the node's data directory. It changes when the node starts with an empty directory. */
  readonly incarnation?: string
  /** Identifies the current run of the node's process. It rises with each start of the node. */
  readonly bootId?: number
  /** The last log index that is known to be committed. */
  readonly commitIndex?: number
  /** The last log index that the node has applied. */
  readonly appliedIndex?: number
  /** The first index in the node's log. */
  readonly firstIndex?: number
  /** The last index in the node's log. */
  readonly lastIndex?: number
  /** The log index of the node's newest checkpoint, or 0. */
  readonly checkpointIndex?: number
  /** Nonzero while the node may have lost votes or log entries, and so is excluded from quorums. */
  readonly doubt?: number
  /** The id of the node to which this node is transferring the leadership. Undefined if no transfer is in progress. */
  readonly transferee?: string
  /** The index of the checkpoint that the node is fetching from the leader. */
  readonly installing?: number
  /** How far the node has got with that checkpoint. */
  readonly install?: InstallProgress
  /** How many more voters may fail. Only the leader reports this. */
  readonly spareVoters?: number
  /** The number of log entries whose message bodies the node has yet to restore from a peer. */
  readonly missingBodies?: number
  /** True if the free space on the node's disk is below its reserve. */
  readonly diskFull?: boolean
  /** The free space on the node's disk. */
  readonly diskFreeBytes?: number
  /** The resident memory of the node's process. */
  readonly memoryBytes?: number
  /** The node's heap, and the cluster's memory alarm. */
  readonly memory?: MemoryStatus
  /** The Redis scripts that keep failing at a limit. */
  readonly failingScripts?: readonly FailingScript[]
  /** The replicated clock that the leader stamps on each log entry. It stands still while there is no leader. */
  readonly machineTimeMs?: number
  /** Nodes of a later release may report further fields. */
  readonly [field: string]: unknown
}

/** A member of the cluster, as the node that answered sees it. */
export interface ClusterMember {
  /** The member's id. */
  readonly id: string
  /** The member's address. Undefined if neither the log nor the node's option `cluster` has one. */
  readonly url?: string
  /** True if the answering node has a peer connection to this member, or is this member itself. */
  readonly connected: boolean
  /** True if the member's process is known to be down. */
  readonly down: boolean
  /** The node's role in the membership. `none`: the node has an address in `cluster`, but is not a member. */
  readonly role: 'voter' | 'learner' | 'none'
  /** How far the member has replicated the log. Only the leader reports this. */
  readonly progress?: {
    readonly matchIndex: number
    readonly lagEntries: number
    readonly mode: 'probe' | 'replicate' | 'install'
    readonly doubt: number
  }
}
