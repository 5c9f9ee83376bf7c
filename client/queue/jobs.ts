/** Reads the results and the progress of a queue's jobs. */

import { MeshError } from '../../wire/errors.ts'
import type { HandlerError } from '../../wire/frames/error-table.ts'
import type { QueryAnswer, QueryRequest } from '../../wire/frames/queries.ts'
import { limits } from '../../wire/limits.ts'
import { decodeBody, decodeMessage } from '../../wire/message/message.ts'
import { childError } from '../../wire/model/flow.ts'
import { type JobChange, type JobRow, LISTED_JOBS_MAX, type SeenJob, WATCH_WAIT_MS_MAX } from '../../wire/model/job.ts'
import { checkQueueName, checkText } from '../../wire/model/name-checks.ts'
import type { CallOptions } from '../base/abort.ts'
import type { Settings } from '../base/connect-options.ts'
import { integer, positive } from '../base/option-values.ts'
import { rejectUnknown } from '../base/options.ts'
import { sleep } from '../base/timeouts.ts'
import type { QueryOptions } from '../connection/queries.ts'
import {
  causeOf,
  type FlowStatus,
  readFlow,
  readJobPage,
  readStateInFlow,
  type SendQuery,
  type StateInFlow,
} from '../message/flow-reads.ts'
import type { Body } from '../message/message.ts'
import { type StandardSchema, validateBody } from '../message/schema.ts'
import type { Session } from '../session.ts'
import { readId, readPublishId } from './find.ts'
import { type MessageSelector, SingleMessageCall } from './single-messages.ts'

/** The pause before `queue.result` or `queue.watch` repeats its query after a retryable error, milliseconds. */
export const RETRY_MS = 250
const LISTED_BY_DEFAULT = 20

/** Options of `queue.result`. */
export interface ResultOptions {
  /**
   * How long to wait for the job to end, in milliseconds; may be `Infinity`. Default: the client's `requestTimeoutMs`.
   */
  readonly timeoutMs?: number | undefined
  /** Aborts the call with `Aborted`. The job is not affected. */
  readonly signal?: AbortSignal | undefined
}

/** Options of `queue.jobs`. */
export interface JobsOptions {
  /** How many running jobs are listed at most, and likewise how many results. From 1 to 100. Default 20. */
  readonly max?: number | undefined
  /** Aborts the call with `Aborted`. */
  readonly signal?: AbortSignal | undefined
}

/** The record of a job whose handler has started. Only queues with the setting `results` keep such records. */
export interface Job<R = Body, P = Body> {
  /** The id of the message. */
  readonly id: string
  /** `failed`: the message has used up its attempts. `rejected`: a consumer has rejected it. */
  readonly state: 'running' | 'completed' | 'failed' | 'rejected'
  /** The number of the present or last delivery, starting at 1. */
  readonly attempt: number
  /** When the job ended, or when a running one was delivered. */
  readonly timestamp: Date
  /** For a running job: the latest value of `message.progress` in this attempt. */
  readonly progress?: P
  /** For a completed job: what its handler returned. */
  readonly result?: R
  /** The error message of a failed or rejected job. Undefined if no error was given, as after an expired lease. */
  readonly error?: string
  /** The name of the job's error, such as `TypeError`. */
  readonly errorName?: string
  /** The stack trace of the job's error, up to 4,096 characters. */
  readonly errorStack?: string
  /** Set if the job had a result or error that could not be stored or read. The value is the reason. */
  readonly omitted?: 'too-large' | 'not-encodable' | 'disk-full' | 'unreadable'
}

const omissionTexts: Readonly<Record<NonNullable<Job['omitted']>, string>> = {
  'too-large': `it was larger than ${limits.resultBytesMax} bytes`,
  'not-encodable': 'it could not be encoded',
  'disk-full': 'the cluster was out of disk space',
  unreadable: 'it cannot be read',
}

export type JobSchemas = { readonly [Field in 'result' | 'progress']?: StandardSchema | undefined }

export class JobQueries {
  readonly queue: string
  readonly #session: Session
  readonly #settings: Settings
  readonly #schemas: JobSchemas

  constructor(queue: string, session: Session, settings: Settings, schemas: JobSchemas) {
    checkQueueName(queue)
    this.queue = queue
    this.#session = session
    this.#settings = settings
    this.#schemas = schemas
  }

  async list(options: JobsOptions | undefined): Promise<Job[]> {
    rejectUnknown('jobs', options, ['max', 'signal'])
    const max = integer('max', options?.max, LISTED_BY_DEFAULT, LISTED_JOBS_MAX)
    const jobs = await this.#query('jobs', { max }, options?.signal)
    const unreadable = ({ result: _, progress: __, ...job }: Job): Job => ({ ...job, omitted: 'unreadable' })
    return await Promise.all(jobs.map((job) => this.#validated(job).catch(() => unreadable(job))))
  }

  async get(id: MessageSelector, options: CallOptions | undefined): Promise<Job | undefined> {
    rejectUnknown('job', options, ['signal'], 'second')
    const job = isDedupId(id)
      ? await this.#withDedupId(id.dedupId, options?.signal, this.#settings.publishTimeoutMs)
      : (await this.#query('job', { message: this.#read(id) }, options?.signal))[0]
    return job && (await this.#validated(job))
  }

  /** A long poll lasts only a few seconds, so it is repeated until the deadline, also through an outage. */
  async result(selector: MessageSelector, options: ResultOptions | undefined): Promise<unknown> {
    rejectUnknown('result', options, ['timeoutMs', 'signal'], 'second')
    const { requestTimeoutMs } = this.#settings
    const { clock } = this.#session
    const signal = options?.signal
    const timeoutMs = positive('timeoutMs', options?.timeoutMs, requestTimeoutMs)
    const deadlineMs = clock.now() + timeoutMs
    let cause: MeshError | undefined
    let isRepeated = false
    let id = selector
    for (let leftMs = deadlineMs - clock.now(); leftMs > 0; leftMs = deadlineMs - clock.now()) {
      try {
        if (isDedupId(id)) {
          id = await this.#idOf(id.dedupId, signal, leftMs)
          continue
        }
        const query = { message: this.#read(id), waitMs: Math.ceil(Math.min(leftMs, requestTimeoutMs / 2)), isRepeated }
        const [job] = await this.#query('job', query, signal, leftMs)
        if (job !== undefined) return resultOf(await this.#validated(job, true))
        cause = undefined
        isRepeated = true
      } catch (error) {
        if (!(error instanceof MeshError && error.retryable)) throw error
        cause = error.code === 'Timeout' ? undefined : error
        const pauseMs = Math.min(RETRY_MS, deadlineMs - clock.now())
        if (pauseMs > 0) await sleep(clock, pauseMs, signal)
      }
    }
    const job = isDedupId(id) ? `the dedupId '${id.dedupId}'` : id
    const problem = `the queue '${this.queue}' had no result for ${job} within ${timeoutMs} ms`
    throw new MeshError('Timeout', cause === undefined ? problem : `${problem}; ${cause.message}`, { cause })
  }

  /** Waits up to a minute for the job to differ from what the caller has seen. */
  async change(
    id: string,
    seen: SeenJob & { readonly isRepeated: boolean },
    signal: AbortSignal | undefined,
  ): Promise<Extract<JobChange, string> | { readonly job: Job; readonly revision: number }> {
    const query = { message: this.#read(id), waitMs: WATCH_WAIT_MS_MAX, ...seen }
    const change = await this.#ask('jobChange', query, { signal, extraMs: query.waitMs })
    if (typeof change === 'string') return change
    return { job: await this.#validated(jobOf(change, this.#session.settles.idPrefix)), revision: change.revision }
  }

  async flowOf(id: string, options: CallOptions | undefined): Promise<FlowStatus | undefined> {
    rejectUnknown('flowOf', options, ['signal'], 'second')
    const { settles } = this.#session
    const signal = options?.signal
    const job = { ...this.#read(id), queue: this.queue, idPrefix: settles.idPrefix }
    return await readFlow(this.#consistently(signal), job)
  }

  /** Returns a job's state in its flow. The cluster keeps the states of ended jobs until the whole flow ends. */
  async stateInFlow(id: string, signal: AbortSignal | undefined): Promise<StateInFlow | undefined> {
    const { idPrefix } = this.#session.settles
    if (readPublishId(id, idPrefix)) return undefined
    return await readStateInFlow(this.#consistently(signal), { ...this.#read(id), queue: this.queue, idPrefix })
  }

  /** For a failed parent job of a flow, returns the name of the queue with its dead letter. Otherwise undefined. */
  async holderOfFailedParent(id: string, signal: AbortSignal | undefined): Promise<string | undefined> {
    const { idPrefix } = this.#session.settles
    if (readPublishId(id, idPrefix)) return undefined
    const job = { ...this.#read(id), queue: this.queue, idPrefix }
    return (await readJobPage(this.#consistently(signal), job))?.deadLetterQueue
  }

  #consistently(signal: AbortSignal | undefined): SendQuery {
    return (what, fields) => this.#session.queries.ask(what, { ...fields, consistent: true }, { signal })
  }

  async #idOf(dedupId: string, signal: AbortSignal | undefined, timeoutMs: number): Promise<string> {
    const call = new SingleMessageCall(this.queue, this.#session, timeoutMs, timeoutMs)
    const locate = async () => (await call.get({ dedupId }, { signal }, 'result'))[0]
    // The queue is searched a second time, since a redrive may have returned a failed job to it meanwhile.
    const found = (await locate()) ?? (await this.#withDedupId(dedupId, signal, timeoutMs)) ?? (await locate())
    if (found !== undefined) return found.id
    const problem = `the queue '${this.queue}' has neither a job nor a result with the dedupId '${dedupId}'`
    throw new MeshError(
      'NoResult',
      `${problem}; a dedupId names its job only for dedupMs, and a unique or debounced job until it ends`,
    )
  }

  async #withDedupId(dedupId: string, signal: AbortSignal | undefined, timeoutMs: number): Promise<Job | undefined> {
    const messages = [{ dedupId: checkText('dedupId', dedupId) }]
    const jobs = await this.#query('job', { messages }, signal, timeoutMs)
    if (jobs.length <= 1) return jobs[0]
    const problem = `several jobs of the queue '${this.queue}' have the dedupId '${dedupId}'`
    throw new MeshError('Precondition', `${problem}; name one by its id: ${jobs.map(({ id }) => id).join(', ')}`)
  }

  /**
   * Returns the job with the schema's output as its result or progress. Rejects with Validation. A job that has
   * completed without a value keeps that state whatever the schema says, unless the caller `needsResult`.
   */
  async #validated(job: Job, needsResult = false): Promise<Job> {
    const field = job.state === 'completed' ? 'result' : 'progress'
    const schema = this.#schemas[field]
    if (schema === undefined || job.omitted !== undefined || (field === 'progress' && !(field in job))) return job
    const checked = await validateBody(schema, job[field], `the ${field} of the job ${job.id}`, field)
    if (checked.error === undefined) return { ...job, [field]: checked.value }
    if (field === 'result' && job.result === undefined && !needsResult) return job
    throw checked.error
  }

  #read(id: string): { session: number; sequence: number } {
    const read = readId(id, this.#session.settles.idPrefix)
    if (Number.isSafeInteger(read.session) && Number.isSafeInteger(read.sequence)) return read
    throw new MeshError('Validation', `'${id}' is not the id of a message`)
  }

  async #query(
    what: 'job' | 'jobs',
    fields: QueryRequest<'job'>,
    signal: AbortSignal | undefined,
    timeoutMsMax?: number,
  ): Promise<Job[]> {
    const rows = await this.#ask(what, fields, { signal, timeoutMsMax })
    return rows.map((row) => jobOf(row, this.#session.settles.idPrefix))
  }

  async #ask<Kind extends 'job' | 'jobs' | 'jobChange'>(
    what: Kind,
    fields: QueryRequest<Kind>,
    options: QueryOptions,
  ): Promise<QueryAnswer<Kind>> {
    const { queries, settles } = this.#session
    const { idPrefix } = settles
    const query = { name: this.queue, consistent: true, ...fields }
    const answer = await queries.ask(what, query, options)
    // Fail if the client has reconnected to another cluster. The answer could describe an unrelated job with the same
    // session and sequence number.
    if (settles.idPrefix !== idPrefix)
      throw new MeshError('Precondition', 'the client is now connected to another cluster')
    return answer
  }
}

export function isDedupId(selector: MessageSelector): selector is Exclude<MessageSelector, string> {
  return Object(selector).dedupId !== undefined
}

function jobOf({ session, sequence, state, attempt, wallMs, value, omitted, child }: JobRow, idPrefix: string): Job {
  const job = { id: `${idPrefix}${session}-${sequence}`, state, attempt, timestamp: new Date(wallMs) }
  if (child !== undefined) return { ...job, ...childError(child, idPrefix) }
  if (value === undefined) return omitted === undefined ? job : { ...job, omitted }
  try {
    const decoded = decodeBody(decodeMessage(value).body)
    if (state === 'running') return { ...job, progress: decoded }
    return state === 'completed'
      ? Object.assign(job, { result: decoded })
      : { ...job, ...errorIn(decoded as HandlerError) }
  } catch {
    return { ...job, omitted: 'unreadable' }
  }
}

/** Fields that are not strings are left out, since a client in another language may have stored any value. */
function errorIn({ error, errorName, errorStack }: HandlerError): Pick<Job, keyof HandlerError> {
  return Object.fromEntries(
    Object.entries({ error, errorName, errorStack }).filter(([, text]) => typeof text === 'string'),
  )
}

function resultOf({ id, state, attempt, result, error, errorName, errorStack, omitted }: Job): unknown {
  const why = omitted && (omissionTexts[omitted] ?? omitted)
  if (state === 'completed') {
    if (why === undefined) return result
    throw new MeshError('ResultOmitted', `the job ${id} has completed, but its result is not available: ${why}`)
  }
  const what = `the job ${id} ${state === 'failed' ? 'has failed' : 'was rejected'}${attempt > 0 ? ` in attempt ${attempt}` : ''}`
  if (error === undefined) {
    throw new MeshError('Remote', why ? `${what}, and its error is not available: ${why}` : `${what}, without an error`)
  }
  throw new MeshError('Remote', `${what}: ${error}`, { cause: causeOf({ error, errorName, errorStack }) })
}
