/**
 * Kafka groups of the type `consumer` (KIP-848, ADR 51), whose partitions the cluster assigns. This file has what the
 * state machine and the Kafka adapter share, so that the adapter can tell which heartbeats need a log entry.
 */
import { encodeName } from '../name-escape.ts'
import { streamNameProblem } from '../names.ts'

/** The server-side assignors. The first is the default. Never reorder them: checkpoints store indexes. */
export const ASSIGNORS = ['uniform', 'range'] as const
export type Assignor = (typeof ASSIGNORS)[number]

/** Identifies a partition. It contains the stream's id, so a recreated stream has different partition ids. */
export type PartitionId = `${number} ${number}`

export function partitionIdOf(streamId: number, partition: number): PartitionId {
  return `${streamId} ${partition}`
}

export function splitPartitionId(id: PartitionId): { readonly streamId: number; readonly partition: number } {
  const at = id.indexOf(' ')
  return { streamId: Number(id.slice(0, at)), partition: Number(id.slice(at + 1)) }
}

export interface SubscribedStream {
  readonly id: number
  readonly partitions: number
}

/** The members of a group that have the same user, topics and regular expression share one subscription. */
export interface SubscriptionView {
  /** The Kafka topics that the members have named, sorted. */
  readonly topics: readonly string[]
  /** The regular expression for topic names that the members subscribe to. Empty if they have none. */
  readonly regex: string
  /** The streams that `topics` names or `regex` matches, and that the user may read, sorted. They need not exist. */
  readonly streams: readonly string[]
}

/** The state of a member while its group has the type `consumer`. */
export interface MembershipView {
  readonly epoch: number
  readonly subscription: SubscriptionView
  readonly assignor: Assignor | undefined
  readonly rack: string
  /** True if this static member has left the group. Its partitions stay reserved for a member with its instance id. */
  readonly isAway: boolean
  readonly target: ReadonlySet<PartitionId>
  /** The partitions that the member may consume, each with the member epoch in which it got the partition. */
  readonly assigned: ReadonlyMap<PartitionId, number>
  /** The partitions that the member has yet to give up, each with the member epoch in which it was assigned. */
  readonly revoking: ReadonlyMap<PartitionId, number>
}

export interface GroupAssignmentView {
  /** The group epoch for which the members' target assignments were computed. */
  readonly epoch: number
  /** The subscribed streams that existed when the group last looked them up, by name. */
  readonly streams: ReadonlyMap<string, SubscribedStream>
  /** The partitions that are assigned to a member, or that a member is revoking. */
  readonly owned: ReadonlySet<PartitionId>
}

export function subscribedStreams(
  topics: readonly string[],
  matches: readonly string[],
  mayRead: (stream: string) => boolean,
): string[] {
  const names = sortedSet([...topics.map((topic) => encodeName(topic)), ...matches])
  return names.filter((name) => streamNameProblem(name) === undefined && mayRead(name))
}

/** Whether any stream in `names` was created, deleted or given more partitions since the group's last lookup. */
export function hasChangedStreams(
  { streams }: GroupAssignmentView,
  names: readonly string[],
  find: (name: string) => SubscribedStream | undefined,
): boolean {
  return names.some((name) => {
    const [known, current] = [streams.get(name), find(name)]
    return known?.id !== current?.id || known?.partitions !== current?.partitions
  })
}

export function freePartitions({ owned }: GroupAssignmentView, { target }: MembershipView): PartitionId[] {
  return [...target].filter((id) => !owned.has(id))
}

export function isReconciled({ epoch, target, assigned, revoking }: MembershipView, groupEpoch: number): boolean {
  return epoch === groupEpoch && revoking.size === 0 && assigned.size === target.size
}

export function electAssignor(members: Iterable<{ readonly membership: MembershipView | undefined }>): Assignor {
  const wishes = Array.from(members, ({ membership }) => membership?.assignor)
  const votesFor = (assignor: Assignor) => wishes.filter((wish) => wish === assignor).length
  return ASSIGNORS.reduce((best, each) => (votesFor(each) > votesFor(best) ? each : best))
}

export function sortedSet(names: readonly string[]): string[] {
  return [...new Set(names)].sort()
}

export function isSameList(a: readonly string[], b: readonly string[]): boolean {
  return a === b || (a.length === b.length && a.every((name, i) => name === b[i]))
}
