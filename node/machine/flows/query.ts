/** Describes the flow that a message belongs to. */

import type { FlowPage, FlowRow } from '../../../wire/model/flow.ts'
import type { JobId, LogPosition } from '../state/results.ts'
import type { State } from '../state/state.ts'
import type { ChildResult } from './table.ts'
import { isDropped, isInOwnQueue } from './tracking.ts'

/** A page ends at this many jobs, or when their results have this many bytes. */
const PAGE_JOBS_MAX = 2_000
const PAGE_BYTES_MAX = 1024 * 1024
/** The size assumed for each error and its stack trace in a page, since the state does not know the real size. */
const ERROR_BYTES = 16_384

/** A page of jobs whose results and errors are log positions, which the caller still has to read. */
export interface StoredFlowPage extends Omit<FlowPage, 'jobs'> {
  readonly jobs: (Omit<FlowRow, 'value' | 'omitted' | 'error'> & {
    readonly value: ChildResult
    readonly error?: LogPosition | undefined
  })[]
}

/**
 * Returns a page of jobs, from the job number `from` on: the whole flow of the job `id` ('flow'), only that job
 * ('job'), or its children with their results ('childResults'). Returns undefined unless the job is in the queue
 * `name`. For 'flow' and 'job', it is enough that the job has ended in that queue.
 */
export function flowPageOf(
  { flows }: State,
  what: 'flow' | 'job' | 'childResults',
  name: string,
  id: JobId,
  from: number,
): StoredFlowPage | undefined {
  const named = flows.find(id)
  const hasResults = what === 'childResults'
  if (named === undefined || (named.queue?.name !== name && (hasResults || named.queueName !== name))) return undefined
  const { flow, continues } = named
  const jobs: StoredFlowPage['jobs'] = []
  const span = what === 'job' ? ([named.number, named.number + 1] as const) : ([0, flow.jobs.length] as const)
  const [first, end] = hasResults ? [named.number + 1, named.end] : span
  for (let number = Math.max(first, from), bytes = 0; number < end; number++) {
    const job = flow.jobs[number]!
    if (hasResults && job.parent !== named) continue
    if (jobs.length === PAGE_JOBS_MAX || bytes >= PAGE_BYTES_MAX) return { jobs, continues, next: String(number) }
    const value = hasResults ? job.result : undefined
    const state = isInOwnQueue(job) && !isDropped(job) ? job.state : (job.outcome ?? 'removed')
    const row = { sequence: flow.sequence + number, depth: job.depth, queue: job.queueName, state, value }
    const { attempts, error } = job
    const isGone = state !== 'completed' && (job.queue === undefined || isDropped(job))
    const failure = state !== 'completed' && (attempts > 0 ? { attempts, error } : hasResults && { error })
    jobs.push(isGone || failure ? { ...row, ...failure, ...(isGone && { isGone }) } : row)
    if (typeof value === 'object') bytes += value.bytes
    else if (hasResults && error !== undefined) bytes += ERROR_BYTES
  }
  const isDeadParent = what === 'job' && named.isParent && named.queue !== undefined && !isInOwnQueue(named)
  const deadLetterQueue = isDeadParent && { deadLetterQueue: named.queue!.name }
  return { jobs, continues, ...deadLetterQueue, ...(named.nextRemoval > 0 && { isRemoving: true }) }
}
