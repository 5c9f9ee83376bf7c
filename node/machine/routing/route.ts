/**
 * Where a message goes: from its destination to queues and streams. A destination is a topic, one queue, or an exchange
 * with a routing key (wire/model/destination.ts).
 */

import { NO_HEADERS } from '../../../wire/message/header-text.ts'
import {
  destinedExchange,
  destinedQueue,
  type ExchangeDestination,
  exchangeDestination,
} from '../../../wire/model/destination.ts'
import { TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import { queueNameProblem, topicProblem } from '../../../wire/model/names.ts'
import { DESTINATION_CHARS_CACHED_MAX } from '../base/constants.ts'
import type { Route, State } from '../state/state.ts'
import {
  hasTopicExchangeBindings,
  isDefaultExchange,
  type RoutingRejection,
  routeExchange,
  routePublished,
} from './exchanges.ts'
import { onlyFromStream, withBoundStreams } from './streams.ts'

export function route(state: State, destination: string): Route | RoutingRejection {
  const known = state.routes.get(destination)
  if (known !== undefined) return known
  if (state.rules.hasDestinations) {
    const queue = destinedQueue(destination)
    if (queue !== undefined) return routeToQueue(state, queue)
  }
  const exchange = state.rules.hasDestinations ? destinedExchange(destination) : undefined
  // Routes through a default exchange are not cached: they change whenever a queue is created or deleted, and are cheap
  // to find.
  if (exchange !== undefined && isDefaultExchange(state, exchange.exchange)) return routePublished(state, exchange)
  // Headers differ from message to message, so routes through exchanges are cached without them.
  const cacheKey =
    exchange?.headers === undefined ? destination : exchangeDestination({ ...exchange, headers: undefined })
  const cached = cacheKey === destination ? undefined : state.routes.get(cacheKey)
  if (cached !== undefined) return cached
  const found = findRoute(state, destination)
  if ('code' in found || found.usesHeaders || cacheKey.length > DESTINATION_CHARS_CACHED_MAX) return found
  state.routes.set(cacheKey, found, found.queues.length + (found.streams?.length ?? 0))
  return found
}

/** Finds the route of a topic or an exchange without the cache. */
export function findRoute(state: State, destination: string): Route | RoutingRejection {
  const exchange = state.rules.hasDestinations ? destinedExchange(destination) : undefined
  const found = findQueues(state, destination, exchange)
  if (state.streamBindings.size === 0 || 'code' in found) return found
  if (exchange === undefined) return withBoundStreams(state, found, [destination])
  return found.reachesTopics ? withBoundStreams(state, found, exchange.keys) : found
}

function findQueues(
  state: State,
  destination: string,
  exchange: ExchangeDestination | undefined,
): Route | RoutingRejection {
  if (exchange !== undefined) return routePublished(state, exchange)
  const problem = topicProblem(destination)
  if (problem !== undefined) return { code: 'Validation', message: problem }
  if (!hasTopicExchangeBindings(state)) return match(state, destination)
  const found = routeExchange(state, TOPICS_EXCHANGE, [destination], NO_HEADERS)
  // A message on a topic has no headers that exchanges could compare, so its route does not depend on them.
  return { ...found, usesHeaders: false }
}

function match({ bindings }: State, topic: string): Route {
  const visits = bindings.visits
  const queues = [...bindings.match(topic)].sort((a, b) => a.id - b.id)
  return { queues, cost: bindings.visits - visits + queues.length }
}

/**
 * The route of a message that is sent to one queue by name. A queue that is exclusive to another session accepts such a
 * message, as it accepts messages on its topics.
 */
function routeToQueue(state: State, name: string): Route | RoutingRejection {
  const queue = state.queues.get(name)
  if (queue?.group !== undefined) return onlyFromStream(name)
  if (queue !== undefined) return { queues: [queue], cost: 1 }
  const problem = queueNameProblem(name)
  if (problem !== undefined) return { code: 'Validation', message: problem }
  return { code: 'NotFound', message: `there is no queue '${name}'` }
}
