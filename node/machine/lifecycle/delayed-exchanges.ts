/**
 * A delayed exchange routes a message to queues when its delay ends, so that a queue that is bound by then gets it.
 * Until then it is a delayed message of its virtual host's delay queue, and stores its destination.
 *
 * Streams get the message when it is published, and delay it themselves, since they need its frame to append it.
 */
import type { CommonAttributes } from '../../../wire/message/attributes.ts'
import { NO_HEADERS } from '../../../wire/message/header-text.ts'
import { destinedExchange } from '../../../wire/model/destination.ts'
import { DELAY_QUEUE } from '../../../wire/model/names.ts'
import { Namespace } from '../../../wire/model/virtual-host.ts'
import { freshMetadata } from '../backlog/message-metadata.ts'
import { type MessageRange, withMetadata } from '../backlog/order-key.ts'
import { makeDeadLetters } from '../delivery/dead-letters.ts'
import { enqueue, enqueueDelayed } from '../delivery/enqueue.ts'
import { SENT_CHARS_MAX, storedDestinationOf } from '../routing/dead-letters.ts'
import { destinationAfterDelay } from '../routing/delayed-messages.ts'
import { routeExchange } from '../routing/exchanges.ts'
import { isStored, withBoundStreams } from '../routing/streams.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { reordered } from '../state/priorities.ts'
import { withEstimatedSize } from '../state/size-estimate.ts'
import { isPermanent, type Queue, type Route, type State } from '../state/state.ts'

/**
 * Returns the name of the queue in which a message waits, or undefined if it is routed at once. That includes a message
 * with several routing keys: each may become a topic, and only now is its publisher known, who needs the permissions.
 */
export function delayQueueFor(
  { rules, exchanges }: State,
  destination: string,
  attributes: CommonAttributes | undefined,
): string | undefined {
  if (attributes?.delayMs === undefined || !rules.routesAfterDelay) return undefined
  const target = destination.length > SENT_CHARS_MAX ? undefined : destinedExchange(destination)
  if (target?.keys.length !== 1 || !exchanges.get(target.exchange)?.delayed) return undefined
  return Namespace.of(target.exchange, exchanges.virtualHosts).fullName(DELAY_QUEUE)
}

/**
 * Replaces the queues of a published message with the delay queue, if it must wait there. A message with `requireQueue`
 * keeps a route that leads nowhere, since its publisher cannot be told later.
 */
export function delayedRoute(
  state: State,
  route: Route,
  destination: string,
  attributes: CommonAttributes | undefined,
): Route {
  const name = delayQueueFor(state, destination, attributes)
  const queue = name === undefined ? undefined : state.queues.get(name)
  if (
    queue === undefined ||
    !isPermanent(queue) ||
    queue.group !== undefined ||
    (attributes!.requireQueue && !isStored(route))
  )
    return route
  return { ...route, queues: [queue] }
}

/**
 * Ends the delay of messages: routes those of a delayed exchange, and enqueues all others in their queue. Returns the
 * cost of routing. A message that reaches nothing becomes a dead letter, since its publisher can no longer be told.
 */
export function endDelay(context: ApplyContext, queue: Queue, range: MessageRange): number {
  const { state } = context
  const target = destinationAfterDelay(state, queue, range.metadata?.sent)
  if (target === undefined) {
    enqueueDelayed(context, queue, range)
    return 0
  }
  const route = routeExchange(state, target.exchange, target.keys, target.headers ?? NO_HEADERS)
  const { index, position, count } = range
  const fresh = withEstimatedSize(queue, freshMetadata(range.metadata))!
  const cost = 1 + (route.cost ?? 0)
  if ('code' in route || !isStored(route.reachesTopics ? withBoundStreams(state, route, target.keys) : route)) {
    state.totals.dropped += count
    makeDeadLetters(context, queue, withMetadata(range, fresh), 'failed', undefined)
    return cost
  }
  const { queues } = route
  state.recorder?.left(queue, range, 'moved')
  for (const to of queues) {
    const kept = storedDestinationOf(state, to) === 'nothing' ? { ...fresh, sent: undefined } : fresh
    const metadata = reordered(state, queue, to, kept)
    const copy = { index, position, count, attempts: 0, ...context.nextOrderKey(count), metadata }
    state.recorder?.arrived(to, copy)
    enqueue(context, to, copy, range.metadata!.ttlMs)
  }
  if (queues.length > 0) state.totals.joined += count * (queues.length - 1)
  else state.totals.dropped += count
  return cost
}
