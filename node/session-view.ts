/**
 * What the adapters may read from the node's replica. Each session has a view that checks the permissions of its user at
 * every call, by the table `viewPermissions` (ADR 41).
 */

import { MeshError } from '../wire/errors.ts'
import type { TransactionInfo } from '../wire/model/kafka/producer.ts'
import type { Need } from '../wire/model/permissions/decisions.ts'
import { missingPermission } from '../wire/model/permissions/refusals.ts'
import type { ListEnd } from '../wire/redis/operations.ts'
import type { PublicFacts, SessionView, ViewMember } from './adapters/shared/session-view.ts'
import { systemClock } from './base/clock.ts'
import { inSlices } from './base/time-slice.ts'
import type { NodeCore } from './core/core.ts'
import { useOf } from './gateway/queries/use.ts'

/**
 * For each method of the session's view, the permissions that allow calling it. The user needs one of them for the name
 * that the call is about. `owner` allows the call if the named queue is exclusive to the calling session.
 */
const viewPermissions: Readonly<Record<ViewMember, readonly (Need | 'owner')[]>> = {
  queueInfo: ['see', 'owner'],
  // `see` is enough here, because AMQP's reply to a queue declaration includes the numbers of messages and consumers.
  queueStats: ['see', 'owner'],
  isEmpty: ['read'],
  needsRenewal: ['read'],
  // It guards a deletion, so it serves every user who may delete.
  useOfStream: ['delete stream', 'manage'],
  sharedQueueNames: ['see'],
  keepsDeadLetters: ['see'],
  deadLetterSources: ['see'],
  // `publish` is enough here, because publishing to an SNS topic requires reading the filters and delays of the topic's
  // subscriptions.
  exchangeNames: ['see', 'publish'],
  exchangeProtocol: ['see', 'publish'],
  bindingsFrom: ['see', 'publish'],
  targetProtocol: ['publishTo'],
  streamMetadata: ['see stream'],
  allStreamMetadata: ['see stream'],
  streamCounts: ['see stream'],
  countedStream: ['see stream'],
  streamInfo: ['read stream'],
  // `read` is not required, because producers need this too: the reply to Kafka's Produce has the partition's first
  // offset.
  partition: ['see stream'],
  readablePartition: ['read stream'],
  watchStream: ['read stream'],
  readStream: ['read stream'],
  readPartition: ['read stream'],
  latestTimestamp: ['read stream'],
  findTimestamp: ['read stream'],
  consumerGroup: ['read group', 'configure group'],
  consumerGroups: ['read group', 'configure group'],
  isCommitting: ['read group'],
  hasWritten: ['see stream'],
  partitionProducers: ['read stream'],
  transactions: ['observe'],
  transaction: ['observe'],
  // `read` is not required, because writes such as HSET and SETNX depend on the key's current value. The state machine
  // checks `read` before it returns a value.
  describeKey: ['see'],
  scanKeys: ['see'],
  whyUnusable: ['see'],
  isForeignKey: ['see'],
  poppable: ['read'],
  nextPopped: ['read'],
  feedsOthers: ['see'],
  unread: ['read'],
  needsOf: ['see'],
}

export function publicFactsOf(machine: NodeCore['replica']['machine']): PublicFacts {
  const { queues, routing } = machine
  return {
    get version() {
      return machine.version
    },
    get appliedIndex() {
      return machine.appliedIndex
    },
    defaultQueueTypeOf: (virtualHost) => routing.metadataOf(virtualHost)?.defaultQueueType ?? 'classic',
    get prefixes() {
      return routing.prefixes
    },
    get transactionMsMax() {
      return machine.producers.timeoutMsMax()
    },
    get hasTransactionalIds() {
      return machine.producers.hasTransactionalIds()
    },
    kindOf: queues.kindOf,
    exchangeSettings: routing.exchangeSettings,
    mayReachHeaders: routing.mayReachHeaders,
    addsToBacklog: routing.addsToBacklog,
    hashesHeader: routing.hashesHeader,
  }
}

export function sessionViewOf({ gateway, replica, members }: NodeCore, id: number): SessionView {
  const { machine } = replica
  const { queues, streams, routing, consumerGroups } = machine
  const { reads } = gateway
  const allows = (member: ViewMember, name: string) => {
    const session = gateway.session(id)
    if (session === undefined) return false
    return viewPermissions[member].some((each) =>
      each === 'owner' ? queues.ownerOf(name) === id : session.may(each, name),
    )
  }
  /** Throws SessionLost or Forbidden unless the session may call this method of the view for the name. */
  const check = (member: ViewMember, name: string) => {
    const session = gateway.session(id)
    if (session === undefined) throw new MeshError('SessionLost', 'the session of the connection has ended')
    if (allows(member, name)) return session
    session.audit.rejected({ action: 'readStream', subject: name, isRoutine: true }, 'Forbidden')
    const missing = viewPermissions[member][0] as Need
    throw new MeshError('Forbidden', missingPermission(session.user.name, missing, name))
  }
  /**
   * Wraps `find` so that it returns undefined for a name that the session may not read. The permission is checked only
   * for names that exist, so that arbitrary input of a client is not matched against the user's patterns.
   */
  const lookup =
    <Args extends unknown[], Found>(member: ViewMember, find: (name: string, ...args: Args) => Found) =>
    (name: string, ...args: Args) => {
      const found = find(name, ...args)
      return found !== undefined && allows(member, name) ? found : undefined
    }
  const read =
    <Args extends unknown[], Found>(member: ViewMember, load: (name: string, ...args: Args) => Promise<Found>) =>
    async (name: string, ...args: Args) => {
      check(member, name)
      return await load(name, ...args)
    }
  const allowedAmong = (member: ViewMember, names: Iterable<string>) =>
    filterInSlices(names, (name) => allows(member, name))
  const showsTransaction = (member: ViewMember, { name, user }: TransactionInfo) =>
    gateway.session(id)?.principal === user || allows(member, name)
  return {
    allows,
    may: (need, name) => gateway.session(id)?.may(need, name) === true,
    exclusiveQueues: () => machine.sessions.exclusiveQueuesOf(id),
    queueInfo: lookup('queueInfo', queues.info),
    queueStats: lookup('queueStats', queues.statsWithoutBindings),
    isEmpty: lookup('isEmpty', (name) => queues.isEmptyAt(name, replica.wallNow())),
    needsRenewal: lookup('needsRenewal', (name) => queues.needsRenewal(name, replica.wallNow())),
    useOfStream: async (name) =>
      lookup('useOfStream', streams.idOf)(name) === undefined ? undefined : await useOf(machine, members, name),
    sharedQueueNames: async (prefix) => {
      // The names are collected in a set, since the scan returns a queue twice if it is deleted and created again
      // meanwhile.
      const names = new Set<string>()
      const isWanted = (name: string) => name.startsWith(prefix) && queues.ownerOf(name) === undefined
      await inSlices(systemClock, queues.all(), ({ name }) => isWanted(name) && names.add(name))
      return await allowedAmong('sharedQueueNames', names)
    },
    keepsDeadLetters: lookup('keepsDeadLetters', queues.keepsDeadLetters),
    deadLetterSources: (name) =>
      allowedAmong('deadLetterSources', allows('deadLetterSources', name) ? queues.deadLetterSources(name) : []),
    exchangeNames: () =>
      Array.from(routing.declaredExchanges(), ({ name }) => name).filter((name) => allows('exchangeNames', name)),
    exchangeProtocol: lookup('exchangeProtocol', routing.exchangeProtocol),
    bindingsFrom: lookup('bindingsFrom', routing.bindingsFrom),
    targetProtocol: ({ from, to }) =>
      allows('targetProtocol', from.name) ? queues.info(to.name)?.protocol : undefined,
    streamMetadata: lookup('streamMetadata', streams.metadata),
    allStreamMetadata: () => streams.allMetadata().filter(({ name }) => allows('allStreamMetadata', name)),
    streamCounts: lookup('streamCounts', streams.counts),
    countedStream: async (name) => {
      const info = lookup('countedStream', streams.info)(name)
      return info && (await reads.streams.keyCounts.counted(info))
    },
    streamInfo: read('streamInfo', (name, wallMs?: number) => reads.streams.infoAt(name, wallMs)),
    partition: lookup('partition', streams.partition),
    readablePartition: lookup('readablePartition', streams.partition),
    watchStream: (name, onChange) => {
      if (!allows('watchStream', name)) return () => {}
      const ends = [reads.partitions.watch(name, onChange), reads.streams.followers.begin(streams.idOf(name) ?? 0)]
      return () => {
        for (const end of ends.splice(0)) end()
      }
    },
    readStream: async (name, cursor) =>
      await reads.readStream(check('readStream', name), name, cursor, () => check('readStream', name)),
    readPartition: async (wanted) => {
      check('readPartition', wanted.stream)
      return await reads.partitions.read(wanted)
    },
    latestTimestamp: read('latestTimestamp', reads.partitions.latestTimestamp.bind(reads.partitions)),
    findTimestamp: read('findTimestamp', reads.partitions.findTimestamp.bind(reads.partitions)),
    consumerGroup: lookup('consumerGroup', consumerGroups.get),
    consumerGroups: () => [...consumerGroups.all()].filter(({ name }) => allows('consumerGroups', name)),
    isCommitting: lookup('isCommitting', consumerGroups.isCommitting),
    hasWritten: lookup('hasWritten', machine.producers.hasWritten),
    partitionProducers: (test) =>
      filterInSlices(
        machine.producers.ofPartitions(),
        ({ stream, partition }) => test(stream, partition) && allows('partitionProducers', stream),
      ),
    transactions: (test) =>
      filterInSlices(machine.producers.transactions(), (each) => showsTransaction('transactions', each) && test(each)),
    transaction: (wanted) => {
      const found = machine.producers.transaction(wanted)
      if (found === undefined || !showsTransaction('transaction', found)) return undefined
      return {
        ...found,
        partitions: found.partitions.filter(([stream]) => allows('transaction', stream) || allows('partition', stream)),
      }
    },
    describeKey: lookup('describeKey', (name) => machine.redis.describe(name)),
    scanKeys(database, from, count, withSpared, prefix) {
      const { names, cursor } = machine.redis.scan(database, from, count, withSpared, prefix)
      return { names: names.filter((name) => allows('scanKeys', name)), cursor }
    },
    whyUnusable: lookup('whyUnusable', (name) => machine.redis.whyUnusable(name)),
    isForeignKey: lookup('isForeignKey', (name) => machine.redis.isForeignKey(name)),
    nextPopped: lookup('nextPopped', (name, end: ListEnd) => machine.redis.nextPopped(name, end)),
    feedsOthers: lookup('feedsOthers', (name) => machine.redis.feedsOthers(name)),
    poppable: lookup('poppable', (name, type?: 'list' | 'zset') => machine.redis.poppable(name, type)),
    unread: lookup('unread', (name, group: string) => machine.redis.unread(name, group)),
    needsOf: (transaction) => machine.redis.needsOf(transaction).filter(({ name }) => allows('needsOf', name)),
  }
}

async function filterInSlices<Item>(items: Iterable<Item>, test: (item: Item) => boolean): Promise<Item[]> {
  const kept: Item[] = []
  await inSlices(systemClock, items, (item) => test(item) && kept.push(item))
  return kept
}
