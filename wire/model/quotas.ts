/** Quotas: the limits of a user on shared resources. The error texts are part of the replicated state. */

/** The quotas, each with the noun that errors use for it. Never reorder them: checkpoints store them in this order. */
export const quotaNouns = {
  /** Queues that the user has created, those of its subscriptions included. */
  queues: 'queues',
  /** Stored deduplication ids of the user's messages. */
  dedupIds: 'dedup ids',
  /** The user's connections to all nodes together. */
  connections: 'connections',
  /** Schedules that the user owns. */
  schedules: 'schedules',
  /** The keys in the streams and stores that the user has created. A reserved `maxKeys` counts even if it is unused. */
  keys: 'keys (maxKeys) of streams and stores',
  /**
   * The size of the stores that the user has created. A store counts its reserved `maxBytes`, or else its actual size.
   */
  storeBytes: 'bytes (maxBytes) of stores',
  /** Partitions of the streams that the user has created. A store has one. */
  partitions: 'partitions',
  /** The size of the user's messages and values, counted once for each queue, stream and store that holds them. */
  diskBytes: 'bytes on disk',
  /** Bindings of the streams that the user has created. */
  streamBindings: 'bindings of streams',
  /** The Redis strings and hashes whose most recent writer is this user. */
  redisKeys: 'Redis keys',
  /** The size of the Redis strings and hashes whose most recent writer is this user. */
  redisBytes: 'bytes of Redis values',
  /** Redis groups that the user has created. */
  redisGroups: 'Redis groups',
  /** Pending entries of the Redis groups that the user has created. */
  redisPendingEntries: 'pending entries of Redis groups',
  /** Exchanges and SNS topics that the user has created. */
  exchanges: 'exchanges',
  /**
   * Bindings to the queues and exchanges that the user has created, and bindings from exchanges to the user's streams.
   */
  bindings: 'bindings of queues and exchanges',
  /** The user's consumers of queues, including receives that wait or hold messages. */
  consumers: 'consumers',
  /** The user's responders to requests. */
  responders: 'responders',
  /** The user's messages, counted once for each queue that holds them. */
  queuedMessages: 'messages in queues',
  /** The user's delayed messages, counted once for each stream in which they wait. */
  delayedMessages: 'delayed messages in streams',
  /** Consumers in the Redis groups that the user has created. */
  redisConsumers: 'consumers of Redis groups',
  /** Gaps that XDEL has left in the streams that the user has created. */
  redisGaps: 'gaps of deleted Redis entries',
  /** Batches of open and aborted Kafka transactions in the streams that the user has created. */
  transactionBatches: 'batches of open and aborted transactions',
  /** Committed offsets of the Kafka consumer groups that the user has created. */
  committedOffsets: 'committed offsets',
  /** The user's Kafka producers and their partitions, plus the partitions, groups and offsets of open transactions. */
  producers: 'Kafka producers and their partitions',
  /** The user's members of Kafka consumer groups, with either group protocol. */
  groupMembers: 'members of Kafka consumer groups',
  /** The size of the messages of the schedules that the user owns. */
  scheduleBytes: 'bytes of schedules',
  /**
   * The size of the tags and policies of the SQS queues and SNS topics that the user has created. The first 1,000 bytes
   * of each queue or topic do not count.
   */
  attributeBytes: 'bytes of SQS and SNS attributes',
  /** Running moves and redrives out of queues that the user created, and redrives of the user's own dead letters. */
  redrives: 'running moves and redrives',
} as const

/** The name of a quota. */
export type Quota = keyof typeof quotaNouns
export const QUOTAS = Object.keys(quotaNouns) as readonly Quota[]
/** The quotas that already existed in machine version 5. */
export const FIRST_QUOTAS = QUOTAS.slice(0, QUOTAS.indexOf('diskBytes'))
export const LATER_QUOTAS = QUOTAS.slice(FIRST_QUOTAS.length)

/** The quotas that apply to each identity of a user. They exist since machine version 10. Never reorder them. */
const identityQuotaNouns = {
  /** The messages, requests, broadcasts and commands that an identity may send to each node. */
  messagesPerSecond: 'messages per second',
  /** The bytes that an identity may send to each node. */
  bytesPerSecond: 'bytes per second',
  /** An identity's connections to all nodes together. */
  connectionsPerIdentity: 'connections per identity',
  /** The exclusive queues of an identity's connections, those of subscriptions without a `queue` included. */
  privateQueuesPerIdentity: 'private queues per identity',
} as const

/** The name of a quota that applies to each identity of a user. */
export type IdentityQuota = keyof typeof identityQuotaNouns
export const IDENTITY_QUOTAS = Object.keys(identityQuotaNouns) as readonly IdentityQuota[]
export const allQuotaNouns = { ...quotaNouns, ...identityQuotaNouns }
export const ALL_QUOTAS = [...QUOTAS, ...IDENTITY_QUOTAS]

export function isSizeQuota(quota: Quota | IdentityQuota): boolean {
  return quota.endsWith('Bytes') || quota === 'bytesPerSecond'
}

/** The limits of a user. A quota that is absent does not apply. */
export type UserQuotas = { readonly [Q in Quota | IdentityQuota]?: number }
/** Changes of a user's quotas. Null removes a quota. */
export type QuotaChanges = { readonly [Q in Quota | IdentityQuota]?: number | null | undefined }
/** How much a user currently has of each resource that a quota can limit. */
export type QuotaUsage = { readonly [Q in Quota]: number }

export interface QuotaInUse {
  readonly user: string
  readonly quota: Quota
  readonly limit: number
  readonly used: number
}

/** What one customer, which is a principal with claims, has of a quota of its user. */
export interface CustomerUsage {
  /** The user's name and the values of the claims, such as `customer sub=ann`. */
  readonly principal: string
  /** The name of the quota. */
  readonly quota: Quota
  /** How much counts for this customer. */
  readonly used: number
  /** The most that it may have now. It depends on what the others have, so it is absent if the caller may not see that. */
  readonly share?: number
}

/** A queue, stream or other place that holds a user's messages, with its usage of the user's quotas. */
export interface UsageLocation {
  /**
   * The kind of location. `flows` stands for the ended jobs and the results that unfinished flows still hold.
   * `transactions` stands for the message copies for which open Kafka transactions have reserved quota.
   */
  readonly kind: 'queue' | 'stream' | 'store' | 'flows' | 'transactions'
  /**
   * The name of the queue, stream or store. For flows, this is the queue of their root jobs. Some locations are not
   * listed by name: those that the caller may not see, and those beyond the 1,000 largest. They are summed up in one
   * row without a name for each `kind`.
   */
  readonly name?: string
  /** The bytes that count toward `diskBytes`. */
  readonly bytes: number
  /** The number of messages that count toward the quota `queuedMessages`, which excludes streams and stores. */
  readonly messages: number
}

/** The result of `client.usage`. */
export interface UserUsage {
  /** The name of the user. */
  readonly user: string
  /** The quotas that are set, each with its limit and its use. */
  readonly quotas: readonly { readonly quota: Quota; readonly limit: number; readonly used: number }[]
  /** The quotas that are set for each identity of the user. Absent if there are none. */
  readonly identityQuotas?: readonly { readonly quota: IdentityQuota; readonly limit: number }[]
  /**
   * For each quota, the five customers that have most of it. Without the permission `observe`, a caller sees only
   * itself. Absent if there are none.
   */
  readonly customers?: readonly CustomerUsage[]
  /** Where the user's messages are, the most bytes first. */
  readonly locations: readonly UsageLocation[]
}

export function quotaProblem(quota: string, value: unknown, known: readonly string[] = ALL_QUOTAS): string | undefined {
  if (!known.includes(quota)) return `there is no such quota; there are ${known.join(', ')}`
  // At a rate of 0, a client would wait forever.
  const least = quota.endsWith('PerSecond') ? 1 : 0
  if (value === null || (Number.isSafeInteger(value) && (value as number) >= least)) return undefined
  return `the quota '${quota}' must be a whole number from ${least} on, or null for no limit`
}

export function exceededQuota(user: string, quota: Quota | IdentityQuota, limit: number): string {
  return `the user '${user}' would exceed its quota of ${limit} for ${allQuotaNouns[quota]}`
}

export function exceededShare(principal: string, quota: Quota, limit: number): string {
  const share = `half of what others leave of the quota of ${limit} for ${allQuotaNouns[quota]}`
  return `the user '${principal}' would exceed its share, which is ${share}`
}

export function deadLetterAdvice(count: number): string {
  const letters =
    count === 1 ? 'one dead letter, which counts until it is' : `${count} dead letters, which count until they are`
  return `; it has ${letters} consumed or deleted`
}

/** Advice that is appended to the errors of the quotas `diskBytes` and `queuedMessages`, since machine version 7. */
export const USAGE_ADVICE = "; 'meshmq usage' or client.usage() shows where they are"
