/**
 * Follows one job with a series of long polls. The node answers with the job if it runs or has a result. For any other
 * change it only says that there is one, and the status is then looked up as by `queue.status`.
 */
import { MeshError } from '../../wire/errors.ts'
import type { SeenJob } from '../../wire/model/job.ts'
import type { Settings } from '../base/connect-options.ts'
import { defined } from '../base/options.ts'
import { sleep } from '../base/timeouts.ts'
import type { Session } from '../session.ts'
import { type JobQueries, RETRY_MS } from './jobs.ts'
import { checkSelector, type MessageSelector } from './single-messages.ts'
import { type JobStatus, jobStatus, statusOf } from './status.ts'

/** The least time between two polls, so that a job that reports all the time costs little. */
const POLL_INTERVAL_MS_MIN = 100

export async function* watchJob(
  jobs: JobQueries,
  selector: MessageSelector,
  signal: AbortSignal,
  session: Session,
  settings: Settings,
): AsyncGenerator<JobStatus, void> {
  checkSelector('watch', selector)
  const { clock } = session
  const persistently = async <T>(call: () => Promise<T>): Promise<T> => {
    for (;;) {
      const turnMs = session.reserveForWatch()
      if (turnMs > 0) await sleep(clock, turnMs, signal)
      try {
        return await call()
      } catch (error) {
        if (!(error instanceof MeshError && error.retryable)) throw error
      }
      await sleep(clock, RETRY_MS, signal)
    }
  }
  const lookUp = (job: MessageSelector) => persistently(() => statusOf(jobs, job, { signal }, session, settings))
  const id = typeof selector === 'string' ? selector : (await lookUp(selector)).id
  if (id === undefined) return yield { state: 'unknown' }

  let seen: SeenJob = {}
  let isRepeated = false
  let lastKey: string | undefined
  for (let pollMs = 0; ;) {
    if (pollMs > clock.now() && !clock.isVirtual) await sleep(clock, pollMs - clock.now(), signal)
    pollMs = clock.now() + POLL_INTERVAL_MS_MIN
    const change = await persistently(() => jobs.change(id, { ...seen, isRepeated }, signal))
    // A job may be gone from its queue and still run, in a Redis worker's list. The next poll then searches anew.
    isRepeated = change !== 'gone'
    if (change === 'same') continue
    const hasRow = typeof change === 'object'
    const status = hasRow ? jobStatus(change.job) : await lookUp(id)
    const { state, attempt, dueAt } = status
    if (state === 'completed' || state === 'failed' || (state === 'unknown' && change === 'gone')) return yield status
    seen = { state, ...defined({ attempt, revision: hasRow ? change.revision : undefined }) }
    // An unknown job may still reach the queue. Progress is left to the next poll, which gets it with its revision.
    if (state === 'unknown' || (!hasRow && 'progress' in status)) continue
    const key = `${state} ${attempt} ${seen.revision ?? 0} ${dueAt?.getTime()}`
    if (key !== lastKey) yield status
    lastKey = key
  }
}
