/**
 * Deferred work: work that a frame or timer starts and that may be too large for one entry. It runs in FIFO order,
 * directly after the frame that started it. It stops at the entry's budget, so that no detach or deletion, however
 * large, stalls a replica. While work remains, the next entry is due at once (`Machine.nextTimerMs`).
 */
import { cancelConsumer, finishReturn } from '../lifecycle/consumers.ts'
import { deleteNextExclusive, detachNext } from '../lifecycle/sessions.ts'
import type { Step } from '../state/apply-context.ts'
import type { Queue, SubjectOf, Work, WorkType } from '../state/state.ts'

/** Each rule does one unit of work and charges it to `context.work`. Returns whether there is more to do. */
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
