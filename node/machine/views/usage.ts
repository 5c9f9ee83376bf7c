/**
 * Breaks down a user's usage of the quotas `diskBytes` and `queuedMessages` by queue and stream (ADR 49), and that of all
 * quotas by customer (ADR 88).
 */
import { userNameOf } from '../../../wire/model/permissions/principal.ts'
import { type CustomerUsage, QUOTAS, type Quota, type UsageLocation } from '../../../wire/model/quotas.ts'
import { kafkaOf } from '../protocols.ts'
import type { Queue, State, Stream } from '../state/state.ts'
import { customersOf, usedByCustomer } from '../state/usage/counters.ts'
import { isSameUser } from '../state/usage/quota-owners.ts'
import { hasShares, shareOf } from '../state/usage/shares.ts'
import { View } from './view.ts'

type Steps<Result> = Generator<undefined, Result>

export class UsageView extends View {
  /** Lists a user's quota usage by queue and stream. The state may change between steps, so the sum may be inexact. */
  readonly locations = this.query(locationsOf)
  /** For each quota that is set, the `most` customers of each user that have most of it, the largest first. */
  readonly largestCustomers = this.query(largestCustomers)
  /** What the customer has of each quota that is set. */
  readonly ofCustomer = this.query((state, principal: string): CustomerUsage[] =>
    QUOTAS.filter((quota) => isShared(state, principal, quota))
      .map((quota) => ({ principal, quota, used: usedByCustomer(state, principal, quota) }))
      .filter(({ used }) => used > 0),
  )
}

function isShared(state: State, principal: string, quota: Quota): boolean {
  return hasShares(state, quota) && state.users.stored(userNameOf(principal))?.quotas[quota] !== undefined
}

function largestCustomers(state: State, most: number): Required<CustomerUsage>[] {
  const users = [...state.users]
  return QUOTAS.filter((quota) => users.some(({ name }) => isShared(state, name, quota))).flatMap((quota) => {
    const byUser = new Map<string, { principal: string; used: number }[]>()
    for (const principal of customersOf(state, quota)) {
      if (!isShared(state, principal, quota)) continue
      const [largest, used] = [byUser.getOrInsert(userNameOf(principal), []), usedByCustomer(state, principal, quota)]
      largest.splice(largest.findLastIndex((each) => each.used >= used) + 1, 0, { principal, used })
      if (largest.length > most) largest.pop()
    }
    return [...byUser.values()]
      .flat()
      .map((each) => ({ ...each, quota, share: shareOf(state, each.principal, quota).limit }))
  })
}

function* locationsOf(state: State, user: string): Steps<UsageLocation[]> {
  const locations: UsageLocation[] = []
  if (state.usage.diskBytes.of(user) + state.usage.queuedMessages.of(user) === 0) return locations
  for (const queue of state.queues.values()) locations.push(yield* inQueue(queue, user))
  for (const stream of state.streams.values()) {
    locations.push(inStream(state, stream, user))
    yield
  }
  locations.push(...(yield* inFlows(state, user)), yield* inTransactions(state, user))
  return locations.filter(({ bytes, messages }) => bytes + messages > 0)
}

function* inQueue({ name, backlog, consumers }: Queue, user: string): Steps<UsageLocation> {
  const { usage } = backlog
  const parts = usage === undefined ? [] : [usage.ready.of(user), usage.delayed.of(user)]
  yield
  for (const { open } of consumers.values()) {
    parts.push(open.usageOf(user))
    yield
  }
  const bytes = parts.reduce((sum, part) => sum + part.bytes, 0)
  return { kind: 'queue', name, bytes, messages: parts.reduce((sum, part) => sum + part.messages, 0) }
}

function inStream({ streamDeadLetters }: State, stream: Stream, user: string): UsageLocation {
  const waiting = streamDeadLetters.of(stream.id)?.usage?.of(user)
  let bytes = (waiting?.bytes ?? 0) + (stream.usage.delayed?.of(user) ?? 0)
  for (const { usage, compacted } of stream.partitions) {
    bytes += (usage?.bytesOf(user) ?? 0) + (compacted?.usage?.bytesOf(user) ?? 0)
  }
  const kind = stream.kind === 'store' ? 'store' : 'stream'
  return { kind, name: stream.name, bytes, messages: waiting?.messages ?? 0 }
}

/**
 * Sums what the user's flows still store: the number of finished jobs, and the bytes of their results. Each flow is
 * counted under the queue of its root job.
 */
function* inFlows({ flows }: State, user: string): Steps<Iterable<UsageLocation>> {
  const byRoot = new Map<string, UsageLocation>()
  for (const { quotaOwner, jobs, resultBytes } of flows.byId.values()) {
    yield
    if (!isSameUser(quotaOwner, user)) continue
    const name = jobs[0]!.queueName
    const { bytes = 0, messages = 0 } = byRoot.get(name) ?? {}
    const ended = jobs.filter(({ queue }) => queue === undefined).length
    byRoot.set(name, { kind: 'flows', name, bytes: bytes + resultBytes, messages: messages + ended })
  }
  return byRoot.values()
}

function* inTransactions(state: State, user: string): Steps<UsageLocation> {
  const { named, committed } = kafkaOf(state).producers
  let [bytes, messages] = [0, 0]
  for (const ranges of [committed, ...[...named.values()].map(({ transaction }) => transaction?.held ?? [])]) {
    for (const { quotaOwner, reserved } of ranges) {
      if (!isSameUser(quotaOwner, user)) continue
      bytes += reserved!.bytes
      messages += reserved!.messages
    }
    yield
  }
  return { kind: 'transactions', bytes, messages }
}
