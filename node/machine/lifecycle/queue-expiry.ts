/**
 * Queues with `expiresMs` are deleted when nobody has used them for so long. A queue is in use while it has a consumer, and
 * receives are consumers too. Whoever declares it, changes its settings or counts its messages has used it as well.
 */
import { DEAD_LETTERS } from '../delivery/dead-letters.ts'
import { type Queue, type State, settingOf } from '../state/state.ts'

/** Somebody uses the queue, or has just ended to do so. */
export function countUse(state: State, queue: Queue): void {
  const expiresMs = state.overrides.size === 0 ? queue.settings.expiresMs : settingOf(state, queue, 'expiresMs')
  const mayStay = expiresMs === undefined || queue.name === DEAD_LETTERS
  if (mayStay || queue.consumers.size > 0 || queue.deleted) state.timers.stop(queue.disuse)
  else state.timers.set(queue.disuse, state.timeMs + expiresMs)
}
