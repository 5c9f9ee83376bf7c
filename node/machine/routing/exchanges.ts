/**
 * Routes a message from an exchange to queues and streams. The route may lead through other exchanges. Each is visited
 * once, so cycles do no harm. An exchange passes a message that matches none of its bindings to its alternate exchange.
 *
 * The exchange `amq.topic` has the topic bindings in addition to its own. So a message on a topic takes the same route
 * as one that is published to `amq.topic`.
 */

import { limits } from '../../../wire/limits.ts'
import { NO_HEADERS } from '../../../wire/message/header-text.ts'
import type { ExchangeDestination } from '../../../wire/model/destination.ts'
import { DEFAULT_EXCHANGE, TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import { exchangeNameProblem, routingKeyProblem } from '../../../wire/model/names.ts'
import { Headers } from '../matchers/header-matcher.ts'
import { AbsentQueue } from '../state/exchanges.ts'
import type { Rejection } from '../state/outcomes.ts'
import { Queue, type QueueExchange, type Route, type State, Stream } from '../state/state.ts'
import { onlyFromStream } from './streams.ts'

export type RoutingRejection = Rejection & { readonly cost?: number }

const headersNeeded: Rejection = {
  code: 'HeadersNeeded',
  message: 'the message reaches a headers exchange, and its headers are not told',
}

/**
 * Returns the queues and streams to which the exchange routes a message with these routing keys. Each is listed once,
 * in the order of the ids. Streams that are bound to topics are not included.
 *
 * `headers` comes from `headersText`. If `headers` is missing and the message reaches a headers exchange, the result is
 * a rejection. `reached` must be empty, and collects the exchanges that the message passes.
 */
export function routeExchange(
  state: State,
  name: string,
  keys: readonly string[],
  headers?: string,
  reached?: Set<QueueExchange>,
): Route | RoutingRejection {
  const names = namedQueues(state, name, keys)
  if (names !== undefined)
    return { queues: named(state.queues, names), streams: someOf(named(state.streams, names)), cost: keys.length }
  const exchange = state.exchanges.get(name)
  if (exchange === undefined) return noSuchExchange(name)
  const { queues, streams, exchanges, cost, usesHeaders } = spread(state, exchange, keys, headers, reached)
  if (usesHeaders && headers === undefined) return { ...headersNeeded, cost }
  const reachesTopics = exchanges.has(state.exchanges.get(TOPICS_EXCHANGE)!)
  const recipients = { queues: byId(queues), streams: someOf(byId(streams)) }
  return { ...recipients, cost: cost + queues.size + streams.size, usesHeaders, reachesTopics }
}

/**
 * Whether a dead letter would reach a topic without authorization. A dead letter has no publisher whose permissions
 * could be checked. Instead it relies on the bindings to `amq.topic`: whoever created such a binding had the permission
 * for all keys that the binding matches. Every routing key of the dead letter becomes a topic, so every key must match
 * such a binding.
 *
 * `exchanges` are the exchanges that the dead letter reaches, and must include `amq.topic`.
 */
export function arrivesWithoutPermission(
  state: State,
  { exchange, keys, headers }: ExchangeDestination,
  exchanges: ReadonlySet<QueueExchange>,
): boolean {
  if (keys.length < 2 || state.users.size === 0 || !state.rules.checksArrivalTopics) return false
  if (exchange === TOPICS_EXCHANGE) return false
  const topics = state.exchanges.get(TOPICS_EXCHANGE)!
  const read = new Headers(headers ?? NO_HEADERS)
  const leadsThere = (each: QueueExchange, some: readonly string[]) =>
    [...each.match(some, read).bindings].some(({ to }) => to === topics)
  // Two kinds of routes are always authorized, because creating them requires the permission for all topics:
  // `amq.topic` as an alternate exchange, and a binding to `amq.topic` from an exchange that does not match by key.
  if ([...exchanges].some(({ effectiveAlternate }) => effectiveAlternate === TOPICS_EXCHANGE)) return false
  const last = [...exchanges].filter((each) => leadsThere(each, keys))
  if (last.some(({ kind }) => kind !== 'direct' && kind !== 'topic')) return false
  return !keys.every((key) => last.some((each) => leadsThere(each, [key])))
}

/**
 * A default exchange routes by name: returns the full names of the queues and streams that the routing keys stand for.
 * Undefined if `exchange` is not a default exchange.
 */
export function namedQueues(state: State, exchange: string, keys: readonly string[]): readonly string[] | undefined {
  if (exchange === DEFAULT_EXCHANGE) return keys
  const host = state.exchanges.hostOfDefault(exchange)
  return host && keys.filter((key) => key !== '').map((key) => host.fullName(key))
}

export function isDefaultExchange(state: State, exchange: string): boolean {
  return namedQueues(state, exchange, []) !== undefined
}

function named<T extends Queue | Stream>(table: ReadonlyMap<string, T>, names: readonly string[]): T[] {
  if (table.size === 0) return []
  return byId(new Set(names.map((name) => table.get(name)).filter((each) => each !== undefined)))
}

export function byId<T extends Queue | Stream>(all: Iterable<T>): T[] {
  return [...all].sort((a, b) => a.id - b.id)
}

function someOf(streams: readonly Stream[]): Route['streams'] {
  return streams.length === 0 ? undefined : streams
}

interface Spread {
  readonly queues: ReadonlySet<Queue>
  /** The streams that bindings of exchanges lead to. Streams that are bound only to topic patterns are not included. */
  readonly streams: ReadonlySet<Stream>
  readonly exchanges: ReadonlySet<QueueExchange>
  readonly cost: number
  /**
   * True if the message reaches an exchange that routes by headers. If no headers were given, the search stopped there,
   * and the result is incomplete.
   */
  readonly usesHeaders: boolean
}

/** Finds all queues, streams and exchanges that a message reaches from the exchange. */
export function spread(
  state: State,
  from: QueueExchange,
  keys: readonly string[],
  headers: string | undefined,
  exchanges = new Set<QueueExchange>(),
): Spread {
  const queues = new Set<Queue>()
  const streams = new Set<Stream>()
  const read = new Headers(headers ?? NO_HEADERS)
  let cost = 1
  let usesHeaders = false
  // The set is a worklist: the loop also visits the exchanges that it adds.
  exchanges.add(from)
  for (const each of exchanges) {
    usesHeaders ||= each.needsHeaders
    if (usesHeaders && headers === undefined) break
    const match = each.match(keys, read)
    cost += match.cost
    let isPassedOn = false
    for (const { to } of match.bindings) {
      if (to instanceof AbsentQueue) continue
      isPassedOn = true
      if (to instanceof Queue) queues.add(to)
      else if (to instanceof Stream) streams.add(to)
      else exchanges.add(to)
    }
    if (each.name === TOPICS_EXCHANGE) cost += addBound(state, keys, queues)
    const alternate = isPassedOn ? undefined : state.exchanges.get(each.effectiveAlternate)
    if (alternate !== undefined) exchanges.add(alternate)
  }
  return { queues, streams, exchanges, cost, usesHeaders }
}

export function routePublished(
  state: State,
  { exchange: name, keys, headers }: ExchangeDestination,
): Route | RoutingRejection {
  const exchange = state.exchanges.get(name)
  if (exchange?.internal) {
    const message = `the exchange '${name}' is internal: only other exchanges send messages to it`
    return { code: 'Forbidden', message }
  }
  const problem = keysProblem(keys)
  if (problem !== undefined) return { code: 'Validation', message: problem }
  const found = namedGroupRejection(state, name, keys) ?? routeExchange(state, name, keys, headers)
  return exchange?.deduplicates && !('code' in found) ? { ...found, dedupScope: name } : found
}

/**
 * Rejects a publish to a default exchange if a routing key is the name of a stream group. A group may get messages only
 * from its stream. Other exchanges need no such check, since they cannot route to a group.
 */
export function namedGroupRejection(state: State, exchange: string, keys: readonly string[]): Rejection | undefined {
  if (state.groups.size === 0) return undefined
  const group = namedQueues(state, exchange, keys)?.find((name) => state.queues.get(name)?.group !== undefined)
  return group === undefined ? undefined : onlyFromStream(group)
}

function keysProblem(keys: readonly string[]): string | undefined {
  if (keys.length > limits.routingKeysMax) return `the message has more than ${limits.routingKeysMax} routing keys`
  return keys.map(routingKeyProblem).find((problem) => problem !== undefined)
}

/** Whether the exchange `amq.topic` has bindings. If so, messages published on topics must be routed through it. */
export function hasTopicExchangeBindings({ exchanges }: State): boolean {
  return exchanges.bindings > 0 && exchanges.get(TOPICS_EXCHANGE)!.bindings.size > 0
}

export function noSuchExchange(name: string): Rejection {
  const problem = exchangeNameProblem(name)
  if (problem !== undefined) return { code: 'Validation', message: problem }
  return { code: 'NotFound', message: `there is no exchange '${name}'` }
}

/**
 * Treats each routing key as a topic, and adds the queues that are bound to it to the result. Returns the routing cost.
 */
function addBound({ bindings }: State, keys: readonly string[], queues: Set<Queue>): number {
  const visits = bindings.visits
  for (const key of keys) for (const queue of bindings.match(key)) queues.add(queue)
  return bindings.visits - visits
}
