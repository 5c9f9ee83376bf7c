/**
 * Deferred work: work that a frame or timer starts and that may be too large for one entry. It runs in FIFO order,
 * directly after the frame that started it. It stops at the entry's budget, so that no detach or deletion, however
 * large, stalls a replica. While work remains, the next entry is due at once (`Machine.nextTimerMs`).
 */
import { cancelConsumer, finishReturn } from '../lifecycle/consumers.ts'
import { recheckPermissions } from '../lifecycle/revocation.ts'
import { deleteNextExclusive, detachNext } from '../lifecycle/sessions.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Queue, SubjectOf, Work, WorkType } from '../state/state.ts'

/**
 * The handler for each kind of deferred work. A handler does one unit of work, counts it toward the entry's budget
 * (`context.work`), and returns whether there is more to do.
 */
const rules: { readonly [T in WorkType]: (context: ApplyContext, about: SubjectOf<T>) => boolean } = {
  return(context, consumer) {
    context.work -= 1 + finishReturn(context, consumer)
    return false
  },
  cancelConsumers(context, queue) {
    context.work--
    return cancelNext(context, queue)
  },
  deleteExclusive(context, session) {
    context.work--
    return deleteNextExclusive(context.state, session)
  },
  detachBoot(context, boot) {
    context.work--
    return detachNext(context, boot)
  },
  recheckPermissions(context, queue) {
    const before = context.state.workUnits
    recheckPermissions(context, queue)
    context.work -= 1 + context.state.workUnits - before
    return false
  },
}

export function continueWork(context: ApplyContext): void {
  const { work } = context.state
  for (let item = work.first; item !== undefined && context.work > 0; item = work.first) {
    if (!doUnit(context, item)) work.shift()
  }
}

function doUnit<T extends WorkType>(context: ApplyContext, { type, about }: Work & { readonly type: T }): boolean {
  return rules[type](context, about as SubjectOf<T>)
}

function cancelNext(context: ApplyContext, queue: Queue): boolean {
  for (const consumer of queue.consumers.values()) {
    cancelConsumer(context, consumer)
    return queue.consumers.size > 0
  }
  return false
}
