/** Quotas: how much a user may have of what all users share. The texts are part of the replicated state. */

/** What each quota counts. Checkpoints hold the quotas in this order. */
export const quotaNouns = {
  /** Queues that the user has made, those of its subscriptions included. */
  queues: 'queues',
  /** Ids of the user's messages that the cluster remembers. */
  dedupIds: 'dedup ids',
  /** Connections to all nodes together. */
  connections: 'connections',
} as const

export type Quota = keyof typeof quotaNouns
export const QUOTAS = Object.keys(quotaNouns) as readonly Quota[]

/** A quota that is absent does not apply. */
export type UserQuotas = { readonly [Q in Quota]?: number }
/** Null removes a quota. */
export type QuotaChanges = { readonly [Q in Quota]?: number | null }
/** How much a user has now. */
export type QuotaUsage = { readonly [Q in Quota]: number }

/** Says why a quota cannot be changed to this value. Undefined if it can. */
export function quotaProblem(quota: string, value: unknown): string | undefined {
  if (!Object.hasOwn(quotaNouns, quota)) return `there is no such quota; there are ${QUOTAS.join(', ')}`
  if (value === null || (Number.isSafeInteger(value) && (value as number) >= 0)) return undefined
  return `the quota '${quota}' must be a whole number from 0 on, or null for no limit`
}

/** The text of the refusal. */
export function exceededQuota(user: string, quota: Quota, most: number): string {
  return `the user '${user}' would exceed its quota of ${most} for ${quotaNouns[quota]}`
}
