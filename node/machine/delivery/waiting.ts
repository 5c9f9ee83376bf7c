/** Finds and removes a single message that is not in flight. */
import type { MessageHandle } from '../../../wire/model/queued-message.ts'
import type { MessageRange } from '../backlog/order-key.ts'
import type { Found } from '../backlog/single-message.ts'
import type { Queue, State } from '../state/state.ts'
import { endReservation, watchRemoval } from './dispatch.ts'

/** `retrying`: the message was requeued with a delay. `pending`: it was published for later, and is not enqueued yet. */
export type Waiting = { readonly is: 'ready' | 'possiblePoison' | 'retrying' | 'pending' | 'blocked' } & Found

export function rangeOfHandle({ index, position, orderIndex = 0, orderNumber = 0 }: MessageHandle): MessageRange {
  return { index, position, count: 1, attempts: 0, orderIndex, orderNumber, metadata: undefined }
}

/** Takes a message that is not in flight out of the queue. The caller updates the totals. */
export function removeWaiting(state: State, queue: Queue, message: Waiting): void {
  message.remove()
  if (message.is === 'possiblePoison' || message.is === 'retrying') queue.backlog.release(message.range.metadata, 1)
  afterChange(state, queue)
}

/** Call it after a message was removed or promoted, since other messages may be due first now. */
export function afterChange(state: State, queue: Queue): void {
  const { backlog, release, schedule } = queue
  if (backlog.possiblePoison === 0) endReservation(state, queue)
  if (backlog.dueMs === Number.POSITIVE_INFINITY) state.timers.stop(release)
  else state.timers.set(release, backlog.dueMs)
  if (backlog.scheduledMs === Number.POSITIVE_INFINITY) state.clockTimers.stop(schedule)
  watchRemoval(state, queue)
}
