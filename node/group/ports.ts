/**
 * The parts of a node that stand above its group, as the group calls them. The group is made before them, so it gets
 * the whole node (`NodeCore`) and finds them there once it runs.
 */
import type { InstallOffer, LogIndex, NodeId, RoleChange } from '../../raft/index.ts'
import type { Effect } from '../machine/index.ts'

export interface GroupNode {
  readonly gateway: ClientEffects
  readonly requests: SessionWatcher
  readonly checkpointing: CheckpointKeeper
  readonly admission: GroupObserver
  readonly doubting: DoubtKeeper
  readonly machineUpgrade: VersionRegister
}

/** `Gateway`: the clients that are connected to this node. */
export interface ClientEffects {
  /** Called with every effect of every entry. Those for other nodes are ignored. */
  perform(effect: Effect): void
  /** A later state has replaced the machine's state. The effects say where the sessions of this node stand in it. */
  resync(effects: Iterable<Effect>): void
  /** The router holds as many bytes as it may (true), or has room again (false). */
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

/** `none`: not added yet, or removed. */
export type MemberRole = 'voter' | 'learner' | 'none'

/** `Admission`: decides whether this node serves clients. */
export interface GroupObserver {
  /** There is another leader, or the leader can be relied on now. */
  onRole(change: RoleChange): void
  /** The log has the entry that begins this life of the node. */
  onRegistered(): void
  /** A membership was applied. `member` is this node's place in it. */
  onMembership(member: MemberRole): void
}

/** `Doubting`: whether this node may have forgotten what it promised. */
export interface DoubtKeeper {
  /** The doubt of this number is over. */
  onTrusted(doubt: number): void
  /** This node has forgotten something. `RaftDriver.beginDoubt` has to follow. */
  onForgotten(why: string): void
}

/** `MachineUpgrade`. */
export interface VersionRegister {
  /** The machine version that a new cluster of these nodes names in its log, or undefined for the first one. */
  foundingVersion(ids: Iterable<NodeId>): number | undefined
}
