/**
 * A queue with `expiresMs` is deleted after it has been unused for that long. A queue is in use while it has a
 * consumer, including receives, or a blocked pop. Declaring it, changing its settings and counting its messages also
 * count as use. A queue that a Redis push has created is checked in the same way, and deleted only if it is empty.
 */

import { DEAD_LETTERS } from '../delivery/dead-letters.ts'
import { idleListKeptMs, makePermanent } from '../delivery/transient.ts'
import { type Queue, type State, settingOf } from '../state/state.ts'

/** Restarts the queue's expiry timer after a use, or stops it while the queue has consumers. */
export function countUse(state: State, queue: Queue): void {
  const setting = state.overrides.size === 0 ? queue.settings.expiresMs : settingOf(state, queue, 'expiresMs')
  const expiresMs = setting ?? (queue.isTransient ? idleListKeptMs(queue) : undefined)
  const mayStay = expiresMs === undefined || queue.name === DEAD_LETTERS
  if (mayStay || queue.consumers.size > 0 || queue.deleted) state.timers.stop(queue.idleExpiry)
  else state.timers.set(queue.idleExpiry, state.timeMs + expiresMs)
}

/**
 * Makes a queue that a Redis push has created permanent, because other work now relies on it. This also counts as use.
 * Other queues are not affected.
 */
export function keepList(state: State, queue: Queue | undefined): void {
  if (!queue?.isTransient) return
  makePermanent(state, queue)
  countUse(state, queue)
}
