/**
 * Checks the quotas of users. A quota rejects new resources and removes none, so a user may exceed a quota that was set
 * later.
 */

import { limits } from '../../../wire/limits.ts'
import { userNameOf } from '../../../wire/model/permissions/principal.ts'
import {
  deadLetterAdvice,
  exceededQuota,
  exceededShare,
  QUOTAS,
  type Quota,
  type QuotaInUse,
  type QuotaUsage,
  USAGE_ADVICE,
} from '../../../wire/model/quotas.ts'
import type { Rejection } from './outcomes.ts'
import type { Session, State, Stream } from './state.ts'
import { usedByUser } from './usage/counters.ts'
import type { SessionIdentity } from './usage/identities.ts'
import { customerOf, roomInShare } from './usage/shares.ts'

/** The quotas from which a stream reserves capacity when it is declared. */
const RESERVED = ['keys', 'storeBytes', 'partitions'] as const satisfies readonly Quota[]

export type Reservation = Pick<QuotaUsage, (typeof RESERVED)[number]>

/** Returns the unused part of the user's quota, or infinity if the quota is not set. */
export function roomInQuota(state: State, user: string, quota: Quota): number {
  const most = state.users.get(user)?.quotas[quota]
  if (most === undefined) return Number.POSITIVE_INFINITY
  const unused = most - usedByUser(state, user, quota)
  const customer = customerOf(state, user, quota)
  return Math.max(0, customer === undefined ? unused : roomInShare(state, customer, quota, unused))
}

export function quotasInUse(state: State): QuotaInUse[] {
  return [...state.users].flatMap(({ name: user, quotas }) =>
    (Object.entries(quotas) as [Quota, number][])
      .filter(([quota]) => QUOTAS.includes(quota))
      .map(([quota, limit]) => ({ user, quota, limit, used: usedByUser(state, user, quota) })),
  )
}

export function quotaRejection(
  state: State,
  user: string,
  quota: Quota,
  count = 1,
): { readonly code: 'LimitExceeded'; readonly message: string } | undefined {
  const most = state.users.get(user)?.quotas[quota]
  if (most === undefined) return undefined
  const unused = most - usedByUser(state, user, quota)
  const customer = customerOf(state, user, quota)
  if (count <= unused) {
    if (count <= 0 || customer === undefined || count <= roomInShare(state, customer, quota, unused)) return undefined
    return {
      code: 'LimitExceeded',
      message: exceededShare(customer, quota, most) + deadLettersOf(state, quota, customer),
    }
  }
  const hasAdvice = state.rules.countsDeadLettersForCreator && (quota === 'diskBytes' || quota === 'queuedMessages')
  const advice = deadLettersOf(state, quota, customer) || (hasAdvice ? USAGE_ADVICE : '')
  return { code: 'LimitExceeded', message: exceededQuota(userNameOf(user), quota, most) + advice }
}

/** Names the customer's dead letters for a refusal, since it usually cannot see them. Returns '' if it has none. */
function deadLettersOf({ rules, usage }: State, quota: Quota, customer = ''): string {
  const all = rules.widensShares ? usage.deadLetters.of(customer) : 0
  // Its failed orders have left `queuedMessages`, but what it has received has not.
  const queued = quota === 'queuedMessages' ? Math.min(all, usage.queuedMessages.received.of(customer)) : 0
  const count = quota === 'diskBytes' ? all : queued
  return count === 0 ? '' : deadLetterAdvice(count)
}

/**
 * Returns a rejection if the user may not open another session. The quota `connections` ignores detached sessions, so
 * that a crashed client can restart at once. But detached sessions do count toward the cluster's session limit. So a
 * user may have only `limits.sessionsBeyondQuotaMax` sessions beyond the quota.
 */
export function sessionRejection(state: State, user: string): ReturnType<typeof quotaRejection> {
  const { users, rules } = state
  const most = (users.get(user)?.quotas.connections ?? Number.POSITIVE_INFINITY) + limits.sessionsBeyondQuotaMax
  const rejection = quotaRejection(state, user, 'connections')
  if (rejection !== undefined || !rules.countsUsage || users.sessions.of(user) < most) return rejection
  const cause = 'those of clients that have disconnected without closing count until they expire'
  return {
    code: 'LimitExceeded',
    message: `the quota for connections allows the user '${userNameOf(user)}' ${most} sessions, and ${cause}`,
  }
}

/**
 * Returns a rejection if the identity may not have another connection. As for a user, its detached sessions do not
 * count, but their number is limited too.
 */
export function identityRejection(
  state: State,
  identity: SessionIdentity & Transport,
  isNew: boolean,
): ReturnType<typeof quotaRejection> {
  const most = state.users.get(identity.user)?.quotas.connectionsPerIdentity
  if (most === undefined || servesHttp(identity)) return undefined
  const sessions = sessionsOf(state, identity).filter((each) => !servesHttp(each))
  const message = exceededQuota(userNameOf(identity.user), 'connectionsPerIdentity', most)
  if (sessions.filter(({ attached }) => attached !== undefined).length >= most)
    return { code: 'LimitExceeded', message }
  if (!isNew || sessions.length < most + Math.max(most, limits.identitySessionsBeyondQuotaMin)) return undefined
  return {
    code: 'LimitExceeded',
    message: `${message}: too many have ended without closing, and count until they expire`,
  }
}

type Transport = Pick<Session, 'isLocal' | 'protocol'>

/** Whether a node has opened the session for HTTP requests. It outlasts them, and is no connection of the client. */
function servesHttp({ isLocal, protocol }: Transport): boolean {
  return isLocal && protocol === ''
}

/**
 * The queues of detached sessions do not count, so that a page that is loaded again can subscribe at once. So
 * a detached session that returns needs room for its queues, unless it is the only one that has any.
 */
export function privateQueueRejection(
  state: State,
  session: Session,
  isReturning = false,
): ReturnType<typeof quotaRejection> {
  const most = state.users.get(session.user)?.quotas.privateQueuesPerIdentity
  if (most === undefined) return undefined
  const queues = sessionsOf(state, session).reduce(
    (sum, each) => sum + (each.attached ? each.exclusiveQueues.size : 0),
    0,
  )
  const added = isReturning ? session.exclusiveQueues.size : 1
  if (queues + added <= most || (isReturning && (queues === 0 || added === 0))) return undefined
  return { code: 'LimitExceeded', message: exceededQuota(userNameOf(session.user), 'privateQueuesPerIdentity', most) }
}

function sessionsOf(state: State, identity: SessionIdentity): Session[] {
  const sessions = state.users.identities.sessionsOf(identity)
  state.workUnits += sessions.length >> 6
  return sessions
}

/**
 * Checks the quotas for creating a stream, or for enlarging the existing stream `known`. `wanted` has the keys, bytes
 * and partitions to reserve. A stream counts toward its creator's quotas. If another user enlarges the stream, its
 * whole size must also fit that user's quotas, since the creator may have no quotas.
 */
export function reservationRejection(
  state: State,
  user: string,
  known: Stream | undefined,
  wanted: Reservation,
): Rejection | undefined {
  const creator = known?.creator ?? user
  for (const quota of RESERVED) {
    const added = wanted[quota] - (known?.usage[quota] ?? 0)
    if (added <= 0) continue
    // Earlier machine versions looped over all streams here. Charge that work, so that old entries replay identically.
    if (!state.rules.countsUsage) state.workUnits += state.streams.size
    const rejection =
      quotaRejection(state, creator, quota, added) ??
      (creator === user ? undefined : quotaRejection(state, user, quota, wanted[quota]))
    if (rejection !== undefined) return rejection
  }
  return undefined
}
