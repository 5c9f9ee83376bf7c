/**
 * A user who is denied `read` for a stream must not get its records through bindings either (ADR 47). This file finds
 * where bindings can route those records. A stream's records are published with the stream's name as their topic, so
 * the search starts at `amq.topic` with that name as the routing key.
 */
import { TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import { type ClosedSource, streamDenial } from '../../../wire/model/permissions/decisions.ts'
import { covers } from '../../../wire/model/permissions/patterns.ts'
import type { Permissions } from '../../../wire/model/permissions/types.ts'
import type { DeniedReach, Exchanges } from './exchanges.ts'
import type { Queue } from './objects/queue.ts'
import type { QueueExchange } from './objects/route.ts'
import type { Stream } from './objects/stream.ts'

interface Topology {
  readonly queues: ReadonlyMap<string, Queue>
  readonly streams: ReadonlyMap<string, Stream>
  readonly exchanges: Exchanges<Queue | Stream>
}

/**
 * The search for one user visits at most this many exchanges and bindings. Beyond that limit, it assumes that every
 * binding between exchanges passes on the records of denied streams.
 */
const SEARCH_WORK_MAX = 16_384

/**
 * Whether a binding with this key can match the stream's records, whose routing key is the stream's name. Always true
 * for exchanges other than direct and topic exchanges.
 */
export function canMatch({ kind }: QueueExchange, key: string, stream: string): boolean {
  return kind === 'topic' ? covers(key, stream) : kind !== 'direct' || key === stream
}

/**
 * Returns `start` and the exchanges that a record of the stream, or any message, can reach from there, including all
 * alternate exchanges. The search does not return to `amq.topic`, where a record has been already.
 */
export function exchangesFrom({ exchanges }: Topology, start: QueueExchange, stream?: string): Set<QueueExchange> {
  // The set is a worklist: the loop also visits the exchanges that it adds.
  const reached = new Set([start])
  const add = (next: QueueExchange | undefined) => next && next.name !== TOPICS_EXCHANGE && reached.add(next)
  for (const each of reached) {
    for (const { key, to } of each.toExchanges) {
      if (stream === undefined || canMatch(each, key, stream)) add(to as QueueExchange)
    }
    add(exchanges.get(each.effectiveAlternate))
  }
  return reached
}

/**
 * Returns the exchanges that can receive records of the streams that the user is denied. Users with the same deny
 * patterns share a cached result.
 */
export function deniedReach(state: Topology, user: Permissions): DeniedReach {
  const key = JSON.stringify([user.denied?.read, user.denied?.queues])
  const known = state.exchanges.deniedReach.get(key)
  if (known !== undefined) return known
  const topics = state.exchanges.get(TOPICS_EXCHANGE)!
  const denied = [...state.streams.values()].flatMap(({ kind, name }) =>
    kind !== 'store' && streamDenial(user, 'read', name) ? name : [],
  )
  const streams = new Map<string, string[]>()
  let work = 0
  for (const name of denied) {
    for (const each of exchangesFrom(state, topics, name)) {
      streams.getOrInsert(each.name, []).push(name)
      work += 1 + each.toExchanges.size
    }
    if (work <= SEARCH_WORK_MAX) continue
    for (const each of exchangesFrom(state, topics)) streams.set(each.name, denied)
    break
  }
  const reach = { streams, work: state.streams.size + Math.min(work, SEARCH_WORK_MAX) }
  state.exchanges.deniedReach.set(key, reach, reach.work)
  return reach
}

/** Whether a binding from the exchange with this key can pass on records of a stream that the user is denied. */
export function passesDenied(state: Topology, user: Permissions, from: QueueExchange, key: string): boolean {
  if ((from.kind === 'topic' || from.kind === 'direct') && !streamDenial(user, 'read', key)) return false
  const streams = deniedReach(state, user).streams.get(from.name)
  return streams?.some((stream) => canMatch(from, key, stream)) === true
}

/**
 * Returns the queue or stream with this name. For a stream group, returns the group's stream, since the bindings belong
 * to the stream. Returns undefined for an exclusive queue.
 */
export function boundObject({ queues, streams }: Topology, name: string): Queue | Stream | undefined {
  const queue = queues.get(name)
  if (queue === undefined) return streams.get(name)
  return queue.group?.stream ?? (queue.owner === undefined ? queue : undefined)
}

/**
 * Checks whether the named queue, group or stream may hold records of a stream that the user is denied. If so, returns
 * an explanation for the error message.
 */
export function deniedFeed(state: Topology, user: Permissions, name: string): ClosedSource | undefined {
  const target = boundObject(state, name)
  if (target === undefined || ('partitions' in target && streamDenial(user, 'read', target.name))) return undefined
  const topics = state.exchanges.get(TOPICS_EXCHANGE)!
  const ofTopics = Array.from(target.bindings.keys(), (key) => ({ from: topics, key }))
  // Sort, since a replica that was restored from a checkpoint has the bindings in another order.
  const [binding] = [...ofTopics, ...state.exchanges.leadingTo(target)]
    .filter(({ from, key }) => passesDenied(state, user, from, key))
    .map(({ from, key }) => (from === topics ? `'${key}'` : `'${key}' from '${from.name}'`))
    .sort()
  if (binding !== undefined) return { feed: `whose binding ${binding} matches a denied stream` }
  if (!target.deletedSources.some((stream) => streamDenial(user, 'read', stream))) return undefined
  const remedy = 'partitions' in target ? '' : ' until it is purged'
  return { feed: `which may hold records of a deleted, denied stream${remedy}` }
}
