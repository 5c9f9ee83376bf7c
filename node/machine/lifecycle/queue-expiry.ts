/**
 * A queue with `expiresMs` is deleted after it has been unused for that long. A queue is in use while it has a
 * consumer, including receives. Declaring it, changing its settings and counting its messages also count as use.
 */
import { DEAD_LETTERS } from '../delivery/dead-letters.ts'
import { type Queue, type State, settingOf } from '../state/state.ts'

/** Restarts the queue's expiry timer after a use, or stops it while the queue has consumers. */
export function countUse(state: State, queue: Queue): void {
  const expiresMs = state.overrides.size === 0 ? queue.settings.expiresMs : settingOf(state, queue, 'expiresMs')
  const mayStay = expiresMs === undefined || queue.name === DEAD_LETTERS
  if (mayStay || queue.consumers.size > 0 || queue.deleted) state.timers.stop(queue.idleExpiry)
  else state.timers.set(queue.idleExpiry, state.timeMs + expiresMs)
}
