/**
 * Redis clients expect keys to disappear. So a queue that a Redis push has created is *transient*: it is deleted when
 * it is empty and unused. Any queue or stream may also have a TTL as a Redis key. These functions cancel such an expiry
 * when other work begins to rely on the queue or stream.
 */
import { IDLE_LIST_KEPT_MS, MOVED_LIST_KEPT_MS } from '../base/constants.ts'
import { type Queue, type State, type Stream, settingOf } from '../state/state.ts'

/** How long a queue that a Redis push has created is kept while it is empty and unused. */
export function idleListKeptMs({ asKey }: Queue): number {
  return asKey?.wasPopAMove ? MOVED_LIST_KEPT_MS : IDLE_LIST_KEPT_MS
}

export function clearKeyTtl({ timers }: State, { asKey }: Queue | Stream): void {
  if (asKey !== undefined) timers.stop(asKey.expiry)
}

/** Makes a queue that a Redis push created permanent, as if it had been declared. It then survives being empty. */
export function makePermanent(state: State, queue: Queue): void {
  queue.isTransient = false
  if (settingOf(state, queue, 'expiresMs') === undefined) state.timers.stop(queue.idleExpiry)
}

/**
 * Makes Redis lists permanent when another protocol publishes to them. Unlike a Redis push, a publish does not create
 * its queue, so the next message would be lost if the list were deleted.
 */
export function keepListsForSender(state: State, queues: readonly Queue[]): void {
  if (!state.rules.keepsSharedLists) return
  for (const queue of queues) {
    if (queue.isTransient) makePermanent(state, queue)
    if (queue.asKey !== undefined) clearKeyTtl(state, queue)
  }
}
