/**
 * The results of jobs, and the progress of running jobs. A job is a message in a queue with the setting `results`. The
 * values stay in the settle frames of the log, and the state has only references to them. delivery/results.ts has the
 * rules.
 */
import { limits } from '../../../wire/limits.ts'
import type { FailedChild } from '../../../wire/model/flow.ts'
import type { FinalState, Omission } from '../../../wire/model/job.ts'
import { Heap } from '../base/heap.ts'
import type { Timer } from '../base/timers.ts'

/** Identifies a job by the session and sequence with which its message was published. The consumer reports them. */
export interface JobId {
  readonly session: number
  readonly sequence: number
}

export interface LogPosition {
  readonly index: number
  readonly position: number
}

/**
 * The log position and size of a value that a consumer has reported for a job (progress, result or error), or the
 * reason why the value was not stored.
 */
export type ReportedValue = (LogPosition & { readonly bytes: number }) | Omission

/** The progress, return value and error that a consumer has reported so far for a job that it has not settled yet. */
export interface RunningJob extends JobId {
  readonly progress: ReportedValue | undefined
  /** The return value that the consumer has reported. It becomes the job's result if the delivery is acknowledged. */
  readonly value: ReportedValue | undefined
  /** The error that the consumer has reported. It becomes the job's result if the message is dead-lettered. */
  readonly error: ReportedValue | undefined
}

export interface JobResult extends JobId {
  readonly state: FinalState
  readonly attempt: number
  /** When the job ended, by machine time and by the wall clock. */
  readonly timeMs: number
  readonly wallMs: number
  readonly value: ReportedValue | undefined
  /**
   * The log position of a failed job's message, by which the result is found if the message returns to the queue.
   * Undefined if the job has completed successfully.
   */
  readonly message: LogPosition | undefined
  /** Set if the job is a parent in a flow, and has failed because of this child. */
  readonly child?: FailedChild
  /** The log position of the original error that made `child` fail, or of the last error of a superseded job. */
  readonly error?: LogPosition
}

interface Link {
  readonly result: JobResult
  older: Link | undefined
  newer: Link | undefined
}

export function jobKey({ session, sequence }: JobId): string {
  return `${session}-${sequence}`
}

function positionKey({ index, position }: LogPosition): string {
  return `${index}-${position}`
}

/** The bytes that the result counts toward `limits.resultsBytesMax`. */
export function countedBytes({ value }: JobResult): number {
  return Math.max(limits.resultBytesCountedMin, typeof value === 'object' ? value.bytes : 0)
}

/** The results of one queue, in the order in which they were stored. Only `Results` changes them. */
export class QueueResults<Queue, Due> {
  readonly queue: Queue
  /** Fires no later than the time at which the oldest result must be deleted. */
  readonly timer: Timer<Due>
  /** The bytes that this queue's results count toward `limits.resultsBytesMax`. */
  bytes = 0
  /** This queue's array index in the heap that orders all queues by the size of their results, or -1. */
  slot = -1
  readonly #byId = new Map<string, Link>()
  readonly #failures = new Map<string, JobResult>()
  // The ends of a linked list of the results, by age. The Map `#byId` has the same order, but a Map is slow to find its
  // first entry after many deletions.
  #oldest: Link | undefined
  #newest: Link | undefined

  constructor(queue: Queue, timer: Timer<Due>) {
    this.queue = queue
    this.timer = timer
  }

  get size(): number {
    return this.#byId.size
  }

  get oldest(): JobResult | undefined {
    return this.#oldest?.result
  }

  get hasFailures(): boolean {
    return this.#failures.size > 0
  }

  get(id: JobId): JobResult | undefined {
    return this.#byId.get(jobKey(id))?.result
  }

  failureOf(message: LogPosition): JobResult | undefined {
    return this.#failures.get(positionKey(message))
  }

  latest(most = Number.POSITIVE_INFINITY): JobResult[] {
    const results: JobResult[] = []
    for (let link = this.#newest; link !== undefined && results.length < most; link = link.older)
      results.push(link.result)
    return results
  }

  /** The results must not change during the iteration. */
  *newestFirst(): Iterable<JobResult> {
    for (let link = this.#newest; link !== undefined; link = link.older) yield link.result
  }

  /** Adds the result as the newest. No stored result may have the same job id or the same message. */
  add(result: JobResult): void {
    const link: Link = { result, older: this.#newest, newer: undefined }
    if (this.#newest === undefined) this.#oldest = link
    else this.#newest.newer = link
    this.#newest = link
    this.#byId.set(jobKey(result), link)
    if (result.message !== undefined) this.#failures.set(positionKey(result.message), result)
    this.bytes += countedBytes(result)
  }

  delete(result: JobResult): void {
    const key = jobKey(result)
    const { older, newer } = this.#byId.get(key)!
    if (older === undefined) this.#oldest = newer
    else older.newer = newer
    if (newer === undefined) this.#newest = older
    else newer.older = older
    this.#byId.delete(key)
    if (result.message !== undefined) this.#failures.delete(positionKey(result.message))
    this.bytes -= countedBytes(result)
  }
}

export class Results<Queue extends { readonly id: number }, Due> {
  count = 0
  bytes = 0
  readonly #queues = new Heap<QueueResults<Queue, Due>>(
    {
      of: ({ slot }) => slot,
      set(results, slot) {
        results.slot = slot
      },
    },
    (a, b) => (a.bytes === b.bytes ? a.queue.id < b.queue.id : a.bytes > b.bytes),
  )

  get largest(): QueueResults<Queue, Due> | undefined {
    return this.#queues.first
  }

  add(to: QueueResults<Queue, Due>, result: JobResult): void {
    to.add(result)
    this.count++
    this.bytes += countedBytes(result)
    this.#queues.put(to)
  }

  delete(from: QueueResults<Queue, Due>, result: JobResult): void {
    from.delete(result)
    this.count--
    this.bytes -= countedBytes(result)
    this.#queues.put(from)
  }

  /** Forgets all results of a queue, in constant time. */
  drop(results: QueueResults<Queue, Due>): void {
    this.count -= results.size
    this.bytes -= results.bytes
    this.#queues.remove(results)
  }
}
