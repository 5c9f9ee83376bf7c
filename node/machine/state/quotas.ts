/**
 * Checks the quotas of users. A quota rejects new resources and removes none, so a user may exceed a quota that was set
 * later.
 */
import { exceededQuota, QUOTAS, type Quota, type QuotaUsage } from '../../../wire/model/quotas.ts'
import type { Rejection } from './outcomes.ts'
import type { State, Stream } from './state.ts'

/** The quotas that count what a user's streams reserve when they are declared, rather than what they use. */
const RESERVED = ['keys', 'storeBytes', 'partitions'] as const satisfies readonly Quota[]

type Reservation = Pick<QuotaUsage, (typeof RESERVED)[number]>

const counters: { readonly [Q in Quota]: (state: State, user: string) => number } = {
  queues: ({ users }, user) => users.queues.of(user),
  dedupIds: ({ dedup }, user) => dedup.accounts.idsByUser.of(user),
  connections: ({ users }, user) => users.connections.of(user),
  schedules: ({ schedules }, user) => schedules.countOf(user),
  keys: (state, user) => reservedBy(state, user, 'keys'),
  storeBytes: (state, user) => reservedBy(state, user, 'storeBytes'),
  partitions: (state, user) => reservedBy(state, user, 'partitions'),
}

export function usageOf(state: State, user: string): QuotaUsage {
  return Object.fromEntries(QUOTAS.map((quota) => [quota, counters[quota](state, user)])) as QuotaUsage
}

function reservationOf({ maxKeys, maxBytes, partitions }: Stream): Reservation {
  return { keys: maxKeys, storeBytes: maxBytes, partitions: partitions.length }
}

/**
 * Sums the keys, store bytes or partitions (as `quota` says) that the user's streams reserve. The scan is bounded,
 * since there are at most `limits.partitionsMax` streams.
 */
function reservedBy({ streams }: State, user: string, quota: keyof Reservation): number {
  let sum = 0
  for (const stream of streams.values()) if (stream.creator === user) sum += reservationOf(stream)[quota]
  return sum
}

/**
 * Returns a rejection if `count` more of the resource that `quota` names, such as queues, would exceed the user's
 * quota.
 */
export function quotaRejection(
  state: State,
  user: string,
  quota: Quota,
  count = 1,
): { readonly code: 'LimitExceeded'; readonly message: string } | undefined {
  const most = state.users.get(user)?.quotas[quota]
  if (most === undefined || counters[quota](state, user) + count <= most) return undefined
  return { code: 'LimitExceeded', message: exceededQuota(user, quota, most) }
}

/**
 * Returns a rejection if a quota forbids the user to create a stream that reserves the keys, bytes and partitions in
 * `wanted`, or to enlarge the existing stream `known` to them. A stream counts against the quotas of its creator. If
 * another user enlarges it, all of it must fit that user's quotas too, since the creator may have none.
 */
export function reservationRejection(
  state: State,
  user: string,
  known: Stream | undefined,
  wanted: Reservation,
): Rejection | undefined {
  const creator = known?.creator ?? user
  for (const quota of RESERVED) {
    const added = wanted[quota] - (known === undefined ? 0 : reservationOf(known)[quota])
    if (added <= 0) continue
    state.walked += state.streams.size
    const rejection =
      quotaRejection(state, creator, quota, added) ??
      (creator === user ? undefined : quotaRejection(state, user, quota, wanted[quota]))
    if (rejection !== undefined) return rejection
  }
  return undefined
}
