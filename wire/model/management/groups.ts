/** The types that describe a group to operators. Groups of the SDK, Kafka and Redis share these types. */

/** The protocol of a group's clients. Groups of different kinds are separate, even if they have the same name. */
export type GroupKind = 'sdk' | 'kafka' | 'redis'

export const GROUP_KINDS: readonly GroupKind[] = ['sdk', 'kafka', 'redis']
export const GROUP_ORDERS = ['name', 'lag', 'inFlight', 'members', 'stalled'] as const
/** The most members, and the most messages in flight, that the description of a group lists. */
export const MEMBERS_LISTED_MAX = 500
export const IN_FLIGHT_LISTED_MAX = 100

/** The state of a group in one stream. */
export interface GroupSummary {
  /** The name of the stream. */
  readonly stream: string
  /** The name of the group. */
  readonly group: string
  /** The protocol of the group's clients: the SDK, Kafka or Redis. */
  readonly kind: GroupKind
  /** Set if the stream is a Redis key in memory. Only Redis clients can read it, and move its groups. */
  readonly inMemory?: true
  /** The number of messages that the group has yet to deliver, or for Kafka to commit. */
  readonly lag: number
  /**
   * Only for Kafka: the number of messages in partitions without a committed offset. Its consumers choose where they
   * start, so the true lag is unknown, and up to this much higher than `lag`. Absent if there are none.
   */
  readonly uncommitted?: number
  /** The number of messages that were delivered and not acknowledged. Absent for Kafka, which does not track them. */
  readonly inFlight?: number
  /** The number of members or consumers. A consumer of Redis counts until it is deleted. */
  readonly members: number
  /** The number of messages that were removed from the stream before the group read them. */
  readonly missed: number
  /** Approximately when the oldest message that counts toward `lag` was stored, in milliseconds since 1970. */
  readonly oldestMs?: number
  /** Why the group delivers nothing at the moment, if the cluster knows a reason. */
  readonly condition?: 'paused' | 'blocked' | 'rebalancing'
  /**
   * For how long the node has seen a backlog and no progress, milliseconds. For Kafka it is the longest time of any
   * partition. Absent without a backlog.
   */
  readonly stalledMs?: number
}

/** The position of a group in one partition. */
export interface GroupPartition {
  /** The number of the partition. */
  readonly partition: number
  /** The next offset that the group reads. Absent if a Kafka group has not committed one. */
  readonly offset?: number
  /** The oldest offset that the partition still has. */
  readonly first: number
  /** The offset that the next message will get. */
  readonly next: number
  /** The number of messages from `offset` on. Messages that an SDK group has fetched into its queue do not count. */
  readonly lag: number
  /** Only for Kafka: for how many milliseconds the node has seen the group lag behind without advancing its offset. */
  readonly stalledMs?: number
}

/** A member of a Kafka group, or a consumer of another group. */
export interface GroupMember {
  /** Kafka's member id, the name of a Redis consumer, or the number of a consumer of the SDK. */
  readonly id: string
  /** The name that the client has given itself. Absent for Redis. */
  readonly client?: string
  /** Only for Kafka: the address of the client. */
  readonly host?: string
  /** Only for the SDK: the node of the client, while it is connected. */
  readonly node?: string
  /** Only for Kafka: the partitions of this stream that are assigned to the member. */
  readonly partitions?: readonly number[]
  /** The number of the member's messages in flight. Absent for Kafka. */
  readonly inFlight?: number
  /** Only for Redis: about when the consumer last tried to read, in milliseconds since 1970. */
  readonly seenMs?: number
}

/** A message that a member has got and not acknowledged. Redis calls it a pending entry. */
export interface GroupDelivery {
  /** The id of the message, or of the Redis entry. */
  readonly id: string
  /** The id of the member. */
  readonly member: string
  /** The number of this delivery, starting at 1. */
  readonly attempt: number
  /** When the message was delivered, in milliseconds since 1970. */
  readonly sinceMs?: number
}

/** The result of `admin.group`. */
export interface GroupDetails extends GroupSummary {
  /** All partitions of the stream. */
  readonly partitions: readonly GroupPartition[]
  /** The first 500 members. */
  readonly memberList: readonly GroupMember[]
  /** The 100 oldest messages in flight. */
  readonly deliveries: readonly GroupDelivery[]
}

/** The result of `admin.groups`. */
export interface GroupPage {
  /** The number of groups that match, on all pages. */
  readonly total: number
  /** The groups on this page, in the requested order. */
  readonly groups: readonly GroupSummary[]
}

/**
 * The answer to the query `seekPlan`. It has the group's lag before and after a seek, and the arguments for the command
 * that performs the seek.
 */
export interface SeekPlan {
  readonly before: number
  readonly after: number
  readonly offsets: readonly number[]
  readonly streamId: number
  /** For Kafka: how long the group keeps its offsets. A seek commits new offsets, and must not change this time. */
  readonly retentionMs?: number
  /** For Redis: the id for XGROUP SETID. */
  readonly lastId?: string
}
