/**
 * The interfaces through which the replica calls the higher parts of a node. The replica is created before them, so it
 * receives the whole node (`NodeCore`) and accesses them only after it has started.
 */
import type { InstallOffer, LogIndex, NodeId, RoleChange } from '../../raft/index.ts'
import type { Effect, Seal } from '../machine/index.ts'

export interface ReplicaNode {
  readonly gateway: ClientEffects
  readonly requests: SessionWatcher
  readonly checkpointing: CheckpointKeeper
  readonly segments: SealWriter
  readonly feeder: GroupFeeder
  readonly readiness: ReplicaObserver
  readonly dataLossGuard: DoubtKeeper
  readonly machineUpgrade: VersionRegister
}

/** `Gateway`: the clients that are connected to this node. */
export interface ClientEffects {
  /** Called with every effect of every entry. Those for other nodes are ignored. */
  perform(effect: Effect): void
  /** A later state has replaced the machine's state. The effects describe this node's sessions in the new state. */
  resync(effects: Iterable<Effect>): void
  /** Backpressure: the router's buffer is full (true), or has capacity again (false). */
  throttle(isFull: boolean): void
}

/** `Requests`: requests and replies follow sessions that move between nodes. */
export interface SessionWatcher {
  /** Called with every effect, after the gateway. */
  perform(effect: Effect): void
  /** A later state has replaced the machine's state. */
  resync(): void
}

/** `Checkpointing`. */
export interface CheckpointKeeper {
  /** Called with every applied entry, in order, after its effects. */
  applied(index: LogIndex, bytes: number): void
  leaderChanged(leader: NodeId | undefined): void
  /** The leader offers a checkpoint in place of entries that its log no longer holds. */
  onInstall(offer: InstallOffer): void
}

/** `Segments`. */
export interface SealWriter {
  seal(seal: Seal): void
  /** So many seals wait for the disk that no entry may be applied. The callee calls `RaftDriver.resume` afterwards. */
  readonly isBehind: boolean
}

/** `Feeder`: proposes messages from segments for the groups of streams. */
export interface GroupFeeder {
  /** This node leads, and its machine has caught up. */
  start(): void
  stop(): void
  /** Looks at all groups, for feeds that have had no effect. Call about once a second. */
  check(): void
  /** The group with this id has changed. */
  wake(id: number): void
}

/** `none`: not added yet, or removed. */
export type MemberRole = 'voter' | 'learner' | 'none'

/** `Readiness`: decides whether this node serves clients. */
export interface ReplicaObserver {
  /** The leader has changed, or is established now. */
  onRole(change: RoleChange): void
  /** The entry that registers this boot of the node is applied. */
  onRegistered(): void
  /** A membership was applied. `member` is this node's role in it. */
  onMembership(member: MemberRole): void
}

/** `DataLossGuard`: tracks whether this node is in doubt, that is, may have lost synced votes or entries. */
export interface DoubtKeeper {
  /** The doubt of this number is over. */
  onTrusted(doubt: number): void
  /** This node has lost synced data. The callee must call `RaftDriver.beginDoubt`. */
  onForgotten(why: string): void
}

/** `MachineUpgrade`. */
export interface VersionRegister {
  /** The machine version that a new cluster of these nodes names in its log, or undefined for the first one. */
  foundingVersion(ids: Iterable<NodeId>): number | undefined
}
