/**
 * Routes dead letters that are republished through an exchange or on a topic. A dead letter may reach several queues
 * and streams, or none.
 *
 * The rules here bound the number of copies, and prevent endless cycles that involve no consumer. A dead letter can
 * return to a queue that it has left only if it was rejected or moved in between.
 */

import { amqpDeathReasons, deathHeadersOf } from '../../../wire/frames/death-headers.ts'
import type { DeathReason } from '../../../wire/frames/deliver.ts'
import type { PublishFrame } from '../../../wire/frames/publish.ts'
import { isObject, parseJson } from '../../../wire/guards.ts'
import { headersTextIn } from '../../../wire/message/header-reader.ts'
import { NO_HEADERS } from '../../../wire/message/header-text.ts'
import {
  destinedExchange,
  destinedQueue,
  type ExchangeDestination,
  exchangeDestination,
} from '../../../wire/model/destination.ts'
import { DEFAULT_EXCHANGE, TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import { isDelayQueue, routingKeyProblem } from '../../../wire/model/names.ts'
import { isDeniedTopic } from '../../../wire/model/permissions/decisions.ts'
import type { DeadLetterRoute } from '../../../wire/model/queue-settings.ts'
import { Namespace } from '../../../wire/model/virtual-host.ts'
import {
  type DeadLetterRecord,
  destinationOf,
  type MessageMetadata,
  NO_HOPS,
  type Transfer,
} from '../backlog/message-metadata.ts'
import { DEAD_LETTER_COPIES_MAX, DEAD_LETTER_RECORDS_MAX } from '../base/constants.ts'
import { type Queue, type QueueExchange, type State, type Stream, settingOf } from '../state/state.ts'
import { effectiveAuthorOf } from './dead-letter-permissions.ts'
import { arrivesWithoutPermission, routeExchange } from './exchanges.ts'
import { withBoundStreams } from './streams.ts'

/**
 * Maximum length of the original destination that a message stores so that it can be republished as a dead letter.
 * Routing keys that do not fit are dropped from the end.
 */
export const SENT_CHARS_MAX = 8192

/** What a queued message must store so that it can be routed again as a dead letter. `headers` includes the keys. */
export type StoredDestination = 'nothing' | 'keys' | 'headers'

/**
 * Headers must be stored if any headers exchange exists, since a dead letter may reach that exchange, even by way of
 * other queues. Runs for each publish.
 */
export function storedDestinationOf(state: State, queue: Queue): StoredDestination {
  if (isDelayQueue(queue.name) && state.rules.routesAfterDelay) return state.exchanges.useHeaders ? 'headers' : 'keys'
  const route =
    state.overrides.size === 0 ? queue.settingsWithPolicies.deadLetter : settingOf(state, queue, 'deadLetter')
  if (typeof route !== 'object' || 'drop' in route) return 'nothing'
  if (state.exchanges.useHeaders) return 'headers'
  return 'exchange' in route && route.key === undefined ? 'keys' : 'nothing'
}

/**
 * Returns the part of its destination that message `i` of the frame must store, so that it can be republished as a dead
 * letter.
 */
export function rememberedOf(published: PublishFrame, i: number, stored: StoredDestination): string | undefined {
  if (stored === 'nothing') return undefined
  const destination = published.topic(published.topicNumber(i))
  if (stored === 'keys') return remembered(destination)
  const { headers = headersTextIn(published.message(i)), ...target } = asExchangeDestination(destination)
  const whole = exchangeDestination({ ...target, headers })
  return whole.length <= SENT_CHARS_MAX ? whole : remembered(destination)
}

/**
 * Returns the form of a destination that a message stores for dead-lettering: without headers, and with only as many
 * routing keys as fit into about SENT_CHARS_MAX characters.
 */
function remembered(destination: string): string {
  const target = destinedExchange(destination)
  if (target === undefined) return destination
  const { exchange, keys } = target
  const shortened = exchangeDestination({ exchange, keys })
  if (shortened.length <= SENT_CHARS_MAX) return shortened
  const fitting = Math.floor(SENT_CHARS_MAX / (shortened.length / keys.length))
  return exchangeDestination({ exchange, keys: keys.slice(0, Math.max(1, fitting)) })
}

function asExchangeDestination(destination: string): ExchangeDestination {
  const queue = destinedQueue(destination)
  if (queue !== undefined) return { exchange: DEFAULT_EXCHANGE, keys: [queue] }
  return destinedExchange(destination) ?? { exchange: TOPICS_EXCHANGE, keys: [destination] }
}

/**
 * Returns the destination to which a dead letter is republished. Returns undefined if the route needs the message's
 * original routing keys, and the message has not stored them.
 */
export function deadLetterDestination(
  state: State,
  queue: Queue,
  route: Exclude<DeadLetterRoute, { readonly drop: true }>,
  metadata: MessageMetadata | undefined,
): string | undefined {
  if ('topic' in route) return route.topic
  const { exchange, key } = route
  if (key !== undefined) return exchangeDestination({ exchange, keys: [key] })
  const sent = destinationOf(metadata)
  if (sent === undefined) return undefined
  return exchangeDestination({ exchange, keys: keysFor(state, queue, exchange, asExchangeDestination(sent)) })
}

/**
 * Converts a dead letter's routing keys when it passes between the default exchange '' and another exchange. The
 * default exchange expects full queue names. Other exchanges expect names that are local to their virtual host. In the
 * virtual host `/`, only dead letters from AMQP queues are converted, since clients of other protocols use full names.
 */
function keysFor(
  { rules, exchanges }: State,
  queue: Queue,
  exchange: string,
  sent: ExchangeDestination,
): readonly string[] {
  const needsNames = exchange === DEFAULT_EXCHANGE
  if (!rules.convertsDeadLetterKeys || needsNames === (sent.exchange === DEFAULT_EXCHANGE)) return sent.keys
  const host = Namespace.of(exchange, exchanges.virtualHosts)
  if (host.prefix === undefined && queue.settings.amqp === undefined) return sent.keys
  return sent.keys.map((key) => {
    const converted = needsNames ? host.fullName(key) : host.localName(key)
    if (routingKeyProblem(converted) === undefined) return converted
    // The converted routing key is too long or contains NUL, so it could match nothing. Substitute a valid key.
    return needsNames ? '' : key
  })
}

/**
 * Returns the message's hop and copy counters after one more dead-lettering. The counters bound dead-letter loops that
 * involve no consumer, so a rejection by a consumer resets them.
 */
export function nextHop(metadata: MessageMetadata | undefined, reason: DeathReason): Transfer {
  const { hops, copies } = metadata?.transfer ?? NO_HOPS
  return reason === 'rejected' ? NO_HOPS : { hops: hops + 1, copies }
}

/**
 * The queues that have dead-lettered the message since it was last published, rejected or moved. Undefined before
 * machine version 5.
 */
export function queuesPassed({ deaths, transfer }: MessageMetadata): ReadonlySet<string> | undefined {
  return transfer && new Set(deaths.slice(0, transfer.hops).map(({ queue }) => queue))
}

/**
 * Whether one more dead-lettering would overflow the message's dead-letter history. The history would then lose the
 * record of a queue, and a cycle through that queue could go undetected.
 */
export function hasTooManyHops({ transfer }: MessageMetadata): boolean {
  return transfer !== undefined && transfer.hops >= DEAD_LETTER_RECORDS_MAX - 1
}

/**
 * Returns the streams that may get the dead letter. Stores are excluded, since the dead letter would overwrite a value.
 * If the message has come from a stream group, that group's stream is excluded too, since all its groups would get the
 * message again.
 */
export function streamsForDeadLetter(
  state: State,
  streams: readonly Stream[],
  { deaths }: MessageMetadata,
): readonly Stream[] {
  if (!state.rules.deadLettersReachStreams || streams.length === 0) return []
  const passed = new Set(deaths.map(({ queue }) => state.queues.get(queue)?.group?.stream))
  return streams.filter((stream) => stream.kind !== 'store' && !passed.has(stream))
}

/**
 * Returns the queues and streams that get a republished dead letter, and the cost of finding them. The latest
 * dead-letter record has the destination. `queues` is undefined, and so the default dead-letter queue gets the message,
 * if the route:
 * - depends on headers that the message does not store,
 * - has too many hops, or makes too many copies,
 * - leads to topics for which no user was authorized, or
 * - leads only to stream groups, and to streams that must not get the message.
 */
export function deadLetterRoute(
  state: State,
  metadata: MessageMetadata,
): { readonly queues: readonly Queue[] | undefined; readonly streams?: readonly Stream[]; readonly cost: number } {
  const { deaths, sent, transfer } = metadata
  const { exchange, keys } = asExchangeDestination(deaths[0]!.to!)
  const published = sent && destinedExchange(sent)?.headers
  const addsHeaders = state.rules.routesByDeathHeaders && state.exchanges.useHeaders
  const headers = addsHeaders ? withDeathHeaders(state, exchange, published, metadata) : published
  const reached = new Set<QueueExchange>()
  const found = routeExchange(state, exchange, keys, headers ?? NO_HEADERS, reached)
  const mayReachStreams = !('code' in found) && found.reachesTopics && state.streamBindings.size > 0
  const route = mayReachStreams ? withBoundStreams(state, found, keys) : found
  const cost = 1 + (route.cost ?? 0)
  if ('code' in route) return { queues: [], cost }
  const target = { exchange, keys, headers }
  if (
    route.reachesTopics &&
    (arrivesWithoutPermission(state, target, reached) ||
      exceedsCreator(state, deaths[0]!.queue, target) ||
      reachesDeniedStream(state, deaths[0]!.queue, keys))
  )
    return { queues: undefined, cost }
  const streams = streamsForDeadLetter(state, route.streams ?? [], metadata)
  if (published === undefined && route.usesHeaders && route.queues.length === 0)
    return { queues: undefined, streams, cost }
  const passed = queuesPassed(metadata) ?? queuesSinceRejection(deaths)
  const plain = route.queues.filter(({ group }) => group === undefined)
  const queues = plain.filter(({ name }) => !passed.has(name))
  const hasOtherRecipients = route.streams !== undefined || plain.length < route.queues.length
  if (queues.length + streams.length === 0 && hasOtherRecipients) return { queues: undefined, cost }
  const leadsBack = queues.length < plain.length
  const isTooMany =
    transfer !== undefined &&
    (multipliesTooOften(transfer, queues.length) || (leadsBack && feedEachOther(state, queues)))
  return { queues: queues.length > 0 && (isTooMany || hasTooManyHops(metadata)) ? undefined : queues, streams, cost }
}

/**
 * Adds the headers that describe the message's first and last dead-lettering, as an AMQP consumer in the exchange's
 * virtual host would see them. A dead letter that a client has republished keeps the first ones that it came with.
 */
function withDeathHeaders(
  state: State,
  exchange: string,
  published: string | undefined,
  { deaths, sent }: MessageMetadata,
): string {
  const host = Namespace.of(exchange, state.exchanges.virtualHosts)
  const described = ({ queue, reason, from = sent }: DeadLetterRecord) => ({
    exchange: from && host.localExchange(asExchangeDestination(from).exchange),
    queue: host.localName(queue),
    reason: amqpDeathReasons[reason],
  })
  const parsed = parseJson(published ?? NO_HEADERS)
  const own = isObject(parsed) ? parsed : {}
  const oldest = deaths.find(({ isFirst }) => isFirst) ?? deaths.at(-1)!
  const first = 'x-first-death-reason' in own ? {} : deathHeadersOf('first', described(oldest))
  return JSON.stringify({ ...own, ...first, ...deathHeadersOf('last', described(deaths[0]!)) })
}

/**
 * Whether an exchange routes a dead letter to topics on which the creator of the source queue may not publish. Always
 * false if `deadLetter` names the topic directly, or comes from an operator's override. In these cases the permissions
 * were checked when `deadLetter` was set.
 */
function exceedsCreator(state: State, name: string, { exchange, keys }: ExchangeDestination): boolean {
  if (exchange === TOPICS_EXCHANGE || state.users.size === 0 || !state.rules.checksArrivalTopics) return false
  const queue = state.queues.get(name)
  // The dead letter's source queue has been deleted, so the permissions of its creator are unknown. Deny the route.
  if (queue === undefined) return true
  if (queue.creator === '' || state.overrides.of(queue).deadLetter !== undefined) return false
  return !keys.every((key) => state.users.get(queue.creator)?.mayPublish(key))
}

/** Whether any of the topics names a stream for which the user who set the queue's `deadLetter` is denied `write`. */
function reachesDeniedStream(state: State, name: string, topics: readonly string[]): boolean {
  if (!state.rules.checksEveryPath || !topics.some((topic) => state.streams.has(topic))) return false
  const queue = state.queues.get(name)
  // The source queue has been deleted, so the user who set its `deadLetter` is unknown. Deny the route, unless the
  // cluster has no users.
  if (queue === undefined) return state.users.size > 0
  const user = state.users.get(effectiveAuthorOf(state, queue))
  return topics.some((topic) => isDeniedTopic(user, topic, state))
}

/**
 * Whether routing a dead letter to this many queues would create too many copies. The limit applies only if earlier
 * dead-lettering has already multiplied the message. The first fan-out is unlimited, as for a publish.
 */
function multipliesTooOften({ copies }: Transfer, queues: number): boolean {
  return copies > 1 && queues > 1 && copies * queues > DEAD_LETTER_COPIES_MAX
}

/**
 * Whether a dead-letter cycle through these queues would create too many copies. Call it if a route leads back to a
 * queue that the message has left. Usually each queue of such a route has a copy already. If n of the queues republish
 * their copies on the same route, one hop creates n² copies.
 */
function feedEachOther(state: State, queues: readonly Queue[]): boolean {
  const publishing = queues.filter((queue) => {
    const route = settingOf(state, queue, 'deadLetter')
    return typeof route === 'object' && !('drop' in route)
  })
  return publishing.length ** 2 > DEAD_LETTER_COPIES_MAX
}

/**
 * Returns the queues that have dead-lettered the message since a consumer last rejected it. Machine version 4 uses this
 * to detect cycles. Unlike `queuesPassed`, this function ignores moves, and misses cycles that are longer than the
 * message's dead-letter history.
 */
function queuesSinceRejection(deaths: readonly DeadLetterRecord[]): ReadonlySet<string> {
  const end = deaths.findIndex(({ reason }) => reason === 'rejected')
  return new Set((end < 0 ? deaths : deaths.slice(0, end)).map(({ queue }) => queue))
}
