/** Reads how much of each quota a user has, or one of its customers. */
import { QUOTAS, type Quota, type QuotaUsage } from '../../../../wire/model/quotas.ts'
import type { GroupCounts } from '../../../redis-keyspace/values/stream-group.ts'
import { NO_COUNTS } from '../../../redis-keyspace/values/stream-groups.ts'
import { UserTally } from '../../base/tally.ts'
import { keyDirectoryOf, type Redrive, type State } from '../state.ts'

/** Gets the count of a user, or of one customer, from a tally. */
type Read = (tally: UserTally, owner: string) => number

const counters: { readonly [Q in Quota]: (state: State, owner: string, read: Read) => number } = {
  queues: ({ users }, owner, read) => read(users.queues, owner),
  dedupIds: ({ dedup }, owner, read) => read(dedup.accounts.idsByUser, owner),
  connections: ({ users }, owner, read) => read(users.connections, owner),
  schedules: ({ schedules }, owner, read) => read(schedules.countsByOwner, owner),
  keys: ({ usage }, owner, read) => read(usage.keys, owner),
  storeBytes: ({ usage }, owner, read) => read(usage.storeBytes, owner),
  partitions: ({ usage }, owner, read) => read(usage.partitions, owner),
  diskBytes: ({ usage }, owner, read) => read(usage.diskBytes, owner),
  streamBindings: ({ usage }, owner, read) => read(usage.streamBindings, owner),
  redisKeys: ({ usage }, owner, read) => read(usage.redisKeys, owner),
  redisBytes: ({ usage }, owner, read) => read(usage.redisBytes, owner),
  redisGroups: (state, user) => state.protocols.usage.redisGroups(user) + residentGroupsOf(state, user).groups,
  redisPendingEntries: (state, user) =>
    state.protocols.usage.redisPendingEntries(user) + residentGroupsOf(state, user).pending,
  exchanges: ({ exchanges }, owner, read) => read(exchanges.byCreator, owner),
  bindings: ({ usage, exchanges }, owner, read) =>
    read(usage.topicBindings, owner) + read(exchanges.bindingsByOwner, owner),
  consumers: ({ usage }, owner, read) => read(usage.consumers, owner),
  responders: ({ usage }, owner, read) => read(usage.responders, owner),
  queuedMessages: ({ usage }, owner, read) => read(usage.queuedMessages, owner),
  delayedMessages: ({ usage }, owner, read) => read(usage.delayedMessages, owner),
  redisConsumers: (state, user) => state.protocols.usage.redisConsumers(user) + residentGroupsOf(state, user).consumers,
  redisGaps: ({ streamTotals }, owner, read) => read(streamTotals.deletedSpansByCreator, owner),
  transactionBatches: ({ streamTotals }, owner, read) => read(streamTotals.transactionSpansByCreator, owner),
  committedOffsets: ({ protocols }, owner, read) => read(protocols.usage.committedOffsets(), owner),
  producers: ({ protocols }, owner, read) => read(protocols.usage.producers(), owner),
  groupMembers: ({ protocols }, owner, read) => read(protocols.usage.groupMembers(), owner),
  scheduleBytes: ({ schedules }, owner, read) => read(schedules.bytesByOwner, owner),
  attributeBytes: ({ users, exchanges }, owner, read) =>
    read(users.protocolBytes, owner) + read(exchanges.protocolBytesByCreator, owner),
  redrives({ redrives }, owner, read) {
    const running = new UserTally()
    for (const each of redrives.values()) if (!each.isDone) running.add(ownerOfRedrive(each), 1)
    return read(running, owner)
  },
}

const ofUser: Read = (tally, user) => tally.of(user)
const ofCustomer: Read = (tally, customer) => tally.byPrincipal.of(customer)

/** `user` may also be one of the user's principals. */
export function usedByUser(state: State, user: string, quota: Quota): number {
  return counters[quota](state, user, ofUser)
}

/** The quota must have shares (shares.ts). */
export function usedByCustomer(state: State, customer: string, quota: Quota): number {
  return counters[quota](state, customer, ofCustomer)
}

/** Returns the customers of all users that have some of this quota, in an order that may differ between replicas. */
export function customersOf(state: State, quota: Quota): Set<string> {
  const customers = new Set<string>()
  counters[quota](state, '', (tally) => {
    for (const [customer] of tally.byPrincipal) customers.add(customer)
    return 0
  })
  return customers
}

export function usageOf(state: State, user: string): QuotaUsage {
  return Object.fromEntries(QUOTAS.map((quota) => [quota, usedByUser(state, user, quota)])) as QuotaUsage
}

/** Counts the groups that the user has created on Redis streams in memory. */
export function residentGroupsOf(state: State, user: string): GroupCounts {
  return keyDirectoryOf(state)?.groupUsage.of(user) ?? NO_COUNTS
}

/** The principal toward whose quota a move or redrive counts. */
export function ownerOfRedrive({ user, queue }: Pick<Redrive, 'user' | 'queue'>): string {
  return user || queue.creator
}
