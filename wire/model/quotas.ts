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
  /** The sum of `maxKeys` of the streams and stores that the user has created. */
  keys: 'keys (maxKeys) of streams and stores',
  /** The sum of `maxBytes` of the stores that the user has created. */
  storeBytes: 'bytes (maxBytes) of stores',
  /** Partitions of the streams that the user has created. A store has one. */
  partitions: 'partitions',
} as const

/** The name of a quota. */
export type Quota = keyof typeof quotaNouns
export const QUOTAS = Object.keys(quotaNouns) as readonly Quota[]

/** The limits of a user. A quota that is absent does not apply. */
export type UserQuotas = { readonly [Q in Quota]?: number }
/** Changes of a user's quotas. Null removes a quota. */
export type QuotaChanges = { readonly [Q in Quota]?: number | null | undefined }
/** How much a user currently has of each resource that a quota can limit. */
export type QuotaUsage = { readonly [Q in Quota]: number }

/** Returns why this value is invalid for the quota, or undefined if it is valid. */
export function quotaProblem(quota: string, value: unknown): string | undefined {
  if (!Object.hasOwn(quotaNouns, quota)) return `there is no such quota; there are ${QUOTAS.join(', ')}`
  if (value === null || (Number.isSafeInteger(value) && (value as number) >= 0)) return undefined
  return `the quota '${quota}' must be a whole number from 0 on, or null for no limit`
}

/** The error text for an exceeded quota. */
export function exceededQuota(user: string, quota: Quota, limit: number): string {
  return `the user '${user}' would exceed its quota of ${limit} for ${quotaNouns[quota]}`
}
