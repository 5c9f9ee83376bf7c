/** The state of Kafka's consumer groups (wire/model/consumer-group.ts). The rules are in ../rules/. */

import type {
  KafkaGroupState,
  KafkaGroupView,
  MemberProtocol,
  MemberView,
  PartitionOffset,
} from '../../../../wire/model/consumer-group.ts'
import { OFFSETS_KEPT_MS } from '../../base/constants.ts'
import { UserTally } from '../../base/tally.ts'
import type { Timer } from '../../base/timers.ts'
import type { Due } from '../../state/state.ts'
import { type GroupProgress, NO_PROGRESS } from '../../stream/group-progress.ts'
import { type GroupAssignment, Membership, type Subscription, subscriptionCharacters } from './assignments.ts'

/** Kafka's protocol carries generations and epochs as signed 32-bit numbers. */
export const GENERATION_MAX = 2 ** 31 - 1

export interface Member extends MemberView {
  /** The user toward whose quota the member counts. Empty if there is none. */
  readonly user: string
  membership: Membership | undefined
  protocols: readonly MemberProtocol[]
  assignment: string
  sessionTimeoutMs: number
  rebalanceTimeoutMs: number
  /** The machine time of the member's last command, or of the last report of its heartbeat. */
  heardMs: number
  isJoining: boolean
  mustSync: boolean
}

type StoredOffset = Pick<PartitionOffset, 'offset' | 'metadata'> & { progress: GroupProgress }

export class KafkaGroup implements KafkaGroupView {
  readonly name: string
  /** The user toward whose quotas the group and its offsets count. Empty if there is none. */
  readonly creator: string
  state: KafkaGroupState = 'empty'
  generation = 0
  protocolType = ''
  protocol = ''
  leader = ''
  assignment: GroupAssignment | undefined = undefined
  /** The number of partitions that this group counts toward the limits. Only groups of the type `consumer` have any. */
  partitions = 0
  readonly members = new Map<string, Member>()
  readonly instances = new Map<string, Member>()
  /** The member ids that were handed out with MEMBER_ID_REQUIRED, and whose clients have not joined with them yet. */
  readonly pending = new Map<string, Member>()
  readonly offsets = new Map<string, Map<number, StoredOffset>>()
  /** The machine time at which the join or sync phase ends. Infinity if neither phase is under way. */
  deadlineMs = Number.POSITIVE_INFINITY
  /** The machine time at which the group became empty, or of its last commit if that is later. */
  usedMs = 0
  retentionMs = OFFSETS_KEPT_MS
  /** Fires no later than the earliest deadline of the group and its members. */
  readonly timer: Timer<Due>

  constructor(name: string, creator: string, timer: Timer<Due>) {
    this.name = name
    this.creator = creator
    this.timer = timer
  }

  /** The number of members, including those that have only reserved an id and not joined yet. */
  get size(): number {
    return this.members.size + this.pending.size
  }

  everyone(): Member[] {
    return [...this.members.values(), ...this.pending.values()]
  }
}

/** All Kafka groups. Members and offsets change only through this class, which maintains their totals. */
export class KafkaGroups {
  /** The groups in the order of their creation. */
  readonly byName = new Map<string, KafkaGroup>()
  /**
   * The members of all groups, including those that have only reserved an id, by their cluster-wide `Member.number`.
   * Nodes use these numbers to tell the state machine which members have sent them a heartbeat.
   */
  readonly members = new Map<number, Member>()
  readonly #groupsByMember = new Map<Member, KafkaGroup>()
  readonly membersByUser = new UserTally()
  /** The number of partitions that all groups of the type `consumer` track. The next field splits it by creator. */
  partitions = 0
  readonly partitionsByUser = new UserTally()
  offsets = 0
  /** The number of committed offsets by the creators of their groups, for the quota `committedOffsets`. */
  readonly offsetsByUser = new UserTally()
  /** The total length of protocols, subscriptions, assignments and offset metadata, which has a limit. */
  characters = 0
  /** `characters`, split by the users who created the groups. */
  readonly charactersByUser = new UserTally()
  /**
   * The machine time at which a node last failed or started, which extends the members' session timeouts. 0 while there
   * is no group.
   */
  disruptedMs = 0
  /**
   * A counter that numbers the groups as they are created, so that their timers fire in creation order when they are
   * due together. Replicas agree on this order, but not necessarily on the numbers.
   */
  made = 0

  addMember(group: KafkaGroup, member: Member, isPending: boolean): void {
    if (isPending) group.pending.set(member.id, member)
    else group.members.set(member.id, member)
    if (member.instance !== undefined) group.instances.set(member.instance, member)
    this.members.set(member.number, member)
    this.#groupsByMember.set(member, group)
    this.membersByUser.add(member.user, 1)
    this.#countCharacters(group, charactersOf(member.protocols) + member.assignment.length)
  }

  removeMember(group: KafkaGroup, member: Member): void {
    group.members.delete(member.id)
    group.pending.delete(member.id)
    if (member.instance !== undefined) group.instances.delete(member.instance)
    if (group.leader === member.id) group.leader = ''
    this.members.delete(member.number)
    this.#groupsByMember.delete(member)
    this.membersByUser.add(member.user, -1)
    this.#countCharacters(group, -(charactersOf(member.protocols) + member.assignment.length))
    if (member.membership === undefined) return
    const { assigned, revoking, subscription } = member.membership
    for (const id of [...assigned.keys(), ...revoking.keys()]) group.assignment!.owned.delete(id)
    this.#unsubscribe(group, subscription)
  }

  /** Adds a member to a group of the type `consumer`. It takes over the subscription and partitions of `previous`. */
  replaceMember(group: KafkaGroup, previous: Member | undefined, member: Member): void {
    member.membership = previous?.membership ?? new Membership()
    member.membership.isAway = false
    if (member.membership.revoking.size === 0) member.membership.deadlineMs = Number.POSITIVE_INFINITY
    if (previous !== undefined) {
      previous.membership = undefined
      this.removeMember(group, previous)
    }
    this.addMember(group, member, false)
  }

  subscribe(member: Member, subscription: Subscription): void {
    const [group, membership] = [this.#groupsByMember.get(member)!, member.membership!]
    if (subscription.members++ === 0) this.#countCharacters(group, subscriptionCharacters(subscription))
    this.#unsubscribe(group, membership.subscription)
    membership.subscription = subscription
  }

  #unsubscribe(group: KafkaGroup, subscription: Subscription): void {
    if (--subscription.members === 0) this.#countCharacters(group, -subscriptionCharacters(subscription))
  }

  /** Drops the state that only a group of the type `consumer` has. */
  makeClassic(group: KafkaGroup): void {
    if (group.assignment === undefined) return
    for (const member of group.members.values()) {
      this.#unsubscribe(group, member.membership!.subscription)
      member.membership = undefined
    }
    group.assignment = undefined
    this.countPartitions(group)
  }

  /**
   * Updates how many partitions the Kafka group counts toward limits and quotas. That is the larger of two numbers: the
   * partitions that it subscribes to, and the partitions that its members still own.
   */
  countPartitions(group: KafkaGroup): void {
    const change = Math.max(group.assignment?.partitions ?? 0, group.assignment?.owned.size ?? 0) - group.partitions
    group.partitions += change
    this.partitions += change
    this.partitionsByUser.add(group.creator, change)
  }

  setProtocols(member: Member, protocols: readonly MemberProtocol[]): void {
    this.countMemberCharacters(member, charactersOf(protocols) - charactersOf(member.protocols))
    member.protocols = protocols
  }

  assign(member: Member, assignment: string): void {
    this.countMemberCharacters(member, assignment.length - member.assignment.length)
    member.assignment = assignment
  }

  setOffset(group: KafkaGroup, { stream, partition, offset, metadata }: PartitionOffset, progress = NO_PROGRESS): void {
    const partitions = group.offsets.get(stream) ?? new Map<number, StoredOffset>()
    const previous = partitions.get(partition)
    if (previous === undefined) this.#countOffset(group, 1)
    this.#countCharacters(group, metadata.length - (previous?.metadata.length ?? 0))
    group.offsets.set(stream, partitions.set(partition, { offset, metadata, progress }))
  }

  deleteOffset(group: KafkaGroup, stream: string, partition: number): void {
    const partitions = group.offsets.get(stream)
    const previous = partitions?.get(partition)
    if (partitions === undefined || previous === undefined) return
    this.#countOffset(group, -1)
    this.#countCharacters(group, -previous.metadata.length)
    partitions.delete(partition)
    if (partitions.size === 0) group.offsets.delete(stream)
  }

  countMemberCharacters(member: Member, change: number): void {
    this.#countCharacters(this.#groupsByMember.get(member)!, change)
  }

  #countCharacters({ creator }: KafkaGroup, change: number): void {
    this.characters += change
    this.charactersByUser.add(creator, change)
  }

  #countOffset({ creator }: KafkaGroup, change: 1 | -1): void {
    this.offsets += change
    this.offsetsByUser.add(creator, change)
  }

  deleteOffsetsOf(group: KafkaGroup, stream: string): number {
    const partitions = [...(group.offsets.get(stream)?.keys() ?? [])]
    for (const partition of partitions) this.deleteOffset(group, stream, partition)
    return partitions.length
  }
}

export function charactersOf(protocols: readonly MemberProtocol[]): number {
  return protocols.reduce((sum, { name, metadata }) => sum + name.length + metadata.length, 0)
}
