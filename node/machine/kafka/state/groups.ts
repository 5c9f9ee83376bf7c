/** The data of consumer groups (wire/model/consumer-group.ts). The other files of this folder have the rules. */
import type {
  ConsumerGroupState,
  KafkaGroupView,
  MemberProtocol,
  MemberView,
  PartitionOffset,
} from '../../../../wire/model/consumer-group.ts'
import { OFFSETS_KEPT_MS } from '../../base/constants.ts'
import type { Timer } from '../../base/timers.ts'
import { type GroupProgress, NO_PROGRESS } from '../../stream/group-progress.ts'

export interface KafkaGroupDue {
  readonly type: 'consumerGroup'
  readonly group: string
}

export interface Member extends MemberView {
  protocols: readonly MemberProtocol[]
  assignment: string
  sessionTimeoutMs: number
  rebalanceTimeoutMs: number
  /** The machine time of its last command, or of the last report that a node has heard it. */
  heardMs: number
  isJoining: boolean
  /** It belongs to this generation, and has not asked for its assignment yet. */
  mustSync: boolean
}

type StoredOffset = Pick<PartitionOffset, 'offset' | 'metadata'> & { progress: GroupProgress }

export class KafkaGroup implements KafkaGroupView {
  readonly name: string
  /** The user for whose quota of queues it counts. Empty: none. */
  readonly creator: string
  state: ConsumerGroupState = 'empty'
  generation = 0
  protocolType = ''
  protocol = ''
  leader = ''
  readonly members = new Map<string, Member>()
  readonly instances = new Map<string, Member>()
  /** Reserved ids whose clients have not joined yet. They have no protocols. */
  readonly pending = new Map<string, Member>()
  readonly offsets = new Map<string, Map<number, StoredOffset>>()
  /** The machine time until which the members must have joined, or synced. Infinity: there is no such deadline. */
  deadlineMs = Number.POSITIVE_INFINITY
  /** The machine time at which the group became empty, or of a later commit. */
  usedMs = 0
  retentionMs = OFFSETS_KEPT_MS
  /** Runs at the earliest deadline of the group and its members, or before. */
  readonly timer: Timer<KafkaGroupDue>

  constructor(name: string, creator: string, timer: Timer<KafkaGroupDue>) {
    this.name = name
    this.creator = creator
    this.timer = timer
  }

  /** The number of its members, the pending ones included. */
  get size(): number {
    return this.members.size + this.pending.size
  }

  everyone(): Member[] {
    return [...this.members.values(), ...this.pending.values()]
  }
}

/** All consumer groups. Members and offsets change only through this class, which keeps their totals. */
export class KafkaGroups {
  /** In the order in which they were made. */
  readonly byName = new Map<string, KafkaGroup>()
  /** The members of all groups by their numbers, the pending ones included. */
  readonly members = new Map<number, Member>()
  offsets = 0
  /** What counts toward `limits.consumerGroupCharactersMax`. */
  characters = 0
  /** The machine time at which a node last failed or started. 0 while there is no group. */
  disruptedMs = 0
  /** Orders the timers of groups as `byName` does. Only the order is part of the state. */
  made = 0

  addMember(group: KafkaGroup, member: Member, isPending: boolean): void {
    if (isPending) group.pending.set(member.id, member)
    else group.members.set(member.id, member)
    if (member.instance !== undefined) group.instances.set(member.instance, member)
    this.members.set(member.number, member)
    this.characters += charactersOf(member.protocols) + member.assignment.length
  }

  removeMember(group: KafkaGroup, member: Member): void {
    group.members.delete(member.id)
    group.pending.delete(member.id)
    if (member.instance !== undefined) group.instances.delete(member.instance)
    if (group.leader === member.id) group.leader = ''
    this.members.delete(member.number)
    this.characters -= charactersOf(member.protocols) + member.assignment.length
  }

  setProtocols(member: Member, protocols: readonly MemberProtocol[]): void {
    this.characters += charactersOf(protocols) - charactersOf(member.protocols)
    member.protocols = protocols
  }

  assign(member: Member, assignment: string): void {
    this.characters += assignment.length - member.assignment.length
    member.assignment = assignment
  }

  setOffset(group: KafkaGroup, { stream, partition, offset, metadata }: PartitionOffset, progress = NO_PROGRESS): void {
    const partitions = group.offsets.get(stream) ?? new Map<number, StoredOffset>()
    const former = partitions.get(partition)
    if (former === undefined) this.offsets++
    this.characters += metadata.length - (former?.metadata.length ?? 0)
    group.offsets.set(stream, partitions.set(partition, { offset, metadata, progress }))
  }

  deleteOffset(group: KafkaGroup, stream: string, partition: number): void {
    const partitions = group.offsets.get(stream)
    const former = partitions?.get(partition)
    if (partitions === undefined || former === undefined) return
    this.offsets--
    this.characters -= former.metadata.length
    partitions.delete(partition)
    if (partitions.size === 0) group.offsets.delete(stream)
  }

  /** Returns the number of offsets that the group had in the stream. */
  deleteOffsetsOf(group: KafkaGroup, stream: string): number {
    const partitions = [...(group.offsets.get(stream)?.keys() ?? [])]
    for (const partition of partitions) this.deleteOffset(group, stream, partition)
    return partitions.length
  }
}

export function charactersOf(protocols: readonly MemberProtocol[]): number {
  return protocols.reduce((sum, { name, metadata }) => sum + name.length + metadata.length, 0)
}
