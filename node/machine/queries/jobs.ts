/** The jobs of a queue that keeps results: those that run, and those that have ended. */
import type { JobRow } from '../../../wire/model/job.ts'
import { holdsRun } from '../base/ranges.ts'
import type { JobId, JobResult, ReportedValue } from '../state/results.ts'
import type { Queue, State } from '../state/state.ts'
import { wallOf } from './stats.ts'

/** A job with the place of its value. */
export interface StoredJob extends Omit<JobRow, 'value' | 'omitted'> {
  readonly value: ReportedValue | undefined
}

/** A live view of a queue's jobs. */
export class QueueJobs {
  readonly #state: State
  readonly #queue: Queue

  constructor(state: State, queue: Queue) {
    this.#state = state
    this.#queue = queue
  }

  result(id: JobId): StoredJob | undefined {
    const result = this.#queue.results?.get(id)
    return result && jobOf(result)
  }

  /** The newest first. */
  latest(most: number): StoredJob[] {
    return this.#queue.results?.latest(most).map(jobOf) ?? []
  }

  /** Returns up to `most` running jobs, consumer by consumer. With `id` it scans for that job. */
  running(most: number, id?: JobId): StoredJob[] {
    const found: StoredJob[] = []
    for (const { jobs, open, held } of this.#queue.consumers.values()) {
      for (const [delivery, { session, sequence, progress: value }] of jobs ?? []) {
        if (found.length >= most) return found
        if (id !== undefined && (id.sequence !== sequence || id.session !== session)) continue
        if (held !== undefined && !holdsRun(held, delivery)) continue
        const row = open.lowerBound(delivery)
        const wallMs = wallOf(this.#state, open.startAt(row) || this.#state.timeMs)
        found.push({ session, sequence, state: 'running', attempt: open.attemptAt(row), wallMs, value })
      }
    }
    return found
  }
}

function jobOf({ session, sequence, state, attempt, wallMs, value }: JobResult): StoredJob {
  return { session, sequence, state, attempt, wallMs, value }
}
