/** Answers the queries about jobs, with their values from the log. waits.ts has the waits for results. */

import type { Clock, Entry } from '../../../../raft/index.ts'
import { MeshError } from '../../../../wire/errors.ts'
import { viewOf } from '../../../../wire/frame.ts'
import type { HandlerError } from '../../../../wire/frames/error-table.ts'
import type { JobReports } from '../../../../wire/frames/job-reports.ts'
import type { QueryRequest } from '../../../../wire/frames/queries.ts'
import { settleReports } from '../../../../wire/frames/settle.ts'
import { encodeMessage } from '../../../../wire/message/message.ts'
import type { FlowPage, FlowRow } from '../../../../wire/model/flow.ts'
import { type JobChange, type JobRow, LISTED_JOBS_MAX } from '../../../../wire/model/job.ts'
import { queueNameProblem } from '../../../../wire/model/names.ts'
import type { MessageRef } from '../../../../wire/model/queued-message.ts'
import { runInSlices } from '../../../base/time-slice.ts'
import {
  type Machine,
  positionFrame,
  positionMessage,
  type QueueJobs,
  REPORTS_AT,
  StoredFrame,
  type StoredJob,
} from '../../../machine/index.ts'
import { type BodyReader, MessageReader } from '../../../replica/body-reader.ts'
import { withErrorText } from '../../dead-letter-info.ts'
import { type JobOutcome, revisionOf } from './waits.ts'

/** The answer to the query `jobs` gets no further jobs once their results and progress values total this many bytes. */
const LIST_BYTES_MAX = 1024 * 1024

/** The most job errors in one page of a flow. They are limited because each may need a disk read. */
const ERRORS_PER_PAGE_MAX = 100

type Jobs = Pick<Machine, 'queues'>

export class JobReads {
  readonly #machine: Jobs
  readonly #bodies: BodyReader
  readonly #clock: Pick<Clock, 'defer'>
  /**
   * A cache of decoded job reports (results and progress). For each log entry, it has the reports of the most recently
   * read settle frame. It helps because jobs that ended together are usually read together.
   */
  readonly #frames = new WeakMap<Entry, { readonly number: number; readonly reports: JobReports | undefined }>()

  constructor(machine: Jobs, bodies: BodyReader, clock: Pick<Clock, 'defer'>) {
    this.#machine = machine
    this.#bodies = bodies
    this.#clock = clock
  }

  /**
   * Answers two queries. `job` gets a row for each requested job. `jobs` gets the running jobs, followed by the latest
   * results. If the query has waited for its job to end, `outcome` says how the job ended.
   */
  async read(what: 'job' | 'jobs', query: QueryRequest<'job'>, outcome?: JobOutcome): Promise<JobRow[]> {
    if (typeof outcome === 'object') return [await this.#withValue(outcome)]
    const rows: JobRow[] = []
    let bytes = 0
    const { name = '', messages: refs = [] } = query
    const jobs = refs.some((ref) => 'dedupId' in ref)
      ? await this.#withDedupIds(name, refs)
      : select(what, this.#jobsOf(name), query)
    for (const job of jobs) {
      if (bytes >= LIST_BYTES_MAX) break
      const row = await this.#withValue(job)
      rows.push(row)
      bytes += row.value?.length ?? 0
    }
    if (outcome === 'gone' && rows.length === 0) throw noResult(query.name!)
    return rows
  }

  /** Answers the query `jobChange`, whose wait has ended with `outcome`. */
  async readChange({ name = '', message }: QueryRequest<'jobChange'>, outcome?: JobOutcome): Promise<JobChange> {
    if (typeof outcome === 'object') return { ...(await this.#withValue(outcome)), revision: revisionOf(outcome) }
    if (message === undefined) throw new MeshError('Validation', 'the query names no message')
    // This throws if the queue is gone, or keeps no results.
    this.#jobsOf(name)
    return outcome ?? 'same'
  }

  /** The answer is null if the queue has no such job of a flow. */
  async readFlow(
    what: 'flow' | 'childResults',
    { name = '', message: id, after = '0', max }: QueryRequest<'flow'>,
    permissions?: Record<'seesQueue' | 'reads', (queue: string) => boolean>,
  ): Promise<FlowPage | null> {
    if (id === undefined) throw new MeshError('Validation', 'the query names no message')
    if (!/^\d{1,9}$/.test(after)) throw new MeshError('Validation', 'after is not the cursor of a page')
    const part = max === 1 && after === '0' ? 'job' : 'flow'
    const page = this.#machine.queues.flowPage(what === 'flow' ? part : 'childResults', name, id, Number(after))
    if (page === undefined) return null
    const jobs: FlowRow[] = []
    let errors = 0
    for (const { sequence, depth, queue, state, attempts, isGone, value, error: location } of page.jobs) {
      // The query `childResults` shows errors without a permission for the children's queues. A parent job may read its
      // children's errors, just as it may read their results.
      const isShown =
        location && (what === 'childResults' || (permissions?.reads(queue) && errors++ < ERRORS_PER_PAGE_MAX))
      // Read the jobs' errors one after another, so that only one log entry is in memory at a time.
      const { error, errorName, errorStack } = (isShown && (await this.#errorAt(location))) || {}
      const row = { sequence, depth, state, queue: permissions?.seesQueue(queue) === false ? '' : queue }
      if (state !== 'completed')
        Object.assign(row, attempts && { attempts }, isGone && { isGone }, error !== undefined && { error })
      if (state !== 'completed' && what === 'childResults')
        Object.assign(row, errorName && { errorName }, errorStack && { errorStack })
      if (typeof value === 'string') jobs.push({ ...row, omitted: value })
      else jobs.push(value === undefined ? row : Object.assign(row, await this.#valueAt(value)))
    }
    return { ...page, jobs }
  }

  /** The second dedup id is tried only if the first names no job. */
  async #withDedupIds(name: string, refs: readonly MessageRef[]): Promise<StoredJob[]> {
    for (const ref of refs.slice(0, 2)) {
      const jobs = 'dedupId' in ref ? await this.#withDedupId(name, ref.dedupId) : []
      if (jobs.length > 0) return jobs
    }
    return []
  }

  async #withDedupId(name: string, dedupId: string): Promise<StoredJob[]> {
    const finding = this.#machine.queues.withDedupId(name, dedupId, {})
    const ids = finding === undefined ? [] : await runInSlices(this.#clock, finding)
    if (ids.length > LISTED_JOBS_MAX)
      throw new MeshError(
        'LimitExceeded',
        `more than ${LISTED_JOBS_MAX} messages have this dedup id; name the job by its id`,
      )
    const jobs = this.#jobsOf(name)
    return ids.flatMap((id) => jobs.result(id) ?? jobs.running(1, id))
  }

  #jobsOf(name: string): QueueJobs {
    const jobs = this.#machine.queues.jobs(name)
    if (jobs !== undefined) return jobs
    if (this.#machine.queues.get(name) === undefined) {
      throw new MeshError('NotFound', queueNameProblem(name) ?? `there is no queue '${name}'`)
    }
    throw new MeshError('Precondition', `the queue '${name}' keeps no results: declare it with the setting results`)
  }

  async #errorAt({ index, position }: NonNullable<StoredJob['error']>): Promise<HandlerError | undefined> {
    const entry = await this.#bodies.entryAt(index)
    return entry && new MessageReader().readError(entry, position)
  }

  async #withValue({ value, error, ...job }: StoredJob): Promise<JobRow> {
    if (error !== undefined) {
      const read = await this.#errorAt(error)
      if (job.child !== undefined) return { ...job, child: withErrorText(job.child, read) }
      return read === undefined ? { ...job, omitted: 'unreadable' } : { ...job, value: encodeMessage(read, undefined) }
    }
    return value === undefined ? job : Object.assign(job, await this.#valueAt(value))
  }

  async #valueAt(location: NonNullable<StoredJob['value']>): Promise<Pick<JobRow, 'value' | 'omitted'>> {
    if (typeof location !== 'object') return { omitted: location }
    const entry = await this.#bodies.entryAt(location.index)
    const reports = entry && this.#reportsOf(entry, positionFrame(location.position))
    const value = reports?.get(positionMessage(location.position) - REPORTS_AT)?.value
    // The value is copied, because a view would keep the whole log entry in memory.
    return value === undefined ? { omitted: 'unreadable' } : { value: new Uint8Array(value) }
  }

  #reportsOf(entry: Entry, number: number): JobReports | undefined {
    const last = this.#frames.get(entry)
    if (last?.number === number) return last.reports
    const view = viewOf(entry.data)
    const frame = StoredFrame.find(entry.data, view, number)
    const reports = frame && settleReports(view, frame.at)
    this.#frames.set(entry, { number, reports })
    return reports
  }
}

function noResult(queue: string): MeshError {
  const causes =
    'the job has left it without one (it expired, or was removed, purged, moved or dropped), or was never in it'
  const deleted = 'or results.ttlMs or results.max has deleted the result'
  return new MeshError('NoResult', `the queue '${queue}' has neither the job nor its result: ${causes}, ${deleted}`)
}

function select(
  what: 'job' | 'jobs',
  jobs: QueueJobs,
  { message: id, waitMs, max = LISTED_JOBS_MAX }: QueryRequest<'job'>,
): StoredJob[] {
  const most = Math.min(max, LISTED_JOBS_MAX)
  if (what === 'jobs') return [...jobs.running(most), ...jobs.latest(most)]
  if (id === undefined) throw new MeshError('Validation', 'the query names no message')
  const result = jobs.result(id)
  return result !== undefined ? [result] : waitMs === undefined ? jobs.running(1, id) : []
}
