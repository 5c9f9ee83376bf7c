/** The options and tuning of one member. Times are in ticks; the driver defines the length of a tick. */
import type { RecoveredLog, SnapshotMark } from './ports.ts'
import type { Incarnation, NodeId } from './types.ts'

export interface RaftTuning {
  /** A follower campaigns after this many ticks without a leader, or up to twice as many, at random. */
  readonly electionTicks: number
  readonly heartbeatTicks: number
  /** The most bytes of entries in one AppendEntries message. A larger entry is sent alone (trap 45). */
  readonly appendBytesMax: number
  /** The most unacknowledged data per peer. Beyond it the leader waits for responses (trap 13). */
  readonly inflightBytesMax: number
  /**
   * The size limit of the entry cache, which serves lagging peers and readers. The cache may grow to twice this size to
   * hold entries that are not applied yet.
   */
  readonly cacheBytesMax: number
  /**
   * How long a leader may wait for the next append to carry a new commit index. Then it sends an empty append. A peer
   * whose clients wait for the commit gets the index at once (Raft.expediteCommit).
   */
  readonly commitNoticeTicks: number
  /** The most data in a leader's uncommitted entries. Beyond it the leader rejects proposals (trap 44). */
  readonly uncommittedBytesMax: number
}

/** With a tick of 10 ms, these defaults give a heartbeat every 100 ms and an election timeout of 600–1200 ms. */
export const RAFT_DEFAULTS: RaftTuning = {
  electionTicks: 60,
  heartbeatTicks: 10,
  appendBytesMax: 1024 * 1024,
  inflightBytesMax: 4 * 1024 * 1024,
  cacheBytesMax: 64 * 1024 * 1024,
  commitNoticeTicks: 0,
  uncommittedBytesMax: 32 * 1024 * 1024,
}

export interface RaftOptions {
  readonly id: NodeId
  /** The id of this node's data directory. It tells a wiped node from the earlier member with the same node id. */
  readonly incarnation: Incarnation
  /**
   * The ids of the members that bootstrap the cluster, this one included, in any order. Used only until the log names the
   * members. Empty if this node must not bootstrap a cluster.
   */
  readonly memberIds: readonly NodeId[]
  readonly recovered: RecoveredLog
  /**
   * The checkpoint from which the state machine was restored. The log must extend at least to the checkpoint's index.
   * Only later entries are applied.
   */
  readonly checkpoint?: SnapshotMark
  /** Not 0 if this node may have lost synced state. The number identifies the loss (raft/roles/doubt.ts). */
  readonly doubt?: number
  /**
   * True if the data directory has belonged to a cluster. An empty log then means that the log was lost, and this node
   * must not bootstrap a new cluster.
   */
  readonly bootstrapped?: boolean
  /** While this returns false, this node neither campaigns nor votes in a cluster's first election. Default: true. */
  readonly allowsBootstrap?: () => boolean
  /** Returns a random number, uniform in [0, 1). */
  readonly random: () => number
  /** Generates the id of a new cluster. Only the leader that wins the first election calls it. */
  readonly generateClusterId: () => string
  /**
   * Returns the machine version of a new cluster. Without this function, or if it returns undefined, the cluster
   * begins with the first version. While it returns `unknown`, this node does not win the first election.
   */
  readonly bootstrapMachineVersion?: () => number | undefined | 'unknown'
  /** Returns the address of a member of a new cluster. Default: entry 1 has no addresses. */
  readonly bootstrapUrl?: (id: NodeId) => string | undefined
  readonly tuning?: Partial<RaftTuning>
}
