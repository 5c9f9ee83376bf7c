/**
 * The table of flows: trees of jobs in which a parent waits for its children (ADR 55). The messages are in their
 * queues, and the results in the log. tracking.ts, returns.ts and parents.ts have the rules.
 */

import type { JobShape } from '../../../wire/frames/flow.ts'
import { limits } from '../../../wire/limits.ts'
import type { FlowJobState, FlowOmission, FlowOutcome } from '../../../wire/model/flow.ts'
import type { MessageHandle } from '../../../wire/model/queued-message.ts'
import type { ErrorLocation } from '../backlog/message-metadata.ts'
import { Heap } from '../base/heap.ts'
import { generateId, positionFrame, positionMessage } from '../entry/entry.ts'
import type { JobId, LogPosition, ReportedValue } from '../state/results.ts'

/** To find a flow by message id, each session's flows are indexed in blocks of this many sequence numbers. */
const BLOCK_SEQUENCES = 1024

export type ChildResult = ReportedValue | FlowOmission | undefined

export class FlowJob<Queue> implements JobShape {
  readonly flow: Flow<Queue>
  /** The job's number in depth-first order, which is also the number of its message in the frame. */
  readonly number: number
  readonly depth: number
  continues: boolean
  readonly parent: FlowJob<Queue> | undefined
  /** The end (exclusive) of the job's subtree: the depth-first number of its last descendant, plus one. */
  end: number
  /** The name of the queue in which the job runs, or in which it has ended. */
  queueName: string
  /** The queue that holds the job's message or its dead letter. Undefined if there is none. */
  queue: Queue | undefined = undefined
  state: FlowJobState = 'waiting'
  /**
   * How many purges the job's queue had seen when `state` was last set. A later purge may have dropped the job's
   * message. -1 if the checkpoint says that the message was already dropped.
   */
  purgesSeen = 0
  /** The location of the job's message in `queue`. Undefined while the message is in flight. */
  handle: MessageHandle | undefined = undefined
  /** How the job has ended. It is undefined again when the job's dead letter returns to a queue (returns.ts). */
  outcome: FlowOutcome | undefined = undefined
  result: ChildResult = undefined
  /** The consumer id and delivery number while the job is in flight. A restore recomputes both from the consumers. */
  consumer = 0
  delivery = 0
  /** How many of the job's children have not ended yet. */
  unfinished = 0
  /** The job number of the child whose failure makes this job fail, or 0. */
  failedChild = 0
  /** While the descendants of a removed job are being removed: the number of the next one. Otherwise 0. */
  nextRemoval = 0
  /** True if this parent must check its children again before it runs, as after a redrive of it or of a child. */
  mustRecheck = false
  /** True if the job or an ancestor was removed. A job that is still running then ends with that attempt. */
  isCancelled = false
  /** The number of deliveries that have ended without completing the job, and the error of the last failure. */
  attempts = 0
  error: ErrorLocation | undefined = undefined
  /** The job's index in the heap `Flows.due`, or -1. */
  slot = -1

  constructor(flow: Flow<Queue>, { depth, continues }: JobShape, queueName: string) {
    this.flow = flow
    this.number = flow.jobs.length
    this.depth = depth
    this.continues = continues
    this.end = this.number + 1
    this.queueName = queueName
    let parent = flow.jobs.at(-1)
    while (parent !== undefined && parent.depth >= depth) parent = parent.parent
    this.parent = parent
  }

  get isParent(): boolean {
    return this.end > this.number + 1
  }

  get id(): JobId {
    return { session: this.flow.session, sequence: this.flow.sequence + this.number }
  }

  findChild(test: (child: FlowJob<Queue>) => boolean): FlowJob<Queue> | undefined {
    const { jobs } = this.flow
    for (let child = this.number + 1; child < this.end; child = jobs[child]!.end)
      if (test(jobs[child]!)) return jobs[child]
    return undefined
  }

  /**
   * Whether the flow must be kept for this job. That is so if the job has not ended, if it is a dead-lettered parent
   * that may be redriven, or if its descendants are still being removed.
   */
  get keepsFlow(): boolean {
    if (this.isCancelled && this.nextRemoval > 0) return true
    return this.queue !== undefined && (this.outcome === undefined || this.isParent)
  }
}

/** The flow jobs in one queue. A purge only updates the counters here, so it need not visit each dropped job. */
export class JobSet<Queue> extends Set<FlowJob<Queue>> {
  purges = 0
  /** For each job state, the serial number of the last purge that dropped the queue's messages in that state. */
  readonly lastPurge: Record<FlowJobState, number> = { blocked: 0, waiting: 0, delayed: 0, running: 0 }
}

/** A tree of jobs. Its `session` and `sequence` are the message id of its root job. */
export class Flow<Queue> implements JobId {
  readonly id: number
  readonly session: number
  readonly sequence: number
  /** The user that has created the flow. Empty if there is none. */
  readonly creator: string
  /** The user who is charged for the flow's results and for its jobs whose messages are gone. Empty for no user. */
  readonly quotaOwner: string
  readonly jobs: FlowJob<Queue>[] = []
  /** The number of jobs for which the flow must still be kept (`FlowJob.keepsFlow`). */
  active = 0
  resultBytes = 0
  /** The root job's dedup key if it is a unique job, or else empty. A redriven root gets the key back. */
  uniqueKey = ''

  constructor(id: number, { session, sequence }: JobId, creator: string, quotaOwner: string) {
    this.id = id
    this.session = session
    this.sequence = sequence
    this.creator = creator
    this.quotaOwner = quotaOwner
  }
}

/** Computes a flow's id from the log position of any of its messages. The flow need not exist. */
export function flowIdAt({ index, position }: LogPosition): number {
  return generateId(index, positionFrame(position))
}

function blockKey(session: number, sequence: number): string {
  return `${session}-${Math.floor(sequence / BLOCK_SEQUENCES)}`
}

export class Flows<Queue> {
  /** The flows, in the order of their ids. */
  readonly byId = new Map<number, Flow<Queue>>()
  readonly #byBlock = new Map<string, Set<Flow<Queue>>>()
  jobs = 0
  /** The parents whose last child completed while the current log entry was applied. Empty between entries. */
  readonly unblocked: FlowJob<Queue>[] = []
  /** The parents to process because a child has ended or the parent was removed, in log order. */
  readonly due = new Heap<FlowJob<Queue>>(
    {
      of: ({ slot }) => slot,
      set(job, slot) {
        job.slot = slot
      },
    },
    (a, b) => (a.flow.id - b.flow.id || a.number - b.number) < 0,
  )

  /** The number of running or pending sweeps over all flows. Large purges, deletions and redrives request one. */
  sweeps = 0
  /** The id of the last flow that the running sweep has visited, or 0. */
  sweptId = 0
  #unswept: Iterator<Flow<Queue>, undefined> | undefined

  get hasWork(): boolean {
    return this.unblocked.length + this.due.size + this.sweeps > 0
  }

  /** Schedules a sweep over all flows. A running sweep finishes first, so repeated purges cannot starve any flow. */
  requestSweep(): void {
    this.sweeps = this.sweptId === 0 ? 1 : 2
  }

  /** Returns the next flow that the current sweep must visit. After the last flow, ends the sweep. */
  nextToSweep(): Flow<Queue> | undefined {
    this.#unswept ??= this.byId.values()
    let flow = this.#unswept.next().value
    // Skip the flows that were already visited, since restoring a checkpoint restarts the iterator.
    while (flow !== undefined && flow.id <= this.sweptId) flow = this.#unswept.next().value
    if (flow === undefined) this.#endSweep(this.sweeps - 1)
    else this.sweptId = flow.id
    return flow
  }

  #endSweep(remaining: number): void {
    this.sweeps = remaining
    this.sweptId = 0
    this.#unswept = undefined
  }

  add(flow: Flow<Queue>): void {
    const key = blockKey(flow.session, flow.sequence)
    this.byId.set(flow.id, flow)
    this.#byBlock.set(key, (this.#byBlock.get(key) ?? new Set<Flow<Queue>>()).add(flow))
  }

  /** Adds the flow's next job in depth-first order. */
  addJob(flow: Flow<Queue>, shape: JobShape, queueName: string): FlowJob<Queue> {
    const job = new FlowJob(flow, shape, queueName)
    for (let above = job.parent; above !== undefined; above = above.parent) above.end = job.end
    flow.jobs.push(job)
    this.jobs++
    return job
  }

  delete(flow: Flow<Queue>): void {
    const key = blockKey(flow.session, flow.sequence)
    const block = this.#byBlock.get(key)!
    block.delete(flow)
    if (block.size === 0) this.#byBlock.delete(key)
    this.byId.delete(flow.id)
    this.jobs -= flow.jobs.length
    if (this.jobs === 0) this.#endSweep(0)
  }

  at(queue: Queue, message: LogPosition): FlowJob<Queue> | undefined {
    const job = this.byId.get(flowIdAt(message))?.jobs[positionMessage(message.position)]
    return job?.queue === queue ? job : undefined
  }

  /** Finds a job by the id of its message, for queries. */
  find({ session, sequence }: JobId): FlowJob<Queue> | undefined {
    for (let back = 0; back < limits.jobsPerFlowMax + BLOCK_SEQUENCES; back += BLOCK_SEQUENCES) {
      for (const flow of this.#byBlock.get(blockKey(session, sequence - back)) ?? []) {
        const number = sequence - flow.sequence
        if (number >= 0 && number < flow.jobs.length) return flow.jobs[number]
      }
    }
    return undefined
  }
}
