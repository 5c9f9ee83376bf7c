/**
 * Finds the messages in a queue that have a given `dedupId`. There may be several, as ids are unique per destination.
 */
import { limits } from '../../../wire/limits.ts'
import type { MessageHandle, MessageRef } from '../../../wire/model/queued-message.ts'
import { findRoute } from '../routing/route.ts'
import type { FirstMessage } from '../state/dedup/ids.ts'
import { queueIdOf } from '../state/dedup/key.ts'
import type { Queue, State } from '../state/state.ts'
import type { DeadLetterFilter } from './peek.ts'
import { ROWS_PER_SLICE } from './queued-messages.ts'

/** How many routes the search looks up before it yields to the event loop. */
const ROUTES_PER_SLICE = 64

/**
 * Returns the candidates for looking up a dedup id in a queue. If a unique or debounced job holds the id, that job is
 * the only candidate. Otherwise each destination that has seen the id contributes its first message.
 *
 * A move or a failure can bring any message into the queue, so a short list is returned whole. A long list is narrowed
 * to the destinations that route to the queue, or to the filter's `origin`. Yields after each time slice.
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
  // If no candidate was routed to the queue, any of them may still have arrived there as a dead letter.
  return preferred.length === 0 && target.backlog.deadLetters !== undefined ? all : preferred
}

/** Whether the message is a unique or debounced job that holds its dedup id. */
export function holdsDedupId(_: State, { jobIds }: Queue, message: MessageHandle): boolean {
  const job = jobIds?.at(message)
  return job !== undefined && !job.isSuperseded
}

/** Finds a job of the queue that holds its dedup id in a Redis worker's processing list. Yields after each time slice. */
export function* processingJobOf(
  _: State,
  { id, jobIds }: Queue,
  ref: MessageRef,
): Generator<undefined, { session: number; sequence: number; list: string } | undefined> {
  let visited = 0
  for (const name of 'dedupId' in ref ? [`#${id} ${ref.dedupId}`] : (jobIds?.inProcessing.keys() ?? [])) {
    const list = jobIds?.inProcessing.get(name)
    if (list === undefined) return undefined
    const { session, sequence } = list.get(name)!
    if ('dedupId' in ref || (ref.session === session && ref.sequence === sequence))
      return { session, sequence, list: list.queueName }
    if (++visited % ROWS_PER_SLICE === 0) yield
  }
  return undefined
}

/**
 * Whether a message sent to `destination` can reach the queue. A dedup key does not store the message's headers, so the
 * answer is true for any route that depends on headers.
 */
function mayLeadTo(state: State, destination: string, queue: Queue): boolean {
  const id = queueIdOf(destination)
  if (id !== 0) return id === queue.id
  const route = findRoute(state, destination)
  return 'code' in route ? route.code !== 'NotFound' : route.queues.includes(queue)
}
