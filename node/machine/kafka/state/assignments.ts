/** The additional state of Kafka groups of the type `consumer` (wire/model/kafka/group-assignment.ts). */
import type {
  Assignor,
  GroupAssignmentView,
  MembershipView,
  PartitionId,
  SubscribedStream,
  SubscriptionView,
} from '../../../../wire/model/kafka/group-assignment.ts'

/** Toward the limits on characters, each topic name in a subscription counts as its length plus this overhead. */
export const NAME_OVERHEAD_CHARACTERS = 16

export interface Subscription extends SubscriptionView {
  /** The subscribing user. `streams` includes only the streams that this user may read. */
  readonly user: string
  readonly topics: string[]
  readonly streams: string[]
  members: number
}

export class Membership implements MembershipView {
  epoch = 0
  /** The member's epoch when it last joined. A request to leave with a lower epoch is stale, and is rejected. */
  joinEpoch = 0
  subscription: Subscription = { user: '', topics: [], regex: '', streams: [], members: 1 }
  assignor: Assignor | undefined = undefined
  rack = ''
  isAway = false
  /** The machine time at which the member is removed, unless it has done its part of the rebalance. */
  deadlineMs = Number.POSITIVE_INFINITY
  target = new Set<PartitionId>()
  readonly assigned = new Map<PartitionId, number>()
  readonly revoking = new Map<PartitionId, number>()
}

export class GroupAssignment implements GroupAssignmentView {
  epoch = 0
  streams = new Map<string, SubscribedStream>()
  partitions = 0
  readonly owned = new Set<PartitionId>()

  setStreams(streams: Map<string, SubscribedStream>): void {
    this.streams = streams
    this.partitions = partitionsIn(streams)
  }
}

export function partitionsIn(streams: ReadonlyMap<string, SubscribedStream>): number {
  return [...streams.values()].reduce((sum, { partitions }) => sum + partitions, 0)
}

export function subscriptionCharacters({ topics, regex, streams }: SubscriptionView): number {
  return [...topics, ...streams].reduce((sum, name) => sum + name.length + NAME_OVERHEAD_CHARACTERS, regex.length)
}
