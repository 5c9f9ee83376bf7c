/**
 * Where a message goes: from its destination to queues. A destination is a topic, one queue, or an exchange with a routing
 * key (wire/model/destination.ts).
 */

import { NO_HEADERS } from '../../../wire/message/header-text.ts'
import { destinedExchange, destinedQueue, exchangeDestination } from '../../../wire/model/destination.ts'
import { DEFAULT_EXCHANGE, TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import { queueNameProblem, topicProblem } from '../../../wire/model/names.ts'
import { PLACE_CHARS_CACHED_MAX } from '../base/constants.ts'
import type { Route, State } from '../state/state.ts'
import { hasWaysBeside, type RoutingRejection, routeExchange, routePublished } from './exchanges.ts'

/** Returns the way of the destination, or why its messages are refused. Most ways are remembered. */
export function route(state: State, destination: string): Route | RoutingRejection {
  const known = state.routes.get(destination)
  if (known !== undefined) return known
  if (state.rules.hasDestinations) {
    const queue = destinedQueue(destination)
    if (queue !== undefined) return routeToQueue(state, queue)
  }
  const exchange = state.rules.hasDestinations ? destinedExchange(destination) : undefined
  // This way changes with each queue that comes or goes, and is short.
  if (exchange?.exchange === DEFAULT_EXCHANGE) return routePublished(state, exchange)
  // Headers differ from message to message, so the ways through exchanges are remembered without them.
  const place = exchange?.headers === undefined ? destination : exchangeDestination({ ...exchange, headers: undefined })
  const remembered = place === destination ? undefined : state.routes.get(place)
  if (remembered !== undefined) return remembered
  const found = findRoute(state, destination)
  if ('code' in found || found.usesHeaders || place.length > PLACE_CHARS_CACHED_MAX) return found
  state.routes.set(place, found, found.queues.length)
  return found
}

/** Finds the way of a topic or an exchange anew. */
export function findRoute(state: State, destination: string): Route | RoutingRejection {
  const exchange = state.rules.hasDestinations ? destinedExchange(destination) : undefined
  if (exchange !== undefined) return routePublished(state, exchange)
  const problem = topicProblem(destination)
  if (problem !== undefined) return { code: 'Validation', message: problem }
  if (!hasWaysBeside(state)) return match(state, destination)
  const found = routeExchange(state, TOPICS_EXCHANGE, [destination], NO_HEADERS)
  // A message on a topic has no headers that exchanges could compare, so its way does not depend on them.
  return { ...found, usesHeaders: false }
}

function match({ bindings }: State, topic: string): Route {
  const visits = bindings.visits
  const queues = [...bindings.match(topic)].sort((a, b) => a.id - b.id)
  return { queues, cost: bindings.visits - visits + queues.length }
}

/** The way of a message that is for one queue alone. It may belong to another session, as a topic may lead there too. */
function routeToQueue(state: State, name: string): Route | RoutingRejection {
  const queue = state.queues.get(name)
  if (queue !== undefined) return { queues: [queue], cost: 1 }
  const problem = queueNameProblem(name)
  if (problem !== undefined) return { code: 'Validation', message: problem }
  return { code: 'NotFound', message: `there is no queue '${name}'` }
}
