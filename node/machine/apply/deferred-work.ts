/**
 * Unfinished work: what frames and timers begin and one entry may be too small for. It is done in the order in which it began, right after the frame
 * that began it. It stops at the entry's bound, so that no detach or deletion, however large, stalls a replica. While some is left, the machine asks
 * for the next entry at once (`Machine.nextTimerMs`).
 */
import { cancelConsumer, finishReturn } from '../lifecycle/consumers.ts'
import { deleteNextExclusive, detachNext } from '../lifecycle/sessions.ts'
import type { Step } from '../state/apply-context.ts'
import type { Queue, SubjectOf, Work, WorkType } from '../state/state.ts'

/** Does one unit of each kind of work and pays for it with `step.work`. Returns whether there is more to do. */
const rules: { readonly [T in WorkType]: (step: Step, about: SubjectOf<T>) => boolean } = {
  return(step, consumer) {
    step.work -= 1 + finishReturn(step, consumer)
    return false
  },
  cancelConsumers(step, queue) {
    step.work--
    return cancelNext(step, queue)
  },
  deleteExclusive(step, session) {
    step.work--
    return deleteNextExclusive(step.state, session)
  },
  detachBoot(step, boot) {
    step.work--
    return detachNext(step, boot)
  },
}

export function continueWork(step: Step): void {
  const { work } = step.state
  for (let item = work.first; item !== undefined && step.work > 0; item = work.first) {
    if (!doUnit(step, item)) work.shift()
  }
}

function doUnit<T extends WorkType>(step: Step, { type, about }: Work & { readonly type: T }): boolean {
  return rules[type](step, about as SubjectOf<T>)
}

function cancelNext(step: Step, queue: Queue): boolean {
  for (const consumer of queue.consumers.values()) {
    cancelConsumer(step, consumer)
    return queue.consumers.size > 0
  }
  return false
}
