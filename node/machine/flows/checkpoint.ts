/**
 * The flows in a checkpoint. A flow starts with this header, which is repeated if the flow continues in a new chunk:
 *
 *     id | session | sequence | creator | quota owner | sweeps | sweptId
 *
 * `sweeps` and `sweptId` belong to the table of all flows, and are the same in every header. Since machine version 7,
 * the header ends with the root job's dedup key (`Flow.uniqueKey`). One row per job follows, in depth-first order:
 *
 *     depth | continues | name of its queue, or empty if as in the row before | 1 + outcome, or 0 |
 *     1 + index in `flowOmissions`, or 0 and the result (results.ts) |
 *     since machine version 7: whether it must check its children again | whether it is cancelled | attempts | error |
 *     failedChild | nextRemoval | whether it is due | id of the queue with its message, or 0 | whether it is dropped |
 *     state | handle
 *
 * `state` is stored only if a queue has the job's message and the job is not dropped. `handle` is stored only if, in
 * addition, the job is not running. A handle has this layout:
 *
 *     orderIndex | orderNumber | level | dueMs | whether it has a key | key | whether it has a list | list
 */

import { mayFollow } from '../../../wire/frames/flow.ts'
import { defaults, limits } from '../../../wire/limits.ts'
import { type FlowOmission, flowJobStates, flowOmissions, flowOutcomes } from '../../../wire/model/flow.ts'
import type { MessageHandle } from '../../../wire/model/queued-message.ts'
import type { ChunkReader } from '../checkpoint/format/chunk-reader.ts'
import type { ChunkWriter } from '../checkpoint/format/chunk-writer.ts'
import { ensure, present } from '../checkpoint/format/errors.ts'
import { readError, readValue, writeError, writeValue } from '../checkpoint/queues/results.ts'
import type { Restoration } from '../checkpoint/restore.ts'
import { ListRows, TABLE_WORK } from '../checkpoint/rows.ts'
import type { Sections } from '../checkpoint/table.ts'
import { entryIndexOf, messagePosition } from '../entry/entry.ts'
import type { LiveMessages } from '../entry/live-messages.ts'
import type { ReportedValue } from '../state/results.ts'
import { Queue } from '../state/state.ts'
import { countFlowUsage, keepResult } from './child-results.ts'
import { Flow, type FlowJob } from './table.ts'
import { isDropped, jobsOfConsumer, setQueue } from './tracking.ts'

/** A placeholder queue for restored jobs whose own queue was deleted, and so may be missing from the checkpoint. */
const deletedQueue = Object.assign(new Queue(0, '', false, undefined), { deleted: true })

export const flowSections = {
  flows: {
    *snapshot({ state, references, steps }) {
      const { resumesFlows } = state.rules
      for (const { id, session, sequence, creator, quotaOwner, uniqueKey, jobs } of state.flows.byId.values()) {
        const rows: JobSnapshot[] = []
        for (const job of jobs) {
          rows.push(snapshotJob(job))
          if (steps.count()) yield undefined
        }
        yield new ListRows(
          [
            id,
            session,
            sequence,
            creator,
            quotaOwner,
            state.flows.sweeps,
            state.flows.sweptId,
            ...(resumesFlows ? [uniqueKey] : []),
          ],
          rows.length,
          (row) => rows[row]!,
          (out, job, previous) => writeJob(out, job, previous, references, resumesFlows),
        )
      }
    },
    restore(from, rows, into) {
      const { flows } = into.state
      const [id, session, sequence] = [from.integer(), from.integer(), from.integer()]
      const [creator, quotaOwner] = [from.text(), from.text()]
      flows.sweeps = from.integer()
      flows.sweptId = from.integer()
      if (!flows.byId.has(id)) flows.add(new Flow(id, { session, sequence }, creator, quotaOwner))
      if (into.state.rules.resumesFlows) flows.byId.get(id)!.uniqueKey = from.text()
      for (let row = 0; row < rows; row++) restoreJob(from, flows.byId.get(id)!, into)
    },
  },
} satisfies Sections

type JobSnapshot = ReturnType<typeof snapshotJob>

function snapshotJob(job: FlowJob<Queue>) {
  const { depth, continues, queueName, outcome, result, failedChild, nextRemoval, slot, queue, state, handle } = job
  const queueId = queue === undefined || queue.deleted ? 0 : queue.id
  const dropped = isDropped(job)
  return {
    depth,
    continues,
    queueName,
    outcome,
    result,
    failedChild,
    nextRemoval,
    slot,
    queueId,
    dropped,
    state,
    handle,
    mustRecheck: job.mustRecheck,
    isCancelled: job.isCancelled,
    attempts: job.attempts,
    error: job.error,
  }
}

function writeJob(
  out: ChunkWriter,
  job: JobSnapshot,
  previous: JobSnapshot | undefined,
  references: LiveMessages,
  resumesFlows: boolean,
): void {
  out.number(job.depth)
  out.number(Number(job.continues))
  out.text(job.queueName === previous?.queueName ? '' : job.queueName)
  out.number(job.outcome === undefined ? 0 : 1 + flowOutcomes.indexOf(job.outcome))
  const omission = 1 + flowOmissions.indexOf(job.result as FlowOmission)
  out.number(omission)
  if (omission === 0) writeValue(out, job.result as ReportedValue | undefined, references)
  if (resumesFlows) {
    for (const number of [Number(job.mustRecheck), Number(job.isCancelled), job.attempts]) out.number(number)
    writeError(out, job.error, references)
  }
  for (const number of [job.failedChild, job.nextRemoval, Number(job.slot >= 0), job.queueId, Number(job.dropped)])
    out.number(number)
  out.count(2 * TABLE_WORK)
  if (job.queueId === 0 || job.dropped) return
  out.number(flowJobStates.indexOf(job.state))
  if (job.handle !== undefined) writeHandle(out, job.handle)
}

function restoreJob(from: ChunkReader, flow: Flow<Queue>, { state, references, queues }: Restoration): void {
  const previous = flow.jobs.at(-1)
  const shape = { depth: from.integer(), continues: from.flag() }
  ensure(mayFollow(previous, shape.depth), 'a flow is not a tree')
  const job = state.flows.addJob(flow, shape, from.text() || present(previous, 'job').queueName)
  const outcome = from.integer()
  if (outcome > 0) job.outcome = present(flowOutcomes[outcome - 1], 'outcome of a job')
  else if (job.parent !== undefined) job.parent.unfinished++
  const omission = from.integer()
  keepResult(
    state,
    job,
    omission === 0 ? readValue(from, references) : present(flowOmissions[omission - 1], 'omission'),
  )
  if (state.rules.resumesFlows) {
    job.mustRecheck = from.flag()
    job.isCancelled = from.flag()
    job.attempts = from.integer()
    job.error = readError(from, references)
  }
  job.failedChild = from.integer()
  job.nextRemoval = from.integer()
  if (from.flag()) state.flows.due.put(job)
  const [queue, dropped] = [from.integer(), from.flag()]
  if (queue === 0 && !dropped) return countFlowUsage(state, flow, 1, 0)
  if (queue === 0) job.queue = deletedQueue
  else setQueue(job, present(queues.get(queue), 'queue'))
  if (dropped) {
    job.purgesSeen = -1
    return
  }
  job.state = present(flowJobStates[from.integer()], 'state of a job')
  if (job.state !== 'running') job.handle = readHandle(from, job)
}

function writeHandle(out: ChunkWriter, handle: MessageHandle): void {
  const { orderIndex = 0, orderNumber = 0, level = defaults.priority, dueMs = 0, key, list } = handle
  for (const number of [orderIndex, orderNumber, level, dueMs]) out.number(number)
  for (const text of [key, list]) {
    out.number(Number(text !== undefined))
    if (text !== undefined) out.text(text)
  }
}

function readHandle(from: ChunkReader, { flow, number }: FlowJob<Queue>): MessageHandle {
  return {
    index: entryIndexOf(flow.id),
    position: messagePosition(flow.id % limits.entryFramesMax, number),
    orderIndex: from.integer(),
    orderNumber: from.integer(),
    level: from.integer(),
    dueMs: from.number(),
    ...(from.flag() && { key: from.text() }),
    ...(from.flag() && { list: from.text() }),
  }
}

/** The last step of restoring flows. Links running jobs to their deliveries, and counts each flow's active jobs. */
export function finishFlows({ state }: Restoration): void {
  for (const consumer of state.consumers.values()) {
    for (const [job, row] of jobsOfConsumer(state, consumer))
      Object.assign(job, { consumer: consumer.id, delivery: consumer.open.deliveryAt(row) })
  }
  for (const flow of state.flows.byId.values()) {
    for (const { keepsFlow, failedChild, nextRemoval, end } of flow.jobs) {
      ensure(failedChild < end && nextRemoval < end, 'a job refers to one that is not its descendant')
      if (keepsFlow) flow.active++
    }
  }
}
