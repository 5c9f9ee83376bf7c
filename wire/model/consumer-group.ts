/**
 * Kafka's consumer groups: members that divide the partitions of streams among themselves, and commit the offsets that
 * they have reached. In a classic group, the cluster does not interpret the members' metadata and assignments. In a
 * group of the type `consumer`, it assigns the partitions itself. The error messages are part of the replicated state.
 */
import type { Assignor, GroupAssignmentView, MembershipView } from './kafka/group-assignment.ts'

/** The interval at which a node tells the cluster which Kafka group members have sent it heartbeats, milliseconds. */
export const HEARTBEAT_REPORT_MS = 1_000

/**
 * The state of a consumer group. A rebalance has two phases: in `joining` the group waits for all members to join
 * again, and in `syncing` for the assignments of its leader. With Kafka's `group.protocol=consumer`, a group is
 * `joining` until the cluster has computed a new assignment, and `syncing` until all members have adopted it.
 */
export type ConsumerGroupState = 'empty' | 'joining' | 'syncing' | 'stable'

/** The state of a Kafka group. `assigning` and `reconciling` are the rebalance phases of the group type `consumer`. */
export type KafkaGroupState = ConsumerGroupState | 'assigning' | 'reconciling'

/** All states of a Kafka group. Never reorder this list: checkpoints store indexes into it. */
export const consumerGroupStates: readonly KafkaGroupState[] = [
  'empty',
  'joining',
  'syncing',
  'stable',
  'assigning',
  'reconciling',
]

/** The position of a Kafka or Redis consumer group in one stream. */
export interface ConsumerGroupStats {
  /** The name of the group. */
  readonly group: string
  /** The name of the stream. */
  readonly stream: string
  /** Whether the group has members, and whether they are in a rebalance. */
  readonly state: ConsumerGroupState
  /** The number of the group's members, whichever streams they read. */
  readonly members: number
  /** The number of confirmed messages after the group's committed offsets. Partitions without a commit do not count. */
  readonly lag: number
  /** Only for Kafka: the messages in partitions without a commit. The true lag is up to this much higher than `lag`. */
  readonly uncommitted?: number
  /** The group's lag in each partition, in the order of `offsets`. */
  readonly unread: readonly number[]
  /**
   * Approximately when the oldest unread message was stored, in milliseconds since 1970. Undefined without lag, and if
   * the stream is compacted.
   */
  readonly oldestMs?: number
  /** The number of messages removed from the stream before the group committed them. */
  readonly missed: number
  /** Counts the messages that the group has committed (Kafka) or read (Redis). */
  readonly read: number
  /** For a group of Redis: the entries that were read and not acknowledged. */
  readonly unsettled?: number
  /** The committed offsets, in the order of their partitions. */
  readonly offsets: readonly {
    /** The number of the partition. */
    readonly partition: number
    /** The next offset that the group will read. */
    readonly offset: number
  }[]
}

/** An assignment strategy that a member supports, and the member's metadata for that strategy, in base64. */
export interface MemberProtocol {
  readonly name: string
  readonly metadata: string
}

/** Names a member of a Kafka group. A static member also has an `instance`, which survives restarts of its process. */
export interface MemberIdentity {
  readonly group: string
  readonly member: string
  readonly instance?: string | undefined
}

export interface PartitionOffset {
  readonly stream: string
  readonly partition: number
  readonly offset: number
  readonly metadata: string
}

/** The commands of Kafka groups. All exist since machine version 5. */
export type KafkaGroupCommand =
  /** Kafka's JoinGroup. The join is complete when the rebalance has ended its first phase and `isJoining` is false. */
  | (MemberIdentity & {
      readonly type: 'joinConsumerGroup'
      /** True if the member id was just generated. The member replaces any static member with the same `instance`. */
      readonly isNew?: boolean | undefined
      /**
       * Only with `isNew`. If true, the member does not join yet, and its id is only reserved for `sessionTimeoutMs`.
       * This lets the client learn its id before it joins.
       */
      readonly isPending?: boolean | undefined
      /** The name and the address of the member's client, for operators. */
      readonly client: string
      readonly host: string
      /** The member is removed after this long without a heartbeat. */
      readonly sessionTimeoutMs: number
      /** How long each phase of a rebalance may take. The group uses the longest timeout of all its members. */
      readonly rebalanceTimeoutMs: number
      /**
       * The kind of group, such as `consumer`. All members must name the same kind. They must also have at least one
       * assignment strategy in common. `protocols` lists the member's strategies, the preferred strategy first.
       */
      readonly protocolType: string
      readonly protocols: readonly MemberProtocol[]
    })
  /** SyncGroup, which each member sends after joining. The leader's `assignments` (base64) make the group stable. */
  | (MemberIdentity & {
      readonly type: 'syncConsumerGroup'
      readonly generation: number
      /** If given, the protocol and its type must match those of the group. */
      readonly protocolType?: string | undefined
      readonly protocol?: string | undefined
      readonly assignments: readonly { readonly member: string; readonly assignment: string }[]
    })
  /** Kafka's LeaveGroup. If `member` is empty, the static member with the instance id `instance` is removed. */
  | (MemberIdentity & { readonly type: 'leaveConsumerGroup' })
  /**
   * OffsetCommit. Stores all offsets or none. A negative generation commits to a group without members, and creates the
   * group if necessary.
   */
  | (MemberIdentity & {
      readonly type: 'commitOffsets'
      readonly generation: number
      readonly offsets: readonly PartitionOffset[]
      /**
       * How long the group keeps its offsets while it is empty. Default: seven days. A commit can shorten this time
       * only if it replaces all offsets of the group.
       */
      readonly retentionMs?: number | undefined
    })
  /**
   * Kafka's OffsetDelete. The sending node has checked that no group member subscribes to these streams. That check
   * holds only for `generation`, so the command fails if the group's generation has changed.
   */
  | {
      readonly type: 'deleteOffsets'
      readonly group: string
      readonly generation: number
      readonly partitions: readonly Pick<PartitionOffset, 'stream' | 'partition'>[]
    }
  /** DeleteGroups. Deletes an empty group with its offsets. */
  | { readonly type: 'deleteConsumerGroup'; readonly group: string }

export type ClassicJoin = Omit<Extract<KafkaGroupCommand, { readonly type: 'joinConsumerGroup' }>, 'type'>

/** The two commands that implement Kafka's ConsumerGroupHeartbeat. They exist since machine version 6. */
export type ConsumerProtocolCommand =
  /** Adds or updates a member, and moves it toward its target assignment. An absent field keeps its value. */
  | (MemberIdentity & {
      readonly type: 'reconcileGroupMember'
      /** The member epoch that the client knows, or 0 to join. A join needs `subscription` and `rebalanceTimeoutMs`. */
      readonly epoch: number
      readonly client: string
      readonly host: string
      readonly sessionTimeoutMs: number
      /** The member is removed if it takes longer than this to revoke partitions. */
      readonly rebalanceTimeoutMs?: number | undefined
      readonly rack?: string | undefined
      readonly assignor?: Assignor | undefined
      /**
       * The topics that the member subscribes to. The node that sends the command evaluates `regex`, and lists the
       * matching streams in `matches`.
       */
      readonly subscription?:
        | { readonly topics: readonly string[]; readonly regex: string; readonly matches: readonly string[] }
        | undefined
      /** Whether the client has given up all partitions that it had to revoke in `epoch`. */
      readonly hasRevoked?: boolean | undefined
    })
  /** Removes a member, unless it has joined again after `epoch`. */
  | (MemberIdentity & {
      readonly type: 'releaseGroupMember'
      readonly epoch: number
      /** If true, a static member stays in the group until its session times out, so that its instance can restart. */
      readonly isTemporary?: boolean | undefined
    })

export interface MemberView {
  /** Identifies the member in the whole cluster. Nodes use this number to report the member's heartbeats. */
  readonly number: number
  readonly id: string
  readonly instance: string | undefined
  readonly client: string
  readonly host: string
  readonly protocols: readonly MemberProtocol[]
  /** The member's partitions, as the group's leader has encoded them, in base64. Empty unless the group is stable. */
  readonly assignment: string
  /** Whether the member has joined in this rebalance, and is waiting for the other members. */
  readonly isJoining: boolean
  /** Whether the member belongs to this generation, but has not sent SyncGroup yet. */
  readonly mustSync: boolean
  readonly rebalanceTimeoutMs: number
  /** The member's state in a group of the type `consumer`. Undefined in a classic group. */
  readonly membership: MembershipView | undefined
}

/** A Kafka group in the node's replica. The object changes as entries are applied. */
export interface KafkaGroupView {
  readonly name: string
  readonly state: KafkaGroupState
  /** The group's generation. In a group of the type `consumer`, it is the group epoch. */
  readonly generation: number
  /** The state of the partition assignment that the cluster computes. Only for a group of the type `consumer`. */
  readonly assignment: GroupAssignmentView | undefined
  /** The kind of group that its members have named, such as `consumer`. Empty if it has never had a member. */
  readonly protocolType: string
  /**
   * `protocol` is this generation's assignment strategy, and `leader` is the id of the member that computes the
   * assignment. Each is empty until it is chosen.
   */
  readonly protocol: string
  readonly leader: string
  readonly members: ReadonlyMap<string, MemberView>
  /** The static members, which keep their identity across restarts, by their instance ids. */
  readonly instances: ReadonlyMap<string, MemberView>
  readonly offsets: ReadonlyMap<string, ReadonlyMap<number, Pick<PartitionOffset, 'offset' | 'metadata'>>>
}

export interface MemberRejection {
  readonly code: 'UnknownMember' | 'MemberFenced' | 'StaleGeneration'
  readonly message: string
}

const UNKNOWN_MEMBER: MemberRejection = { code: 'UnknownMember', message: 'the consumer group has no such member' }

/** Whether the member uses JoinGroup and SyncGroup, which it can do in both types of group. */
export function isClassic({ protocols }: MemberView): boolean {
  return protocols.length > 0
}

/** Returns a rejection if the Kafka group has no such member, or if a newer member has taken its instance id. */
export function unknownMemberRejection(
  group: KafkaGroupView | undefined,
  { member, instance }: Omit<MemberIdentity, 'group'>,
): MemberRejection | undefined {
  const found = instance === undefined ? group?.members.get(member) : group?.instances.get(instance)
  if (found === undefined) return UNKNOWN_MEMBER
  return found.id === member ? undefined : { code: 'MemberFenced', message: 'a newer member has the same instance id' }
}

/** Returns a rejection if the group has no such classic member, or if `generation` is given and is not the member's. */
export function memberRejection(
  group: KafkaGroupView | undefined,
  identity: Omit<MemberIdentity, 'group'>,
  generation?: number,
): MemberRejection | undefined {
  const rejection = unknownMemberRejection(group, identity)
  if (group === undefined || rejection !== undefined) return rejection
  const member = group.members.get(identity.member)!
  if (!isClassic(member)) return UNKNOWN_MEMBER
  const current = member.membership?.epoch ?? group.generation
  return generation === undefined || generation === current ? undefined : staleGeneration(group)
}

/**
 * Validates a ConsumerGroupHeartbeat. Returns a rejection if the member is unknown or uses the classic protocol, or if
 * `epoch` is invalid for it. An older epoch is accepted, since the response with the new epoch may have been lost.
 */
export function heartbeatRejection(
  group: KafkaGroupView | undefined,
  identity: Omit<MemberIdentity, 'group'>,
  epoch?: number,
): MemberRejection | undefined {
  const rejection = unknownMemberRejection(group, identity)
  if (group === undefined || rejection !== undefined) return rejection
  const member = group.members.get(identity.member)!
  if (isClassic(member)) return UNKNOWN_MEMBER
  const membership = member.membership!
  return epoch !== undefined && (membership.isAway || epoch > membership.epoch) ? staleEpoch(membership) : undefined
}

export function staleEpoch({ epoch, isAway }: MembershipView): MemberRejection {
  return { code: 'StaleGeneration', message: isAway ? 'the member has left' : `the member is at epoch ${epoch}` }
}

export function staleGeneration(group: KafkaGroupView | undefined): MemberRejection {
  return { code: 'StaleGeneration', message: `the consumer group is at generation ${group?.generation ?? 0}` }
}
