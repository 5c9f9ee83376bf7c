/** Finds the state of one job in its queue, among the queue's results, among its dead letters, or in its flow. */
import { type ErrorCode, MeshError } from '../../wire/errors.ts'
import type { DeathReason } from '../../wire/frames/deliver.ts'
import { jobStates } from '../../wire/model/job.ts'
import { DEAD_LETTERS } from '../../wire/model/names.ts'
import type { CallOptions } from '../base/abort.ts'
import type { Settings } from '../base/connect-options.ts'
import { defined, rejectUnknown } from '../base/options.ts'
import type { DeadLetter } from '../message/dead-letter.ts'
import type { Body } from '../message/message.ts'
import type { Session } from '../session.ts'
import { findMessage } from './find.ts'
import type { Job, JobQueries } from './jobs.ts'
import type { Listed } from './list.ts'
import { type MessageSelector, SingleMessageCall } from './single-messages.ts'

/** The result of `queue.status`. */
export interface JobStatus<R = Body, P = Body>
  extends Pick<Job<R, P>, 'progress' | 'result' | 'errorName' | 'errorStack' | 'omitted'> {
  /**
   * The job's state. `blocked`: the job waits for its children in a flow. `unknown`: the cluster has no message,
   * result, dead letter or flow for this job.
   */
  readonly state: 'waiting' | 'delayed' | 'blocked' | 'running' | 'completed' | 'failed' | 'unknown'
  /** The id of the message, unless the state is `unknown`. */
  readonly id?: string
  /** The number of the job's next, present or last delivery, from 1 on. 0 if the job failed without a delivery. */
  readonly attempt?: number
  /** The list to which a Redis worker has moved this running unique or debounced job, if the user may read it. */
  readonly processingList?: string
  /** When a delayed job becomes due. */
  readonly dueAt?: Date
  /** Why the job has failed. Only a job of a flow can have the reason `removed`. */
  readonly reason?: DeathReason | 'removed'
  /** The message of the last error, also while the job waits for a retry. */
  readonly error?: string
}

export async function statusOf(
  jobs: JobQueries,
  selector: MessageSelector,
  options: CallOptions | undefined,
  session: Session,
  { publishTimeoutMs }: Settings,
): Promise<JobStatus> {
  rejectUnknown('status', options, ['signal'], 'second')
  const [name, signal] = [jobs.queue, options?.signal]
  const locate = async (queue: string, origin?: string) =>
    (await new SingleMessageCall(queue, session, publishTimeoutMs).get(selector, { signal, origin }, 'status'))[0]
  const call = new SingleMessageCall(name, session, publishTimeoutMs)
  const [queued] = await call.get(selector, { signal }, 'status')
  const { processing } = call
  if (processing !== undefined)
    return { state: 'running', ...defined({ id: processing.id, processingList: processing.list }) }
  if (queued !== undefined && queued.state !== 'in-flight') return queuedStatus(queued)

  // A client that may only follow its own jobs does not see the queue's settings.
  const stats = await session.queries.ask('queue', { name, consistent: true }, { signal }).catch(unless('Forbidden'))
  const result = () => jobs.get(queued?.id ?? selector, { signal })
  const job = stats === undefined ? await result().catch(unless('Precondition')) : stats.results && (await result())
  if (job) return jobStatus(job)
  if (queued !== undefined) return queuedStatus(queued)

  const deadLetter = stats?.deadLetter || DEAD_LETTERS
  if (typeof deadLetter === 'string') {
    for (const queue of new Set([deadLetter, DEAD_LETTERS])) {
      const dead = await locate(queue, name).catch(unlessInvisible)
      if (dead !== undefined) return failedStatus(dead.id, dead.deadLetters[0]!)
    }
  } else if (typeof selector === 'string' && !('drop' in deadLetter)) {
    // A republished dead letter may be in any queue, so search all queues. That needs an id, and not a `dedupId`.
    const { copies } = await findMessage(selector, signal, session)
    const record = copies.map(({ deadLetters }) => deadLetters[0]).find((each) => each?.queue === name)
    if (record !== undefined) return failedStatus(selector, record)
  }
  // Search the queue again, since a redrive may have returned the message to it after the first search.
  const returned = await locate(name)
  if (returned !== undefined) return queuedStatus(returned)
  if (typeof selector === 'string') {
    const inFlow = await jobs.stateInFlow(selector, signal)
    if (inFlow !== undefined) return { ...inFlow, id: selector }
  }
  return { state: 'unknown' }
}

function queuedStatus({ id, state, attempt, dueAt, lastError }: Listed): JobStatus {
  const { message: error, name: errorName, stack: errorStack } = lastError ?? {}
  return { state: jobStates[state], id, attempt, ...defined({ dueAt, error, errorName, errorStack }) }
}

function failedStatus(id: string, { reason, attempts, error, errorName, errorStack }: DeadLetter): JobStatus {
  return { state: 'failed', id, attempt: attempts, reason, ...defined({ error, errorName, errorStack }) }
}

export function jobStatus({ state, timestamp: _, ...job }: Job): JobStatus {
  return state === 'failed' || state === 'rejected' ? { state: 'failed', ...job, reason: state } : { state, ...job }
}

function unless(...codes: ErrorCode[]): (error: unknown) => undefined {
  return (error) => {
    if (error instanceof MeshError && codes.includes(error.code)) return undefined
    throw error
  }
}

export const unlessInvisible = unless('NotFound', 'Forbidden')
