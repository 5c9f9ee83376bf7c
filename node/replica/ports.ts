/**
 * The interfaces through which the replica calls the components in higher layers. The replica is created before them,
 * so it receives the whole node (`NodeCore`) and accesses them only after it has started.
 */
import type { InstallOffer, LogIndex, NodeId, RoleChange } from '../../raft/index.ts'
import type { Effect, Rewrite, Seal } from '../machine/index.ts'

export interface ReplicaNode {
  readonly gateway: ClientEffects
  readonly requests: SessionWatcher
  readonly checkpointing: CheckpointKeeper
  readonly segments: SealWriter
  readonly backfiller: GroupBackfiller
  /** Cleans compacted streams while this node leads. */
  readonly cleaner: Pick<GroupBackfiller, 'start' | 'stop' | 'check'>
  /** Uploads segments, evicts their local files and deletes unneeded objects, if the cluster has a bucket. */
  readonly bucket: { check(): void }
  readonly readiness: ReplicaObserver
  readonly dataLossGuard: DoubtKeeper
  readonly machineUpgrade: VersionRegister
  readonly bootstrapGuard: { readonly allowsBootstrap: boolean }
  /** `MembershipService`: begins the changes that are due, such as the upgrade of older data. */
  readonly membershipService: { reconcile(): void }
  /** `AddressBook`: has the addresses for a new cluster's first entry, and makes the mesh follow the membership. */
  readonly addresses: { toStore(id: NodeId): string | undefined; update(): void }
}

/**
 * The interface through which the replica passes effects and backpressure to the `Gateway`, for this node's clients.
 */
export interface ClientEffects {
  /** Called with every effect of every applied entry. The gateway ignores those for sessions on other nodes. */
  perform(effect: Effect): void
  /** Called when a checkpoint was installed. The effects describe this node's sessions in the new state. */
  resync(effects: Iterable<Effect>): void
  /** Backpressure: the router's buffer is full (true), or has capacity again (false). */
  throttle(isFull: boolean): void
  /** Called before a long entry blocks the node, so that clients wait as long as possible. */
  sendHeartbeats(): void
}

/**
 * The interface through which `Requests` learns that sessions move between nodes, so that their requests and replies
 * can follow them.
 */
export interface SessionWatcher {
  /** Called with every effect of every applied entry, after the gateway has performed it. */
  perform(effect: Effect): void
  /** Called when a checkpoint was installed in place of the machine's state. */
  resync(): void
}

/** `Checkpointing`: creates and installs checkpoints. */
export interface CheckpointKeeper {
  /** Called with every applied entry, in order, after its effects. `ms` is the time that it took. */
  applied(index: LogIndex, bytes: number, ms: number): void
  leaderChanged(leader: NodeId | undefined): void
  /**
   * Called when the leader offers this node a checkpoint, because its log no longer holds the entries that this node
   * needs.
   */
  onInstall(offer: InstallOffer): void
}

/** `Segments`: writes the sealed messages of streams to segment files. */
export interface SealWriter {
  seal(seal: Seal): void
  rewrite(rewrite: Rewrite): void
  /**
   * True while too many sealed ranges wait to be written to disk. No log entry may be applied meanwhile. The
   * implementation calls `RaftDriver.resume` when the writes have caught up.
   */
  readonly isBehind: boolean
}

/** `Backfiller`: backfills the groups of streams, by proposing backfill frames with messages from segments. */
export interface GroupBackfiller {
  /** Starts backfilling. Called when this node has become the leader and has applied all entries of earlier terms. */
  start(): void
  stop(): void
  /** Checks all groups for backfill frames that were proposed but have had no effect. Call about once a second. */
  check(): void
  /**
   * Called when the stream group with this id may need a backfill, or the stream with this id has dead letters to copy.
   */
  wake(id: number): void
}

/** A node's role in the membership. `none` means that the node was not added yet, or was removed. */
export type MemberRole = 'voter' | 'learner' | 'none'

/** `Readiness`: decides whether this node serves clients. */
export interface ReplicaObserver {
  /**
   * Called when this node's role or the leader changes, and when this node, as a new leader, has applied the first
   * entry of its term.
   */
  onRole(change: RoleChange): void
  /**
   * Called when this node has applied the entry that records its current boot, and so has caught up with everything
   * that was committed before it started.
   */
  onRegistered(): void
  onMembership(member: MemberRole): void
}

/** `DataLossGuard`: tracks whether this node is in doubt, that is, may have lost synced votes or entries. */
export interface DoubtKeeper {
  /**
   * Called when a *doubt* has ended. A doubt is a period in which the cluster does not trust this node, because the
   * node may have lost synced votes or entries. `doubt` is the serial number of that period.
   */
  onTrusted(doubt: number): void
  /**
   * Called when Raft finds that this node has lost data that it had synced. The callee must call
   * `RaftDriver.beginDoubt`, so that the cluster stops relying on that data.
   */
  onForgotten(why: string): void
}

/** `MachineUpgrade`: knows which machine versions the nodes support. */
export interface VersionRegister {
  /**
   * Returns the machine version that a new cluster of these nodes records in its log, or `unknown` while one of the
   * nodes is unreachable.
   */
  foundingVersion(ids: Iterable<NodeId>): number | 'unknown'
}
