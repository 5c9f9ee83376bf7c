/** Predicts which log entries take long because they handle many jobs of flows, or many keyed messages (ADR 58). */

import { FrameKind, logHeader } from '../../../wire/frame.ts'
import { hasValidHeader, publishHeader } from '../../../wire/frames/publish-header.ts'
import { readSettleItem, settleItemCount } from '../../../wire/frames/settle.ts'
import { ORDERING_BITS } from '../../../wire/message/attributes.ts'
import { readEntry } from '../entry/entry.ts'
import type { State } from '../state/state.ts'

/** An entry is expensive if it may create or end this many jobs. */
const EXPENSIVE_JOBS_MIN = 2_000
/** An entry is expensive if its transactions and Kafka batches may add this many keyed messages to queues. */
const EXPENSIVE_COPIES_MIN = 16_384

/** Predicts whether the next entry takes long. The prediction affects only the timing of a node, and no state. */
export function isExpensiveEntry(state: State, data: Uint8Array): boolean {
  const hasManyJobs = state.flows.jobs >= EXPENSIVE_JOBS_MIN
  // While there are few jobs, skip parsing an entry that has too few bytes to create many.
  const entry = hasManyJobs || data.length > EXPENSIVE_JOBS_MIN ? readEntry(data) : undefined
  if (entry === undefined) return false
  // A timeout or a lost connection can end all deliveries of a consumer at once.
  const dueMs = state.work.size > 0 ? 0 : state.timers.first?.atMs
  if (hasManyJobs && dueMs !== undefined && dueMs <= entry.stamp.timeMs) return true
  const { view } = entry
  let jobs = 0
  let keyed = 0
  for (let frame = 0; frame < entry.frames; frame++) {
    const at = entry.start(frame)
    const kind = logHeader.kind(view, at)
    if (kind === FrameKind.flow) jobs += logHeader.count(view, at)
    else if (hasManyJobs && kind === FrameKind.node) return true
    else if (hasManyJobs && kind === FrameKind.settle) jobs += settledJobs(state, view, at, entry.end(frame) - at)
    else if (kind === FrameKind.publish || kind === FrameKind.batch)
      keyed += keyedMessages(view, at, entry.end(frame) - at)
  }
  // Routing the messages would cost too much here, so assume that every queue gets them.
  return jobs >= EXPENSIVE_JOBS_MIN || keyed * state.queues.size >= EXPENSIVE_COPIES_MIN
}

/** Counts the messages of an atomic frame with keys or priorities. Other frames stop at the entry's routing budget. */
function keyedMessages(view: DataView, at: number, length: number): number {
  if (!hasValidHeader(view, at, length) || !publishHeader.isAtomic(view, at) || publishHeader.isStoredBatch(view, at))
    return 0
  return publishHeader.attributeBits(view, at) & ORDERING_BITS ? logHeader.count(view, at) : 0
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
