/**
 * Checks the quotas of users. A quota rejects new resources and removes none, so a user may exceed a quota that was set
 * later.
 */
import { exceededQuota, type Quota, type QuotaUsage } from '../../../wire/model/quotas.ts'
import type { State } from './state.ts'

export function usageOf({ users, dedup, schedules }: State, user: string): QuotaUsage {
  return {
    queues: users.queues.of(user),
    dedupIds: dedup.accounts.idsByUser.of(user),
    connections: users.connections.of(user),
    schedules: schedules.countOf(user),
  }
}

/** Says why the user cannot have `count` more. Undefined: it can. */
export function quotaRejection(
  state: State,
  user: string,
  quota: Quota,
  count = 1,
): { readonly code: 'LimitExceeded'; readonly message: string } | undefined {
  const most = state.users.get(user)?.quotas[quota]
  if (most === undefined || usageOf(state, user)[quota] + count <= most) return undefined
  return { code: 'LimitExceeded', message: exceededQuota(user, quota, most) }
}
