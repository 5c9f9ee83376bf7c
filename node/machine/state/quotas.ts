/**
 * Checks the quotas of users. A quota rejects new resources and removes none, so a user may exceed a quota that was set
 * later.
 */

import { limits } from '../../../wire/limits.ts'
import { hasClaims, userNameOf } from '../../../wire/model/permissions/principal.ts'
import {
  exceededQuota,
  exceededShare,
  QUOTAS,
  type Quota,
  type QuotaInUse,
  type QuotaUsage,
  USAGE_ADVICE,
} from '../../../wire/model/quotas.ts'
import type { GroupCounts } from '../../redis-keyspace/values/stream-group.ts'
import { NO_COUNTS } from '../../redis-keyspace/values/stream-groups.ts'
import type { Rejection } from './outcomes.ts'
import { keyDirectoryOf, type Redrive, type Session, type State, type Stream } from './state.ts'
import type { SessionIdentity } from './usage/identities.ts'

/** The quotas from which a stream reserves capacity when it is declared. */
const RESERVED = ['keys', 'storeBytes', 'partitions'] as const satisfies readonly Quota[]

export type Reservation = Pick<QuotaUsage, (typeof RESERVED)[number]>

const counters: { readonly [Q in Quota]: (state: State, user: string) => number } = {
  queues: ({ users }, user) => users.queues.of(user),
  dedupIds: ({ dedup }, user) => dedup.accounts.idsByUser.of(user),
  connections: ({ users }, user) => users.connections.of(user),
  schedules: ({ schedules }, user) => schedules.countOf(user),
  keys: ({ usage }, user) => usage.keys.of(user),
  storeBytes: ({ usage }, user) => usage.storeBytes.of(user),
  partitions: ({ usage }, user) => usage.partitions.of(user),
  diskBytes: ({ usage }, user) => usage.diskBytes.of(user),
  streamBindings: ({ usage }, user) => usage.streamBindings.of(user),
  redisKeys: ({ usage }, user) => usage.redisKeys.of(user),
  redisBytes: ({ usage }, user) => usage.redisBytes.of(user),
  redisGroups: (state, user) => state.protocols.usage.redisGroups(user) + residentGroupsOf(state, user).groups,
  redisPendingEntries: (state, user) =>
    state.protocols.usage.redisPendingEntries(user) + residentGroupsOf(state, user).pending,
  exchanges: ({ exchanges }, user) => exchanges.byCreator.of(user),
  bindings: ({ usage, exchanges }, user) => usage.topicBindings.of(user) + exchanges.bindingsByOwner.of(user),
  consumers: ({ usage }, user) => usage.consumers.of(user),
  responders: ({ usage }, user) => usage.responders.of(user),
  queuedMessages: ({ usage }, user) => usage.queuedMessages.of(user),
  delayedMessages: ({ usage }, user) => usage.delayedMessages.of(user),
  redisConsumers: (state, user) => state.protocols.usage.redisConsumers(user) + residentGroupsOf(state, user).consumers,
  redisGaps: ({ streamTotals }, user) => streamTotals.deletedSpansByCreator.of(user),
  transactionBatches: ({ streamTotals }, user) => streamTotals.transactionSpansByCreator.of(user),
  committedOffsets: ({ protocols }, user) => protocols.usage.committedOffsets(user),
  producers: ({ protocols }, user) => protocols.usage.producers(user),
  groupMembers: ({ protocols }, user) => protocols.usage.groupMembers(user),
  scheduleBytes: ({ schedules }, user) => schedules.bytesByOwner.of(user),
  attributeBytes: ({ users, exchanges }, user) =>
    users.protocolBytes.of(user) + exchanges.protocolBytesByCreator.of(user),
  redrives: ({ redrives }, user) =>
    [...redrives.values()].filter((each) => !each.isDone && ownerOfRedrive(each) === userNameOf(user)).length,
}

/** Counts the groups that the user has created on Redis streams in memory. */
export function residentGroupsOf(state: State, user: string): GroupCounts {
  return keyDirectoryOf(state)?.groupUsage.of(user) ?? NO_COUNTS
}

/** The user toward whose quota a move or redrive counts. */
export function ownerOfRedrive({ user, queue }: Pick<Redrive, 'user' | 'queue'>): string {
  return userNameOf(user || queue.creator)
}

export function usageOf(state: State, user: string): QuotaUsage {
  return Object.fromEntries(QUOTAS.map((quota) => [quota, counters[quota](state, user)])) as QuotaUsage
}

/** Returns the unused part of the user's quota, or infinity if the quota is not set. */
export function roomInQuota(state: State, user: string, quota: Quota): number {
  const most = state.users.get(user)?.quotas[quota]
  if (most === undefined) return Number.POSITIVE_INFINITY
  return Math.max(0, roomInShare(state, user, quota, most - counters[quota](state, user)))
}

/**
 * Returns how much of a quota's `unused` part the sender of the present frame may take. The queued messages of a
 * principal with claims get at most half of what the others of its user leave, so that its backlog cannot lock them out.
 */
function roomInShare({ usage }: State, user: string, quota: Quota, unused: number): number {
  const { sender = '' } = usage
  if (quota !== 'diskBytes' && quota !== 'queuedMessages') return unused
  if (!hasClaims(sender) || userNameOf(sender) !== userNameOf(user)) return unused
  return Math.min(unused, Math.ceil((unused - usage[quota].byPrincipal.of(sender)) / 2))
}

export function quotasInUse(state: State): QuotaInUse[] {
  return [...state.users].flatMap(({ name: user, quotas }) =>
    (Object.entries(quotas) as [Quota, number][])
      .filter(([quota]) => quota in counters)
      .map(([quota, limit]) => ({ user, quota, limit, used: counters[quota](state, user) })),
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
  const unused = most - counters[quota](state, user)
  if (count <= unused) {
    if (count <= 0 || count <= roomInShare(state, user, quota, unused)) return undefined
    return { code: 'LimitExceeded', message: exceededShare(state.usage.sender!, quota, most) }
  }
  const hasAdvice = state.rules.countsDeadLettersForCreator && (quota === 'diskBytes' || quota === 'queuedMessages')
  return {
    code: 'LimitExceeded',
    message: exceededQuota(userNameOf(user), quota, most) + (hasAdvice ? USAGE_ADVICE : ''),
  }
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
