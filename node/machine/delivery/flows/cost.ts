/**
 * Estimates the work on jobs of flows (ADR 58). Plain messages expire or move in ranges, while each job has a row to
 * update, and a failed parent has a record of its own.
 */

import { FrameKind, logHeader } from '../../../../wire/frame.ts'
import { readSettleItem, settleItemCount } from '../../../../wire/frames/settle.ts'
import { FLOW_JOB_WORK, TIMER_WORK_MAX } from '../../base/constants.ts'
import { readEntry } from '../../entry/entry.ts'
import type { Queue, State } from '../../state/state.ts'

/** An entry is expensive if it may create or end this many jobs. */
const EXPENSIVE_JOBS_MIN = 2_000

/** Lets `handle` process as many messages of the queue as `most` units of work allow, and returns the work done. */
export function withJobCost({ flowJobs }: Queue, most: number, handle: (count: number) => number): number {
  // A few jobs, as in a shared dead-letter queue, must not slow the other messages down.
  const cost = (flowJobs?.size ?? 0) * FLOW_JOB_WORK > TIMER_WORK_MAX ? FLOW_JOB_WORK : 1
  return cost * handle(Math.ceil(most / cost))
}

/** Predicts whether the next entry takes long. The prediction affects only the timing of a node, and no state. */
export function isExpensiveEntry(state: State, data: Uint8Array): boolean {
  const hasManyJobs = state.flows.jobs >= EXPENSIVE_JOBS_MIN
  // A new job takes more than one byte, so most entries need not be read.
  const entry = hasManyJobs || data.length > EXPENSIVE_JOBS_MIN ? readEntry(data) : undefined
  if (entry === undefined) return false
  // A timeout or a lost connection can end all deliveries of a consumer at once.
  const dueMs = state.work.size > 0 ? 0 : state.timers.first?.atMs
  if (hasManyJobs && dueMs !== undefined && dueMs <= entry.stamp.timeMs) return true
  const { view } = entry
  let jobs = 0
  for (let frame = 0; frame < entry.frames; frame++) {
    const at = entry.start(frame)
    const kind = logHeader.kind(view, at)
    if (kind === FrameKind.flow) jobs += logHeader.count(view, at)
    else if (hasManyJobs && kind === FrameKind.node) return true
    else if (hasManyJobs && kind === FrameKind.settle) jobs += settledJobs(state, view, at, entry.end(frame) - at)
  }
  return jobs >= EXPENSIVE_JOBS_MIN
}

function settledJobs({ sessions }: State, view: DataView, at: number, length: number): number {
  const consumers = sessions.get(logHeader.session(view, at))?.consumers
  const items = settleItemCount(view, at, length, true, true) ?? 0
  let jobs = 0
  for (let i = 0; i < items; i++) {
    const { consumer, count } = readSettleItem(view, at, i)
    jobs += Math.min(count, consumers?.get(consumer)?.queue.flowJobs?.size ?? 0)
  }
  return jobs
}
