/** Recounts the usage of quotas from the messages and objects of the state, for invariants.ts. */

import type { MessageRange } from '../../../node/machine/backlog/order-key.ts'
import { Tally, UserTally } from '../../../node/machine/base/tally.ts'
import { rowsOf } from '../../../node/machine/kafka/rules/transactions.ts'
import { kafkaOf } from '../../../node/machine/kafka/state/kafka.ts'
import { groupsOf } from '../../../node/machine/redis/state/redis.ts'
import { countedBytesOf } from '../../../node/machine/state/protocol-settings.ts'
import type { Consumer, State, Stream } from '../../../node/machine/state/state.ts'
import { customersOf, usageOf, usedByCustomer } from '../../../node/machine/state/usage/counters.ts'
import type { LoggedRange } from '../../../node/machine/stream/tail.ts'
import { UsageView } from '../../../node/machine/views/usage.ts'
import { groupsIn } from '../../../node/redis-keyspace/values/value.ts'
import { hasClaims, userNameOf } from '../../../wire/model/permissions/principal.ts'
import { LATER_QUOTAS, type Quota } from '../../../wire/model/quotas.ts'
import { VALUE_STORE } from '../../../wire/redis/operations.ts'
import { sumOf } from '../model/capacity.ts'

const OVERHEAD = 64
/** Begins the quota owner of what counts only toward a customer's share. Checkpoints store it. */
const RECEIVED = '>'
const UNSHARED: readonly Quota[] = ['redisGroups', 'redisConsumers', 'redisPendingEntries']
const RECOUNTED: readonly Quota[] = ['keys', 'storeBytes', 'partitions', ...LATER_QUOTAS]

export function* usageViolations(state: State, consumers: Iterable<Consumer>): Iterable<string> {
  if ((state.usage.quotaOwner ?? state.usage.sender) !== undefined) yield 'a quota owner between two entries'
  const counts = Object.fromEntries(RECOUNTED.map((quota) => [quota, new UserTally()]))
  const users = new Set(
    [...state.users, ...[...state.usage.diskBytes].map(([name]) => ({ name }))].map(({ name }) => name),
  )
  const add = (user: string | undefined, quota: Quota, more: number) => {
    if (!user?.startsWith(RECEIVED)) return counts[quota]!.add(user ?? '', more)
    for (const tally of [counts[quota]!.byPrincipal, counts[quota]!.received]) tally.add(user.slice(1), more)
  }
  const addLogged = ({ quotaOwner, bytes, count, reserved }: LoggedRange) => {
    add(quotaOwner, 'queuedMessages', reserved?.messages ?? 0)
    add(quotaOwner, 'diskBytes', reserved?.bytes ?? bytes + OVERHEAD * count)
  }
  const cluster = { keys: 0, storeBytes: 0 }
  for (const stream of state.streams.values()) {
    const { creator, partitions, bindings, delays, name } = stream
    const delayed = Object.values(delays).flatMap(({ ranges }) => ranges.toArray())
    for (const [quota, count] of sharesOf(stream, delayed)) {
      cluster[quota] += count
      add(creator, quota, count)
    }
    add(creator, 'partitions', partitions.length)
    add(creator, 'streamBindings', bindings.size)
    delayed.forEach(addLogged)
    for (const { quotaOwner, count } of delayed) add(quotaOwner, 'delayedMessages', count)
    for (const { deleted, openSpans, abortedSpans } of partitions) {
      add(creator, 'redisGaps', deleted?.spans.length ?? 0)
      add(creator, 'transactionBatches', openSpans + abortedSpans)
    }
    for (const group of groupsOf(stream).values()) {
      add(group.creator, 'redisGroups', 1)
      add(group.creator, 'redisConsumers', group.consumers.size)
      add(group.creator, 'redisPendingEntries', group.pending.size)
    }
    for (const { value } of stream.compacted?.rows.from(0) ?? []) {
      for (const group of groupsIn(value).all()) {
        add(group.creator, 'redisGroups', 1)
        add(group.creator, 'redisConsumers', group.consumers().length)
        add(group.creator, 'redisPendingEntries', group.pendingFrom(0n, Infinity).length)
      }
    }
    for (const { usage, compacted, first } of users.size > 0 ? partitions : []) {
      for (const { quotaOwner, ends, sizes } of usage?.quotaOwners ?? []) {
        if (!(ends[0]! > first)) yield `the usage of removed messages of '${name}'`
        for (const size of sizes) add(quotaOwner, 'diskBytes', size)
      }
      for (const row of compacted?.rows.from(0) ?? []) {
        if (compacted!.get(row.key) !== row && row.offset < (compacted!.oldestPending?.offset ?? Infinity)) continue
        add(row.quotaOwner, 'diskBytes', row.bytes + OVERHEAD)
        const prefix = name === VALUE_STORE ? 'redis' : undefined
        if (prefix !== undefined) add(row.quotaOwner, `${prefix}Keys`, 1)
        if (prefix !== undefined) add(row.quotaOwner, `${prefix}Bytes`, row.bytes)
      }
    }
  }
  if (JSON.stringify(cluster) !== JSON.stringify(state.usage.cluster))
    yield `the stores, which have ${JSON.stringify(cluster)}`
  if (users.size === 0) return
  for (const { owner, definition } of state.schedules)
    add(owner, 'scheduleBytes', Buffer.byteLength(definition.message, 'base64'))
  for (const { creator, settings } of state.queues.values())
    add(creator, 'attributeBytes', countedBytesOf(settings.protocol))
  for (const { creator, protocol } of state.exchanges) add(creator, 'attributeBytes', countedBytesOf(protocol))
  for (const { user, queue, isDone } of state.redrives.values()) add(user || queue.creator, 'redrives', Number(!isDone))
  for (const { creator, bindings } of state.queues.values()) add(creator, 'bindings', bindings.size)
  for (const { creator, bindings } of state.exchanges) {
    add(creator, 'exchanges', 1)
    for (const { to } of bindings) add(('creator' in to && to.creator) || creator, 'bindings', 1)
  }
  for (const { user } of state.consumers.values()) add(user, 'consumers', 1)
  for (const { user, listeners } of state.sessions.values()) add(user, 'responders', listeners.size)
  const { producers, consumerGroups } = kafkaOf(state)
  for (const { user, partitions, transaction } of [...producers.plain.values(), ...producers.named.values()]) {
    add(user, 'producers', 1 + partitions.size)
    if (transaction !== undefined) add(user, 'producers', rowsOf(transaction))
    transaction?.held.forEach(addLogged)
  }
  for (const range of producers.committed) addLogged(range)
  for (const { user } of consumerGroups.members.values()) add(user, 'groupMembers', 1)
  for (const { creator, offsets } of consumerGroups.byName.values()) {
    for (const { size } of offsets.values()) add(creator, 'committedOffsets', size)
  }
  const deadLetters = new Tally()
  for (const { metadata, count } of queuedRanges(state, consumers)) {
    const { quotaOwner = '', bytes = 0, customer, isQueuedWhenDead = true } = metadata?.usage ?? {}
    for (const each of [customer, isQueuedWhenDead ? undefined : quotaOwner])
      if (each !== undefined && !(state.rules.widensShares && hasClaims(each))) yield `the customer '${each}'`
    if (bytes === 0) continue
    add(quotaOwner, 'queuedMessages', metadata!.isDead && !isQueuedWhenDead ? 0 : count)
    add(quotaOwner, 'diskBytes', count * bytes)
    if (metadata!.isDead && hasClaims(quotaOwner)) deadLetters.add(quotaOwner.replace(/^>/, ''), count)
  }
  if (`${[...deadLetters].sort()}` !== `${[...state.usage.deadLetters].sort()}`) yield "the customers' dead letters"
  for (const { quotaOwner, jobs, resultBytes } of state.flows.byId.values()) {
    add(quotaOwner, 'queuedMessages', jobs.filter(({ queue }) => queue === undefined).length)
    add(quotaOwner, 'diskBytes', resultBytes)
  }
  for (const quota of RECOUNTED.filter((each) => !UNSHARED.includes(each))) {
    const { byPrincipal } = counts[quota]!
    for (const customer of customersOf(state, quota).union(new Map(byPrincipal))) {
      const [used, count] = [usedByCustomer(state, customer, quota), byPrincipal.of(customer)]
      if (used !== count) yield `the ${quota} of '${customer}', counted as ${used} instead of ${count}`
    }
  }
  for (const quota of ['diskBytes', 'queuedMessages'] as const) {
    const [counted, recounted] = [state.usage[quota], counts[quota]!].map(({ received }) => `${[...received].sort()}`)
    if (counted !== recounted) yield `the ${quota} that customers have received, ${counted} instead of ${recounted}`
  }
  for (const user of users) {
    const sessions = [...state.sessions.values()].filter((each) => userNameOf(each.user) === user)
    if (sessions.length !== state.users.sessions.of(user)) yield `the sessions of '${user}'`
    const usage = usageOf(state, user)
    for (const quota of RECOUNTED) {
      const count = counts[quota]!.of(user)
      if (usage[quota] !== count) yield `the ${quota} of '${user}', counted as ${usage[quota]} instead of ${count}`
    }
    // The deliveries of a deleted queue count until deferred work has ended their consumers.
    if (state.work.size > 0) continue
    const locations = locationsOf(state, user)
    const [bytes, messages] = [
      sumOf(locations.map(({ bytes }) => bytes)),
      sumOf(locations.map(({ messages }) => messages)),
    ]
    if (bytes !== usage.diskBytes || messages !== usage.queuedMessages)
      yield `the locations of the usage of '${user}', which are ${JSON.stringify(locations)}`
  }
}

function locationsOf(state: State, user: string) {
  const steps = new UsageView(() => state).locations(user)
  for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value
}

function sharesOf(
  { usage, name, maxKeys, maxBytes, compacted, keys: offsets }: Stream,
  delayed: readonly LoggedRange[],
) {
  let [keys, bytes] = [compacted?.values ?? offsets?.rows.size ?? 0, compacted?.valueBytes ?? 0]
  for (const { count, bytes: size, envelope } of delayed) {
    if (compacted !== undefined || envelope.key !== undefined) keys += count
    bytes += size + count * (envelope.key ?? envelope.topic).length
  }
  return [
    ['keys', usage.reservesKeys ? maxKeys : name === VALUE_STORE ? 0 : keys],
    ['storeBytes', usage.reservesBytes ? maxBytes : name === VALUE_STORE ? 0 : bytes],
  ] as const
}

function* queuedRanges({ queues, streamDeadLetters }: State, consumers: Iterable<Consumer>): Iterable<MessageRange> {
  const heaps = streamDeadLetters.streamIds.map((id) => streamDeadLetters.of(id)!.messages.snapshot())
  for (const { backlog } of queues.values()) {
    if (backlog.length === 0) continue
    const { lists, keyed, possiblePoison, delayed, pending, scheduled, blocked } = backlog.snapshot()
    heaps.push(...lists.map(({ returned }) => returned), ...possiblePoison, delayed, pending, scheduled, blocked)
    for (const list of [keyed, ...lists.map(({ ready }) => ready)])
      while (list !== undefined && list.left > 0) yield list.next()
  }
  for (const heap of heaps) for (const { range } of heap?.rows() ?? []) yield range
  for (const { open } of consumers) {
    for (let row = open.startRow; row < open.endRow; row++) if (open.isOpen(row)) yield open.rangeAt(row, row + 1)
  }
}
