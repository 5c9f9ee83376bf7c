/**
 * The server-side assignors of Kafka groups. Both work on pools, which are sets of streams with the same subscribers.
 * Most groups have one pool, so the work grows with the sum of members and partitions, and not with their product.
 */
import {
  type Assignor,
  type PartitionId,
  partitionIdOf,
  type SubscribedStream,
  type SubscriptionView,
} from '../../../../wire/model/kafka/group-assignment.ts'
import { COMMAND_WORK_PER_ENTRY_MAX } from '../../base/constants.ts'

/** The most balancing passes of the uniform assignor. The assignment is complete after every pass. */
const PASSES_MAX = 10

export interface Pool {
  readonly streams: SubscribedStream[]
  /** The indexes of the subscribing members, in one list for each distinct subscription. */
  readonly subscribers: readonly (readonly number[])[]
}

interface Targets {
  readonly targets: Set<PartitionId>[]
  readonly work: number
}

interface Share {
  readonly member: number
  readonly partitions: PartitionId[]
}

/** Assigns the partitions of the pools to members. `previous` has each member's last target assignment. */
type Assign = (pools: readonly Pool[], previous: readonly ReadonlySet<PartitionId>[]) => Targets

export const assignors: Readonly<Record<Assignor, Assign>> = { uniform: assignUniformly, range: assignRanges }

/** Returns the subscribed streams that exist, and groups them into pools of streams with the same subscribers. */
export function poolsOf(
  subscriptions: readonly SubscriptionView[],
  find: (name: string) => SubscribedStream | undefined,
): { readonly streams: Map<string, SubscribedStream>; readonly pools: Pool[] } {
  const members = new Map<SubscriptionView, number[]>()
  for (const [member, subscription] of subscriptions.entries()) members.getOrInsert(subscription, []).push(member)
  const byStream = new Map<string, number[][]>()
  for (const [{ streams }, indexes] of members) for (const name of streams) byStream.getOrInsert(name, []).push(indexes)
  const [streams, pools] = [new Map<string, SubscribedStream>(), new Map<string, Pool>()]
  for (const [name, subscribers] of byStream) {
    const stream = find(name)
    if (stream === undefined) continue
    const key = subscribers.map(([first]) => first).join()
    pools.getOrInsertComputed(key, () => ({ streams: [], subscribers })).streams.push(stream)
    streams.set(name, stream)
  }
  return { streams, pools: [...pools.values()] }
}

export function countSubscribers(pools: readonly Pool[]): number {
  return pools.flatMap(({ subscribers }) => subscribers).reduce((sum, { length }) => sum + length, 0)
}

/**
 * Kafka's range assignor. If two streams have the same subscribers and partition count, partition n of both goes to the
 * same member. Stream joins rely on that.
 */
function assignRanges(pools: readonly Pool[], previous: readonly ReadonlySet<PartitionId>[]): Targets {
  const targets = previous.map(() => new Set<PartitionId>())
  let work = countSubscribers(pools)
  for (const { streams, subscribers } of pools) {
    const members = subscribers.flat().sort((a, b) => a - b)
    for (const { id, partitions } of streams) {
      work += partitions
      for (let i = 0, next = 0; next < partitions; i++) {
        const end = next + Math.ceil((partitions - next) / (members.length - i))
        while (next < end) targets[members[i]!]!.add(partitionIdOf(id, next++))
      }
    }
  }
  return { targets, work }
}

/** Evens out the members' numbers of partitions, and moves only the partitions that this requires. */
function assignUniformly(pools: readonly Pool[], previous: readonly ReadonlySet<PartitionId>[]): Targets {
  const owners = new Map<PartitionId, number>()
  for (const [member, ids] of previous.entries()) for (const id of ids) owners.set(id, member)
  const loads = previous.map(() => 0)
  let passWork = countSubscribers(pools)
  const divided = pools.map(({ streams, subscribers }) => {
    const shares = new Map(subscribers.flat().map((member): [number, Share] => [member, { member, partitions: [] }]))
    const free: PartitionId[] = []
    for (const id of interleaved(streams)) {
      passWork++
      const list = shares.get(owners.get(id) ?? -1)?.partitions ?? free
      list.push(id)
    }
    for (const { member, partitions } of shares.values()) loads[member]! += partitions.length
    return { shares: [...shares.values()], free }
  })
  // Start with the pools of partitions that have the fewest subscribers, since these pools leave the least choice.
  divided.sort((a, b) => a.shares.length - b.shares.length)
  let work = owners.size
  for (let pass = 0; pass < PASSES_MAX; pass++) {
    const moved = divided.reduce((sum, { shares, free }) => sum + balance(shares, free.splice(0), loads), 0)
    work += passWork
    if (moved === 0 || pools.length === 1 || work + passWork > COMMAND_WORK_PER_ENTRY_MAX) break
  }
  const targets = previous.map(() => new Set<PartitionId>())
  for (const { member, partitions } of divided.flatMap(({ shares }) => shares)) {
    for (const id of partitions) targets[member]!.add(id)
  }
  return { targets, work }
}

/**
 * Divides the partitions of one pool (streams with the same subscribers) among its members. The goal is that all
 * members have the same total number of partitions (`loads`), counting other pools too. Returns the number of
 * partitions that were given to a new member.
 */
function balance(shares: readonly Share[], free: PartitionId[], loads: number[]): number {
  const total = shares.reduce((sum, { partitions }) => sum + partitions.length, free.length)
  const elsewhere = shares.map(({ member, partitions }) => loads[member]! - partitions.length)
  const neededFor = (load: number) => elsewhere.reduce((sum, each) => sum + Math.max(0, load - each), 0)
  // Find by binary search the highest `level` such that the pool can fill every member up to `level` partitions.
  let level = Math.min(...elsewhere)
  for (let high = level + total; level < high;) {
    const middle = Math.ceil((level + high) / 2)
    if (neededFor(middle) <= total) level = middle
    else high = middle - 1
  }
  const sizes = elsewhere.map((each) => Math.max(0, level - each))
  // Leftover partitions go first to the members that would otherwise have to give up a partition.
  const hasSurplus = (i: number) => Number(shares[i]!.partitions.length > sizes[i]!)
  const atLevel = [...shares.keys()].filter((i) => elsewhere[i]! <= level).sort((a, b) => hasSurplus(b) - hasSurplus(a))
  for (const i of atLevel.slice(0, total - neededFor(level))) sizes[i]!++
  for (const [i, { partitions }] of shares.entries()) for (const id of partitions.splice(sizes[i]!)) free.push(id)
  let next = 0
  for (const [i, { member, partitions }] of shares.entries()) {
    while (partitions.length < sizes[i]!) partitions.push(free[next++]!)
    loads[member] = elsewhere[i]! + partitions.length
  }
  return next
}

/** Lists the first partitions of all streams, then the second ones, and so on. That spreads each stream over the members. */
function interleaved(streams: readonly SubscribedStream[]): PartitionId[] {
  const byNumber = new Map<number, PartitionId[]>()
  for (const { id, partitions } of streams)
    for (let i = 0; i < partitions; i++) byNumber.getOrInsert(i, []).push(partitionIdOf(id, i))
  return [...byNumber.values()].flat()
}
