/** Implements `queue.resumeFlow`. One command redrives a bounded number of jobs, so it may send several. */

import { counted } from '../../wire/counted.ts'
import { MeshError } from '../../wire/errors.ts'
import { jobsOf } from '../message/flow-reads.ts'
import type { Session } from '../session.ts'
import { readId } from './find.ts'
import type { JobQueries } from './jobs.ts'

/** The result of `queue.resumeFlow`. */
export interface ResumedFlow {
  /** The number of failed jobs that are back in their queues. */
  readonly resumed: number
  /** The ids of the failed jobs that cannot run again, because no dead letter is known for them. */
  readonly gone: readonly string[]
  /**
   * The number of jobs that stay dead letters. A job stays if a consumer holds its dead letter, if its queue no longer
   * exists, or if it waits for another job that could not be resumed.
   */
  readonly remaining: number
}

export async function resumeFlow(
  jobs: JobQueries,
  id: string | undefined,
  session: Session,
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<ResumedFlow> {
  const { queue } = jobs
  const root = id === undefined ? undefined : await jobs.flowOf(id, signal && { signal })
  if (root === undefined)
    throw new MeshError('NotFound', `the queue '${queue}' has no such job in a flow, or the flow has ended`)
  const failed = jobsOf(root).filter(({ state }) => state === 'failed')
  const gone = failed.filter(({ isGone }) => isGone).map((job) => job.id)
  const command = { type: 'resumeFlow', queue, ...readId(id!, session.settles.idPrefix) } as const
  let [resumed, full, from] = [0, 0, 0]
  do {
    const result = await session.publisher.command({ ...command, from }, timeoutMs, undefined, signal)
    resumed += Number(result.count)
    full += Number(result.full)
    from = Number(result.next)
  } while (from > 0)
  if (full === 0) return { resumed, gone, remaining: Math.max(0, failed.length - gone.length - resumed) }
  const problem = `a queue of the flow is full: ${counted(resumed, 'job was', 'jobs were')} resumed, and the others stay dead letters`
  throw new MeshError('QueueFull', problem, { outcome: resumed > 0 ? 'applied' : 'not-applied', moved: resumed })
}
