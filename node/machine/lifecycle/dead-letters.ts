/** Deletes the dead letters that came from one queue, so that its team can free its quota in a shared dead-letter queue. */
import type { DeathReason } from '../../../wire/frames/deliver.ts'
import { hasKey } from '../backlog/keyed-messages.ts'
import type { MessageRange } from '../backlog/order-key.ts'
import { TIMER_COMMAND_WORK } from '../base/constants.ts'
import { watchRemoval } from '../delivery/dispatch.ts'
import { dropJobsOf } from '../flows/tracking.ts'
import type { Queue, State } from '../state/state.ts'

/** The most work that one command may spend on deleting dead letters. A dead letter costs one unit. */
export const PURGE_WORK_MAX = 4096
/**
 * The work units for deleting a dead letter with an ordering key. It must be searched for among that key's messages.
 */
const KEYED_WORK = 32

export interface DeadLetterChoice {
  readonly origin: string
  readonly reason: DeathReason | undefined
  readonly max: number
  readonly isAllowed: (letter: MessageRange) => boolean
}

/**
 * Deletes the oldest ready dead letters that came from the queue `origin`, and returns their number. It stops after
 * `max` dead letters, at the first one that the user may not delete, or when the command's budget is used up.
 */
export function purgeDeadLetters(state: State, queue: Queue, choice: DeadLetterChoice): number {
  const { origin, reason, max, isAllowed } = choice
  let [count, work] = [0, 0]
  while (count < max && work < PURGE_WORK_MAX) {
    const first = queue.backlog.deadLetters?.firstOf(origin, reason)
    if (first === undefined || !isAllowed(first)) break
    const range = queue.backlog.takeDeadLetters(origin, reason, Math.min(max - count, PURGE_WORK_MAX - work))
    state.recorder?.left(queue, range, 'purged')
    dropJobsOf(state, queue, range)
    count += range.count
    work += hasKey(range.metadata) ? KEYED_WORK : range.count
  }
  state.totals.dropped += count
  state.workUnits += work * TIMER_COMMAND_WORK
  if (count > 0) watchRemoval(state, queue)
  return count
}
