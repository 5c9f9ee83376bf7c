/** The jobs of a queue that keeps results: those that run, and those that have ended. */
import type { JobRow } from '../../../wire/model/job.ts'
import { holdsRange } from '../base/ranges.ts'
import type { JobId, JobResult, ReportedValue } from '../state/results.ts'
import { type Queue, type State, settingOf } from '../state/state.ts'
import { ROWS_PER_SLICE } from './queued-messages.ts'
import { wallOf } from './stats.ts'

/**
 * A running or finished job. Its progress, return value or error is a log position that the caller still has to read.
 */
export interface StoredJob extends Omit<JobRow, 'value' | 'omitted'> {
  readonly value: ReportedValue | undefined
  readonly error?: NonNullable<JobResult['error']>
}

export interface JobDelivery {
  readonly consumer: number
  readonly delivery: number
}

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

  /**
   * Finds the queues whose dead letters can reach this queue, directly or through other queues. A delay queue is an
   * example. If a queue republishes its dead letters, their route may depend on the message. Such a queue therefore
   * counts as a source of every queue that has bindings. Yields after each time slice.
   */
  *sources(): Generator<undefined, string[]> {
    const state = this.#state
    const byTarget = new Map<string, Queue[]>()
    const routing: Queue[] = []
    let scanned = 0
    for (const queue of state.queues.values()) {
      if (++scanned % (ROWS_PER_SLICE >> 4) === 0) yield
      const to = settingOf(state, queue, 'deadLetter')
      if (!to || (typeof to === 'object' && 'drop' in to)) continue
      const name = typeof to === 'string' ? to : 'exchange' in to && to.exchange === '' ? to.key : undefined
      if (name === undefined) routing.push(queue)
      else if (byTarget.has(name)) byTarget.get(name)!.push(queue)
      else byTarget.set(name, [queue])
    }
    const found = new Set([this.#queue])
    for (const queue of found) {
      const isBound = queue.bindings.size > 0 || state.exchanges.countTo(queue) > 0
      for (const source of [...(byTarget.get(queue.name) ?? []), ...(isBound ? routing.splice(0) : [])])
        found.add(source)
    }
    return [...found].slice(1).map(({ name }) => name)
  }

  /** Returns up to `most` jobs that have ended, the newest first. */
  latest(most: number): StoredJob[] {
    return this.#queue.results?.latest(most).map(jobOf) ?? []
  }

  /**
   * Returns up to `most` running jobs with their progress, consumer by consumer. With `id`, only that job is returned.
   */
  running(most: number, id?: JobId): StoredJob[] {
    return this.deliveries(most, id).map((each) => this.runningAs(each)!)
  }

  /** Returns the deliveries of the jobs that `running` returns. */
  deliveries(most: number, id?: JobId): JobDelivery[] {
    const found: JobDelivery[] = []
    for (const { id: consumer, jobs, held } of this.#queue.consumers.values()) {
      for (const [delivery, { session, sequence }] of jobs ?? []) {
        if (found.length >= most) return found
        if (id !== undefined && (id.sequence !== sequence || id.session !== session)) continue
        if (held === undefined || holdsRange(held, delivery)) found.push({ consumer, delivery })
      }
    }
    return found
  }

  /** Returns the job of a delivery without a search, or undefined if the delivery has ended. */
  runningAs({ consumer, delivery }: JobDelivery): StoredJob | undefined {
    const holder = this.#queue.consumers.get(consumer)
    const job = holder?.jobs?.get(delivery)
    if (holder === undefined || job === undefined) return undefined
    const { open, held } = holder
    if (held !== undefined && !holdsRange(held, delivery)) return undefined
    const { session, sequence, progress: value } = job
    const row = open.lowerBound(delivery)
    const wallMs = wallOf(this.#state, open.startAt(row) || this.#state.timeMs)
    return { session, sequence, state: 'running', attempt: open.attemptAt(row), wallMs, value }
  }
}

function jobOf({ session, sequence, state, attempt, wallMs, value, child, error }: JobResult): StoredJob {
  return { session, sequence, state, attempt, wallMs, value, ...(child && { child }), ...(error && { error }) }
}
