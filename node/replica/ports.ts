/**
 * The interfaces through which the replica calls the components in higher layers. The replica is created before them,
 * so it receives the whole node (`NodeCore`) and accesses them only after it has started.
 */
import type { InstallOffer, LogIndex, NodeId, RoleChange } from '../../raft/index.ts'
import type { Effect, Seal } from '../machine/index.ts'

export interface ReplicaNode {
  readonly gateway: ClientEffects
  readonly requests: SessionWatcher
  readonly checkpointing: CheckpointKeeper
  readonly segments: SealWriter
  readonly backfiller: GroupBackfiller
  readonly readiness: ReplicaObserver
  readonly dataLossGuard: DoubtKeeper
  readonly machineUpgrade: VersionRegister
}

/** `Gateway`: the clients that are connected to this node. */
export interface ClientEffects {
  /** Called with every effect of every entry. Those for other nodes are ignored. */
  perform(effect: Effect): void
  /** Called when a checkpoint was installed. The effects describe this node's sessions in the new state. */
  resync(effects: Iterable<Effect>): void
  /** Backpressure: the router's buffer is full (true), or has capacity again (false). */
  throttle(isFull: boolean): void
}

/** `Requests`: requests and replies follow sessions that move between nodes. */
export interface SessionWatcher {
  /** Called with every effect, after the gateway. */
  perform(effect: Effect): void
  /** Called when a checkpoint was installed in place of the machine's state. */
  resync(): void
}

/** `Checkpointing`: creates and installs checkpoints. */
export interface CheckpointKeeper {
  /** Called with every applied entry, in order, after its effects. */
  applied(index: LogIndex, bytes: number): void
  leaderChanged(leader: NodeId | undefined): void
  /** The leader offers a checkpoint in place of entries that its log no longer holds. */
  onInstall(offer: InstallOffer): void
}

/** `Segments`: writes the sealed messages of streams to segment files. */
export interface SealWriter {
  seal(seal: Seal): void
  /**
   * True while so many seals wait for the disk that no further entry may be applied. The implementation calls
   * `RaftDriver.resume` when it has caught up.
   */
  readonly isBehind: boolean
}

/** `Backfiller`: backfills the groups of streams, by proposing backfill frames with messages from segments. */
export interface GroupBackfiller {
  /** Called when this node is the leader and its machine has caught up. */
  start(): void
  stop(): void
  /** Checks all groups for backfill frames that were proposed but have had no effect. Call about once a second. */
  check(): void
  /** Called when the group with this id has changed. */
  wake(id: number): void
}

/** A node's role in the membership. `none` means that the node was not added yet, or was removed. */
export type MemberRole = 'voter' | 'learner' | 'none'

/** `Readiness`: decides whether this node serves clients. */
export interface ReplicaObserver {
  /** Called when the leader has changed, or has become established. */
  onRole(change: RoleChange): void
  /** The entry that registers this boot of the node is applied. */
  onRegistered(): void
  /** A membership was applied. `member` is this node's role in it. */
  onMembership(member: MemberRole): void
}

/** `DataLossGuard`: tracks whether this node is in doubt, that is, may have lost synced votes or entries. */
export interface DoubtKeeper {
  /** Called when the node is no longer in doubt. `doubt` is the number of the doubt that has ended. */
  onTrusted(doubt: number): void
  /** This node has lost synced data. The callee must call `RaftDriver.beginDoubt`. */
  onForgotten(why: string): void
}

/** `MachineUpgrade`: knows which machine versions the nodes support. */
export interface VersionRegister {
  /**
   * Returns the machine version that a new cluster of these nodes records in its log, or undefined for the first
   * machine version.
   */
  foundingVersion(ids: Iterable<NodeId>): number | undefined
}
