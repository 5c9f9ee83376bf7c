/**
 * A queue with `expiresMs` is deleted after it has been unused for that long. A queue is in use while it has a
 * consumer, including receives, or a blocked pop. Declaring it, changing its settings and counting its messages also
 * count as use. A queue that a Redis push has created is checked in the same way, and deleted only if it is empty.
 */

import { DEAD_LETTERS, isDelayQueue } from '../../../wire/model/names.ts'
import { idleListKeptMs, makePermanent } from '../delivery/transient.ts'
import { type Queue, type State, settingOf } from '../state/state.ts'

/** A poll postpones a queue's expiry by an extra margin: a tenth of the allowed idle time, at most a second. */
const POLL_MARGIN_DIVISOR = 10
const POLL_MARGIN_MS_MAX = 1_000

/** How long the queue may be unused. Undefined if it never expires. */
export function idleMsMaxOf(state: State, queue: Queue): number | undefined {
  const setting =
    state.overrides.size === 0 ? queue.settingsWithPolicies.expiresMs : settingOf(state, queue, 'expiresMs')
  if (queue.name === DEAD_LETTERS || (isDelayQueue(queue.name) && state.rules.routesAfterDelay)) return undefined
  return setting ?? (queue.isTransient ? idleListKeptMs(queue) : undefined)
}

/** Restarts the queue's expiry timer after a use, or stops it while the queue has consumers. */
export function countUse(state: State, queue: Queue): void {
  restartTimer(state, queue, false)
}

/**
 * Restarts a queue's idle expiry after a poll, and adds a margin to it. Further polls within the margin need not
 * restart the expiry, so a node can answer them without a log entry (queries/polls.ts). The margin ensures that the
 * queue does not expire early, even if that node fails.
 */
export function countPoll(state: State, queue: Queue): void {
  restartTimer(state, queue, state.rules.pollsRenewAhead)
}

function restartTimer(state: State, queue: Queue, hasMargin: boolean): void {
  const idleMs = idleMsMaxOf(state, queue)
  if (idleMs === undefined || queue.consumers.size > 0 || queue.deleted) return state.timers.stop(queue.idleExpiry)
  const marginMs = hasMargin ? Math.min(Math.floor(idleMs / POLL_MARGIN_DIVISOR), POLL_MARGIN_MS_MAX) : 0
  state.timers.set(queue.idleExpiry, state.timeMs + marginMs + idleMs)
}

/**
 * Keeps a transient queue (created by a Redis push) from being deleted when idle, because something else now relies on
 * it. The call counts as a use of the queue. It has no effect on other queues.
 */
export function keepList(state: State, queue: Queue | undefined): void {
  if (!queue?.isTransient) return
  makePermanent(state, queue)
  countUse(state, queue)
}
