/** Blocks a redriven parent again, so that it does not overtake the children that are redriven with it. */

import { type MessageRange, partOf } from '../backlog/order-key.ts'
import { block, enqueue } from '../delivery/enqueue.ts'
import { forgetFailures } from '../delivery/results.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Queue, State } from '../state/state.ts'
import { type FlowJob, flowIdAt } from './table.ts'
import { isDropped, isInOwnQueue } from './tracking.ts'

/** Enqueues redriven messages. A parent with a child that has not completed is blocked, and is due for a check. */
export function enqueueRedriven(context: ApplyContext, queue: Queue, range: MessageRange): void {
  const { state } = context
  if (range.metadata?.isDead || !state.flows.byId.has(flowIdAt(range))) return enqueue(context, queue, range)
  for (let i = 0; i < range.count; i++) {
    const message = partOf(range, i, 1)
    const job = state.flows.at(queue, message)
    if (job !== undefined && hasChild(job, ({ outcome }) => outcome !== 'completed')) {
      forgetFailures(state, queue, message)
      block(state, queue, message, undefined)
      job.failedChild = 0
      state.flows.due.put(job)
    } else enqueue(context, queue, message)
  }
}

/**
 * Whether a redriven parent must stay blocked. It waits for a dead child only while a redrive may bring that child back,
 * since it would otherwise wait forever.
 */
export function awaitsChild({ redrives }: State, parent: FlowJob<Queue>): boolean {
  const sources = new Set<Queue | undefined>()
  for (const { queue, isDone, isMove } of redrives.values()) if (!isDone && !isMove) sources.add(queue)
  return hasChild(parent, (child) => isDropped(child) || isInOwnQueue(child) || sources.has(child.queue))
}

function hasChild({ flow: { jobs }, number, end }: FlowJob<Queue>, test: (child: FlowJob<Queue>) => boolean): boolean {
  for (let child = number + 1; child < end; child = jobs[child]!.end) if (test(jobs[child]!)) return true
  return false
}
