/** Finds the messages that a `dedupId` may name in one queue. Each destination has its own ids. */
import { limits } from '../../../wire/limits.ts'
import { findRoute } from '../routing/route.ts'
import type { FirstMessage } from '../state/dedup/ids.ts'
import { queueIdOf } from '../state/dedup/key.ts'
import type { Queue, State } from '../state/state.ts'
import type { DeadLetterFilter } from './peek.ts'
import { ROWS_PER_SLICE } from './queued-messages.ts'

/** How many destinations the search routes before it yields to the event loop. */
const ROUTES_PER_SLICE = 64

/**
 * Returns the messages that first used this dedup id, one for each destination, as candidates for a lookup in the
 * queue. A move or a failure may bring any message to the queue, so all are returned if they are few. Otherwise only
 * those are returned whose destination leads to the queue, or to the origin that the filter names. Yields after each
 * time slice. A unique or debounced job that holds the id is the only candidate.
 */
export function* messagesWithDedupId(
  state: State,
  queue: Queue,
  id: string,
  { origin }: DeadLetterFilter,
): Generator<undefined, FirstMessage[]> {
  const holder = queue.jobIds?.get(`#${queue.id} ${id}`)
  if (holder !== undefined) return [{ session: holder.session, sequence: holder.sequence }]
  const all = yield* state.dedup.findEverywhere(new TextEncoder().encode(id), state.timeMs, ROWS_PER_SLICE)
  if (all.length <= limits.namedMessagesMax) return all
  const target = (origin === undefined ? undefined : state.queues.get(origin)) ?? queue
  const preferred: FirstMessage[] = []
  for (const [i, message] of all.entries()) {
    if (mayLeadTo(state, message.destination, target)) preferred.push(message)
    if (i % ROUTES_PER_SLICE === 0) yield
  }
  // If no destination leads to the queue but it has dead letters, return all candidates: any may have ended up there.
  return preferred.length === 0 && target.backlog.deadLetters !== undefined ? all : preferred
}

/**
 * Whether a message to this destination may reach the queue. `destination` comes from a dedup key, which has no
 * headers, so a route that needs headers may lead anywhere.
 */
function mayLeadTo(state: State, destination: string, queue: Queue): boolean {
  const id = queueIdOf(destination)
  if (id !== 0) return id === queue.id
  const route = findRoute(state, destination)
  return 'code' in route ? route.code !== 'NotFound' : route.queues.includes(queue)
}
