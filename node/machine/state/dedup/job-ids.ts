/**
 * Tracks the dedup ids of unique and debounced jobs (ADR 63). Such an id does not expire, but is deleted when its job
 * leaves the queue. A queue has one table per job state, so a purge can drop whole tables without visiting their rows.
 *
 * A Redis worker runs a job by moving it to a processing list. The job's row then moves to the tables of that list. The
 * original queue keeps a reference to the row.
 *
 * A delivered debounced job with a key keeps its row when a newer job takes its id (delivery/superseded.ts). Such a row
 * counts toward the memory of its queue, but not toward the limits on dedup ids.
 */
import { type FlowJobState, flowJobStates } from '../../../../wire/model/flow.ts'
import type { MessageHandle } from '../../../../wire/model/queued-message.ts'
import { handleOf } from '../../backlog/message-handle.ts'
import { type MessageRange, partOf } from '../../backlog/order-key.ts'
import { Subtotal } from '../../base/tally.ts'
import type { DedupAccounts } from './accounts.ts'

/** The most dedup ids in a Redis worker's processing list. It bounds the work of a purge, which visits each id. */
const PROCESSING_IDS_MAX = 16_384

/**
 * The most superseded jobs that are tracked for one dedup id, which bounds the work of a send. An id has several only if
 * its jobs have different keys, or if a key has several deliveries at once.
 */
const SUPERSEDED_MAX = 16

type LogPosition = Pick<MessageRange, 'index' | 'position'>

/** A job that holds a dedup id, or has lost it to a successor. `session` and `sequence` are the id of its message. */
export interface IdHolder extends LogPosition {
  /** The dedup key (key.ts). */
  readonly name: string
  readonly session: number
  readonly sequence: number
  /** The user whose quota the id counts against. Empty if there is none. */
  readonly user: string
  state: FlowJobState
  /** Where the message is, so that a newer job can replace it. Set only for an undelivered debounced job. */
  handle: MessageHandle | undefined
  /** The ordering key of a debounced job. Undefined for other jobs, and for those sent before machine version 8. */
  readonly key?: string | undefined
  /** Where the message is. Set only for a job with `key` that has failed, and is not in flight. */
  retry?: MessageHandle | undefined
  /** True if a newer job has taken the dedup id. */
  readonly isSuperseded?: boolean
  /** The dedup id table of the job's original queue. Set only while the job is in a Redis processing list. */
  readonly origin?: JobIds | undefined
}

/** The queue to which a `JobIds` belongs. */
interface Owner {
  readonly name: string
  jobIds: JobIds | undefined
}

/** The dedup ids held by a queue's jobs in one job state, such as delayed. */
class HolderTable {
  readonly byName = new Map<string, IdHolder>()
  /** The superseded jobs, by the dedup key that they have lost. */
  readonly superseded = new Map<string, IdHolder[]>()
  size = 0
  /** The jobs by log index, then by position. So one lookup tells whether a log entry has any job with a dedup id. */
  readonly byIndex = new Map<number, Map<number, IdHolder>>()
  /** The jobs that a Redis worker has moved here from other queues. */
  readonly fromOtherQueues = new Set<IdHolder>()
  readonly #accounts: DedupAccounts
  readonly #idsByUser: Subtotal
  readonly #charactersByUser: Subtotal
  #characters = 0

  constructor(accounts: DedupAccounts) {
    this.#accounts = accounts
    this.#idsByUser = new Subtotal(accounts.idsByUser)
    this.#charactersByUser = new Subtotal(accounts.charactersByUser)
  }

  add(job: IdHolder): void {
    if (job.isSuperseded) this.superseded.set(job.name, [...(this.superseded.get(job.name) ?? []), job])
    else this.byName.set(job.name, job)
    this.byIndex.set(job.index, (this.byIndex.get(job.index) ?? new Map<number, IdHolder>()).set(job.position, job))
    if (job.origin !== undefined) this.fromOtherQueues.add(job)
    this.#count(job, 1)
  }

  delete(job: IdHolder): void {
    const others = job.isSuperseded ? this.superseded.get(job.name)!.filter((each) => each !== job) : undefined
    if (others === undefined) this.byName.delete(job.name)
    else if (others.length === 0) this.superseded.delete(job.name)
    else this.superseded.set(job.name, others)
    const ofEntry = this.byIndex.get(job.index)!
    ofEntry.delete(job.position)
    if (ofEntry.size === 0) this.byIndex.delete(job.index)
    this.fromOtherQueues.delete(job)
    this.#count(job, -1)
  }

  /** Subtracts all dedup ids from the totals before the table is dropped. Returns the number of users affected. */
  release(): number {
    this.#accounts.held.ids -= this.byName.size
    this.#accounts.held.characters -= this.#characters
    this.#charactersByUser.clear()
    return this.#idsByUser.clear()
  }

  #count({ name, user, isSuperseded }: IdHolder, change: 1 | -1): void {
    this.size += change
    if (isSuperseded) return
    this.#characters += change * name.length
    this.#accounts.held.ids += change
    this.#accounts.held.characters += change * name.length
    this.#idsByUser.add(user, change)
    this.#charactersByUser.add(user, change * name.length)
  }
}

/** The dedup ids that the jobs of one queue hold. */
export class JobIds {
  readonly #queue: Owner
  readonly #accounts: DedupAccounts
  readonly #tables = new Map<FlowJobState, HolderTable>()
  /** For each job that was moved to a Redis processing list: maps its dedup id to the table that now holds the id. */
  readonly inProcessing = new Map<string, JobIds>()
  /** The number of jobs in these tables, without the jobs that are in processing lists. */
  size = 0

  /** Deleting the last dedup id unsets `queue.jobIds`, so that a queue without such jobs has no tracking overhead. */
  constructor(queue: Owner, accounts: DedupAccounts) {
    this.#queue = queue
    this.#accounts = accounts
  }

  get queueName(): string {
    return this.#queue.name
  }

  get(name: string): IdHolder | undefined {
    for (const { byName } of this.#tables.values()) {
      const job = byName.get(name)
      if (job !== undefined) return job
    }
    return this.inProcessing.get(name)?.get(name)
  }

  /** Returns the job that holds the dedup id, if that job is ready in this queue. */
  readyHolder(name: string): IdHolder | undefined {
    return this.#tables.get('waiting')?.byName.get(name)
  }

  /** Returns the jobs that have lost this dedup id to a successor, in no particular order. */
  superseded(name: string): IdHolder[] {
    const jobs: IdHolder[] = []
    for (const { superseded } of this.#tables.values()) jobs.push(...(superseded.get(name) ?? []))
    return jobs
  }

  at({ index, position }: LogPosition): IdHolder | undefined {
    for (const { byIndex } of this.#tables.values()) {
      const job = byIndex.get(index)?.get(position)
      if (job !== undefined) return job
    }
    return undefined
  }

  /** Adds a job. Unless it is superseded, it takes the dedup id from the previous holder. */
  add(job: IdHolder): void {
    const previous = job.isSuperseded ? undefined : this.get(job.name)
    const previousIds = this.inProcessing.get(job.name) ?? this
    this.size++
    if (previous !== undefined) previousIds.#delete(previous)
    this.#tableOf(job.state).add(job)
    job.origin?.inProcessing.set(job.name, this)
    if (
      previous?.key !== undefined &&
      previous.origin === undefined &&
      this.superseded(job.name).length < SUPERSEDED_MAX
    )
      this.add({ ...previous, isSuperseded: true })
  }

  /** Records the new state of the jobs among these messages. `dueMs` is for delayed messages. */
  track(range: MessageRange, state: FlowJobState, dueMs: number): void {
    for (const job of this.#jobsIn(range)) {
      this.#move(job, state)
      job.retry = undefined
      const isRetry = job.key !== undefined && (range.metadata?.failures ?? 0) > 0
      if (job.handle === undefined && !isRetry) continue
      const handle = handleOf(partOf(range, job.position - range.position, 1))
      job[isRetry ? 'retry' : 'handle'] = state === 'delayed' ? { ...handle, dueMs } : handle
    }
  }

  /** Records that the jobs at these log positions are running. One call covers a whole dispatch. */
  trackDeliveries(batches: Iterable<Record<'indexes' | 'positions', readonly number[]>>): void {
    for (const { indexes, positions } of batches) {
      for (const [i, index] of indexes.entries()) {
        const job = this.at({ index, position: positions[i]! })
        if (job === undefined) continue
        this.#move(job, 'running')
        job.handle = undefined
        job.retry = undefined
      }
    }
  }

  /**
   * Frees the dedup ids of jobs that leave the queue. If a job returns from a Redis processing list to its original
   * queue, its id moves back to that queue's table, `target`.
   */
  free(range: MessageRange, target?: JobIds): void {
    for (const job of this.#jobsIn(range)) {
      if (target !== undefined && job.origin === target) target.add({ ...job, origin: undefined })
      else this.#delete(job)
    }
  }

  /** Transfers the dedup ids of this queue's jobs to the processing list to which a Redis worker moves the jobs. */
  startProcessing(range: MessageRange, list: Owner): void {
    for (const job of this.#jobsIn(range)) {
      if (job.origin !== undefined || job.isSuperseded || (list.jobIds?.size ?? 0) >= PROCESSING_IDS_MAX) continue
      list.jobIds ??= new JobIds(list, this.#accounts)
      list.jobIds.add({ ...job, handle: undefined, retry: undefined, origin: this })
      this.#delete(job)
    }
  }

  /** Frees the ids of all jobs in these states. Returns the work done: a step for each user and each visited job. */
  freeAll(states: readonly FlowJobState[]): number {
    let work = 0
    for (const state of states) {
      const table = this.#tables.get(state)
      if (table === undefined) continue
      work += table.release() + table.fromOtherQueues.size
      for (const { origin, name } of table.fromOtherQueues) origin!.#endProcessing(name)
      this.#tables.delete(state)
      this.#shrink(table.size)
    }
    return work
  }

  /** Iterates over the jobs, in an order that is the same on all replicas. */
  *[Symbol.iterator](): IterableIterator<IdHolder> {
    for (const state of flowJobStates) {
      const table = this.#tables.get(state)
      yield* table?.byName.values() ?? []
      for (const jobs of table?.superseded.values() ?? []) yield* jobs
    }
  }

  *#jobsIn({ index, position, count }: MessageRange): Iterable<IdHolder> {
    if (count > 1 && ![...this.#tables.values()].some(({ byIndex }) => byIndex.has(index))) return
    for (let i = 0; i < count; i++) {
      const job = this.at({ index, position: position + i })
      if (job !== undefined) yield job
    }
  }

  #move(job: IdHolder, state: FlowJobState): void {
    if (job.state === state) return
    this.#tableOf(job.state).delete(job)
    job.state = state
    this.#tableOf(state).add(job)
  }

  #delete(job: IdHolder): void {
    this.#tableOf(job.state).delete(job)
    this.#shrink(1)
    if (job.origin !== undefined) job.origin.#endProcessing(job.name)
  }

  #endProcessing(name: string): void {
    this.inProcessing.delete(name)
    this.#shrink(0)
  }

  #shrink(jobs: number): void {
    this.size -= jobs
    if (this.size === 0 && this.inProcessing.size === 0) this.#queue.jobIds = undefined
  }

  #tableOf(state: FlowJobState): HolderTable {
    const known = this.#tables.get(state)
    if (known !== undefined) return known
    const table = new HolderTable(this.#accounts)
    this.#tables.set(state, table)
    return table
  }
}
