/** Adds streams to the routes of messages. */
import { streamNameProblem } from '../../../wire/model/names.ts'
import { noSuchStreamText } from '../../../wire/model/stream.ts'
import type { Rejection } from '../state/outcomes.ts'
import type { Route, State } from '../state/state.ts'

export function withBoundStreams({ streamBindings }: State, route: Route, topics: readonly string[]): Route {
  const visits = streamBindings.visits
  const bound = topics.flatMap((topic) => [...streamBindings.match(topic)])
  const streams = [...new Set([...(route.streams ?? []), ...bound])].sort((a, b) => a.id - b.id)
  const cost = route.cost + streamBindings.visits - visits + streams.length
  return streams.length === 0 ? { ...route, cost } : { ...route, cost, streams }
}

export function noSuchStream(name: string): Rejection {
  return { code: streamNameProblem(name) === undefined ? 'NotFound' : 'Validation', message: noSuchStreamText(name) }
}

/**
 * The rejection for a message that is sent directly to a stream group. A seek would drop such a message, since the
 * stream does not have it.
 */
export function onlyFromStream(group: string): Rejection {
  return { code: 'Precondition', message: `'${group}' is a group, and gets messages only from its stream` }
}

export type Recipients = Pick<Route, 'queues' | 'streams'>

export function countOf({ queues, streams }: Recipients): number {
  return queues.length + (streams?.length ?? 0)
}

export function isStored({ queues, streams }: Recipients): boolean {
  return queues.length > 0 || streams !== undefined
}
