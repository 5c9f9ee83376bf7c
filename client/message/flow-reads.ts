/** Reads a job's flow from the cluster: the results of the job's children, or the states of all jobs. */

import { MeshError } from '../../wire/errors.ts'
import type { QueryRequest } from '../../wire/frames/queries.ts'
import { limits } from '../../wire/limits.ts'
import { decodeBody, decodeMessage } from '../../wire/message/message.ts'
import type { DeathReason, HandlerError } from '../../wire/model/delivery.ts'
import { childError, type FlowOutcome, type FlowPage, type FlowRow, flowOutcomes } from '../../wire/model/flow.ts'
import { defined } from '../base/options.ts'
import { type StandardSchema, validateBody } from './schema.ts'

/** A job in the result of `queue.flowOf`. */
export interface FlowStatus {
  /** The id of the job's message. */
  readonly id: string
  /** The job's queue. Undefined if the user may not see that queue. */
  readonly queue: string | undefined
  /** `blocked`: the job waits for its children. `failed`: it has ended without completing. */
  readonly state: 'blocked' | 'waiting' | 'delayed' | 'running' | 'completed' | 'failed'
  /** Why the job has failed. The reason `removed` also covers a purge or deletion of the job's queue. */
  readonly reason?: DeathReason | 'removed'
  /** For a job that has not completed: how many of its attempts have ended. Undefined if none has. */
  readonly attempts?: number
  /** The last error of a job that has not completed. Set for the first 100 such jobs in queues the user may read. */
  readonly error?: string
  /** True if the job has failed and cannot be resumed, because no dead letter is known for it. */
  readonly isGone?: boolean
  /** The job's children, in their order. */
  readonly children: FlowStatus[]
}

/**
 * A child in the result of `message.childOutcomes`, with its result or its error. The code of the error is:
 *
 * - `Remote`: the child has failed, or was removed. The error of the child's handler is the `cause`.
 * - `ResultOmitted`: it has completed, but its result could not be stored.
 * - `Validation`: its result does not match the schema.
 * - `Precondition`: it has not ended, which only the reader of a dead letter sees.
 */
export type ChildOutcome<R = unknown> = { readonly id: string; readonly queue: string } & (
  | { readonly status: 'fulfilled'; readonly value: R }
  | { readonly status: 'rejected'; readonly reason: MeshError }
)

export interface Children {
  readonly outcomes: readonly ChildOutcome[]
  /** Whether the parent job runs even if some of its children have failed (`onChildFailure: 'continue'`). */
  readonly continues: boolean
}

export type SendQuery = (what: 'flow' | 'childResults', fields: QueryRequest<'flow'>) => Promise<FlowPage | null>

/** The most queries for children's results that a client has in flight. Further ones wait, with no timeout running. */
const QUERIES_AT_ONCE = 128

export function withLimitedConcurrency(send: SendQuery): SendQuery {
  const recent: Promise<unknown>[] = []
  return (what, fields) => {
    const answer = recent.length < QUERIES_AT_ONCE ? send(what, fields) : recent.shift()!.then(() => send(what, fields))
    recent.push(Promise.allSettled([answer]).then(() => {}))
    return answer
  }
}

interface NamedJob {
  readonly queue: string
  readonly session: number
  readonly sequence: number
  readonly idPrefix: string
}

/** Returns undefined if the job is not found in a flow. */
async function readPages(
  send: SendQuery,
  what: 'flow' | 'childResults',
  { queue, session, sequence }: NamedJob,
): Promise<FlowPage | undefined> {
  const jobs: FlowRow[] = []
  for (let after = '0'; ;) {
    const page = await send(what, { name: queue, message: { session, sequence }, after })
    if (!page) return undefined
    jobs.push(...page.jobs)
    if (page.next === undefined) return { ...page, jobs }
    after = page.next
  }
}

/** The node's replica is recent enough, because all children had ended before the node delivered their parent. */
export async function readChildren(send: SendQuery, parent: NamedJob): Promise<Children> {
  const { session, idPrefix } = parent
  const page = await readPages(send, 'childResults', parent)
  if (page === undefined) {
    const causes = 'it was acknowledged or removed, or is a copy, such as a dead letter that was published again'
    throw new MeshError('NoResult', `the job ${idPrefix}${session}-${parent.sequence} has left its flow: ${causes}`)
  }
  return { outcomes: page.jobs.map((row) => outcomeOf(row, parent)), continues: page.continues }
}

function outcomeOf(row: FlowRow, { session, idPrefix }: NamedJob): ChildOutcome {
  const { sequence, queue, state, value, omitted } = row
  const id = `${idPrefix}${session}-${sequence}`
  const rejected = (reason: MeshError): ChildOutcome => ({ id, queue, status: 'rejected', reason })
  if (!hasEnded(state)) return rejected(new MeshError('Precondition', `the child ${id} has not ended: it is ${state}`))
  if (state !== 'completed') {
    const { error } = childError({ ...row, session, outcome: state }, idPrefix)
    return rejected(new MeshError('Remote', error, defined({ cause: causeOf(row) })))
  }
  try {
    if (omitted === undefined)
      return { id, queue, status: 'fulfilled', value: value && decodeBody(decodeMessage(value).body) }
  } catch {
    // An undecodable result is reported as `unreadable` below. A client in another language may store any bytes.
  }
  const why = omitted === undefined ? 'unreadable' : (omissionTexts[omitted] ?? omitted)
  return rejected(
    new MeshError('ResultOmitted', `the child ${id} has completed, but its result is not available: ${why}`),
  )
}

/** Rebuilds the error of a job's handler, as the `cause` of a `Remote` error. Undefined if the job has no error. */
export function causeOf({ error, errorName, errorStack }: HandlerError): Error | undefined {
  return error === undefined
    ? undefined
    : Object.assign(new Error(error), defined({ name: errorName, stack: errorStack }))
}

/** Validates the results of the completed children. A mismatch becomes that child's error. */
export function outcomesOf<R>({ outcomes }: Children, schema: StandardSchema | undefined): Promise<ChildOutcome<R>[]> {
  const validations = outcomes.map(async (child, i) => {
    if (child.status === 'rejected' || schema === undefined) return child
    const { id, queue } = child
    const checked = await validateBody(schema, child.value, `the result of children[${i}]`, 'result')
    if (checked.error !== undefined) return { id, queue, status: 'rejected', reason: checked.error }
    return { ...child, value: checked.value }
  })
  return Promise.all(validations) as Promise<ChildOutcome<R>[]>
}

/**
 * Returns the results of a job's children, or throws the first error among them. If the parent has `onChildFailure:
 * 'continue'`, a child that has not completed yields undefined instead of an error.
 */
export async function resultsOf<R>(
  { outcomes, continues }: Children,
  schema: StandardSchema | undefined,
): Promise<R[]> {
  const fulfilled = outcomes.map((child): ChildOutcome => {
    if (child.status === 'fulfilled') return child
    if (!continues || child.reason.code === 'ResultOmitted') throw child.reason
    return { ...child, status: 'fulfilled', value: undefined }
  })
  return (await outcomesOf<R>({ outcomes: fulfilled, continues }, schema)).map((child) => {
    if (child.status === 'rejected') throw child.reason
    return child.value
  })
}

const omissionTexts: Readonly<Record<string, string>> = {
  'too-large': `a result may have ${limits.resultBytesMax} bytes, and all results of a flow ${limits.flowResultsBytesMax}`,
  forbidden: "the child was moved to a queue that the flow's creator may not read",
  'over-quota': "the flow's creator has used twice the quota diskBytes",
}

function hasEnded(state: FlowRow['state']): state is FlowOutcome {
  return flowOutcomes.includes(state as FlowOutcome)
}

export type StateInFlow = Pick<FlowStatus, 'state' | 'reason'>

function publicState(state: FlowRow['state']): StateInFlow {
  return hasEnded(state) && state !== 'completed' ? { state: 'failed', reason: state } : { state }
}

/** Returns undefined if the job is not part of a flow. */
export async function readStateInFlow(send: SendQuery, job: NamedJob): Promise<StateInFlow | undefined> {
  const row = (await readJobPage(send, job))?.jobs.find(({ sequence }) => sequence === job.sequence)
  return row && publicState(row.state)
}

/** Queries the state of one job in a flow, without the other jobs. Returns undefined if the job is in no flow. */
export function readJobPage(send: SendQuery, job: NamedJob): Promise<FlowPage | undefined> {
  return readPages((what, fields) => send(what, { ...fields, max: 1 }), 'flow', job)
}

/** Lists a job and its descendants in depth-first order. */
export function jobsOf(job: FlowStatus): FlowStatus[] {
  return [job, ...job.children.flatMap(jobsOf)]
}

export async function readFlow(send: SendQuery, job: NamedJob): Promise<FlowStatus | undefined> {
  const path: FlowStatus[] = []
  for (const { sequence, depth, queue, state, attempts, error, isGone } of (await readPages(send, 'flow', job))?.jobs ??
    []) {
    path[depth] = {
      id: `${job.idPrefix}${job.session}-${sequence}`,
      queue: queue || undefined,
      ...publicState(state),
      ...defined({ attempts, error, isGone }),
      children: [],
    }
    path[depth - 1]?.children.push(path[depth])
  }
  return path[0]
}
