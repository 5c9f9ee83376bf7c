/**
 * Routes an append, which is a publish that names a stream. The message goes to that stream, and to the queues and
 * streams that are bound to its topic.
 */

import type { CommonAttributes } from '../../../wire/message/attributes.ts'
import { destinedExchange, destinedQueue } from '../../../wire/model/destination.ts'
import { LINKS_STORE } from '../../../wire/model/links/link.ts'
import { decisionOf, markerOf, undecidedText } from '../../../wire/model/links/marker.ts'
import { streamNameProblem } from '../../../wire/model/names.ts'
import { notAStoreText, readKeyWrite, replacedStreamText, storeDestination } from '../../../wire/model/stream.ts'
import type { Rejection } from '../state/outcomes.ts'
import type { Route, Session, State, Stream } from '../state/state.ts'
import { deny, STREAM_ONLY } from './authorize.ts'
import { noSuchStream } from './streams.ts'

/**
 * If the message is an append, adds its target stream to `route`, the route of its topic. Returns `route` unchanged for
 * other messages. Returns a rejection if the append is invalid or forbidden.
 */
export function appendRoute(
  state: State,
  session: Session,
  route: Route,
  destination: string,
  attributes: CommonAttributes | undefined,
): Route | Rejection {
  if (route === STREAM_ONLY && attributes?.stream !== destination) return deny(state, session, 'publish', destination)!
  if (attributes?.stream === undefined) {
    return attributes?.keyWrite === undefined
      ? route
      : { code: 'Validation', message: 'only an append writes to a key' }
  }
  const { stream: name, keyWrite, delayMs, deliverAtMs, deadlineMs } = attributes
  if (deadlineMs !== undefined && state.clockMs > deadlineMs)
    return { code: 'Timeout', message: 'the write has reached the cluster after its deadline' }
  const forbidden = streamNameProblem(name) === undefined ? deny(state, session, 'write stream', name) : undefined
  if (forbidden !== undefined) return forbidden
  const target = state.streams.get(name)
  if (target === undefined) return noSuchStream(name)
  const isTopic = (destinedQueue(destination) ?? destinedExchange(destination)) === undefined
  if (!isTopic && destination !== storeDestination(name))
    return { code: 'Validation', message: 'an append needs a topic' }
  if (target.kind !== 'store' && (!isTopic || readKeyWrite(keyWrite ?? 0).kind !== 'set')) {
    return { code: 'Precondition', message: notAStoreText(name) }
  }
  if (keyWrite !== undefined && target.maxKeys === 0) {
    return { code: 'Precondition', message: `expectedOffset needs keys, which the stream '${name}' does not keep` }
  }
  if (delayMs !== undefined || deliverAtMs !== undefined) {
    return { code: 'Validation', message: 'an append cannot be delayed, since it returns the offset' }
  }
  const { streams = [] } = route
  const routed = { ...route, target, streams: streams.includes(target) ? streams : [...streams, target] }
  return copyRoute(state, session, routed, attributes)
}

/**
 * Adjusts the route of a message that a link has copied from another cluster (ADR 54), according to the attributes
 * `streamId`, `linkSource` and `skipsBindings`. These attributes exist since machine version 7.
 */
function copyRoute(
  state: State,
  session: Session,
  route: Route & { readonly target: Stream; readonly streams: readonly Stream[] },
  { streamId, linkSource, skipsBindings }: CommonAttributes,
): Route | Rejection {
  const { target } = route
  if (streamId !== undefined && streamId !== target.id)
    return { code: 'Precondition', message: replacedStreamText(target.name) }
  if (linkSource === undefined && !skipsBindings) return route
  // `linkSource` and `skipsBindings` can keep a message from the queues and streams that are bound to its topic. So
  // these attributes need a permission of their own.
  const forbidden = deny(state, session, 'write stream', LINKS_STORE)
  if (forbidden !== undefined) return forbidden
  if (skipsBindings) return { queues: [], streams: [target], target, cost: route.cost }
  const markers = state.streams.get(LINKS_STORE)?.compacted
  const [cluster, decisions] = linkSource!.split(' ')
  const says = (stream: Stream, getsCopy: boolean) =>
    decisions?.includes(decisionOf(stream.name, getsCopy)) ?? !getsCopy
  const isLinked = (stream: Stream) =>
    markers?.get(markerOf(cluster!, stream.name)) !== undefined && !says(stream, true)
  const undecided = route.streams.find((stream) => stream !== target && isLinked(stream) && !says(stream, false))
  if (undecided !== undefined) return { code: 'Precondition', message: undecidedText(undecided.name) }
  return { ...route, streams: route.streams.filter((stream) => stream === target || !isLinked(stream)) }
}
