/**
 * Serves clients that wait for the result of a job. Such a wait is not in the replicated state. The client sends a
 * series of long polls to its own node instead. The wait ends when the result arrives. It also ends if the job has left
 * its queue without a result, which a periodic search, the *sweep* (search.ts), detects.
 *
 * A client that watches a job polls in the same way, and says what it has seen. Its poll also ends when the job differs
 * from that: at once if the handler has reported the change, and otherwise with the next sweep.
 */
import { isInvariantError } from '../../../../raft/index.ts'
import type { QueryRequest } from '../../../../wire/frames/queries.ts'
import { jobStates, type SeenJob, WATCH_WAIT_MS_MAX } from '../../../../wire/model/job.ts'
import { SLICE_MS } from '../../../base/time-slice.ts'
import { type Effect, type JobDelivery, type JobId, jobKey, type StoredJob } from '../../../machine/index.ts'
import type { MessageSource } from '../message-source.ts'
import { type SoughtJob, searchJobs } from './search.ts'

/**
 * The longest wait of a long poll. The limit ensures that the query of a disconnected client does not stay pending. A
 * watcher's poll waits longer, and is checked at this interval instead.
 */
const WAIT_MS_MAX = 5_000
/**
 * How long the node keeps watching for a job's result after the client's last long poll has ended, so that the next
 * poll still gets a result that came in between.
 */
const LINGER_MS = 5_000
/**
 * The node keeps watching for a job's result between two long polls of a client. This is the most jobs that it watches
 * in this way.
 */
const LINGERING_MAX = 65_536
/**
 * The interval between sweeps. A sweep checks that the jobs for which clients wait are still in their queues. A job is
 * first checked after a client has waited this long, so quick jobs are never searched for.
 */
const SWEEP_MS = 500
/**
 * The sweep, which checks that awaited jobs still exist, pauses for its working time multiplied by this factor. So it
 * uses about a tenth of the event loop's time.
 */
const PAUSE_FACTOR = 9
const PAUSE_MS_MAX = 10_000
/**
 * An awaited job counts as gone from its queue once this many consecutive searches (sweeps) have not found it. A single
 * search may miss a message that moves meanwhile.
 */
const MISSES_MIN = 2

/**
 * What ends a wait for a job. It is the stored result if the job has ended, or `gone` if it has left its queue without
 * one. A wait of `queue.watch` also ends at a change: with the job itself if that is running, and otherwise with
 * `changed`, which tells the caller to look the job up again.
 */
export type JobOutcome = StoredJob | 'gone' | 'changed'

/** Ends a pending poll, with the outcome of its job or with a change. */
type EndPoll = (change?: JobOutcome) => void

interface Watcher {
  readonly seen: SeenJob
  /** Whether the client is still connected, and may still watch the job. */
  mayWait(): boolean
}

interface Watch extends SoughtJob {
  readonly queue: string
  readonly sinceMs: number
  /** The pending polls of the job. Those of watchers have what the watcher has seen. */
  readonly polls: Map<EndPoll, SeenJob | undefined>
  /** The job's last delivery that was reported, or null if it has none. Undefined if it must be searched for. */
  delivery: JobDelivery | null | undefined
  outcome: JobOutcome | undefined
  isOver: boolean
  /** How many consecutive searches (sweeps) of the queue have not found the job. */
  misses: number
  /** The applied log index at the start of the last sweep that searched for the job. */
  sweptIndex: number
}

export class JobWaits {
  readonly #source: MessageSource
  readonly #isMissingMessages: () => boolean
  readonly #watches = new Map<string, Watch>()
  /**
   * Saves a job's result for the long polls that ask for it but still wait for the replica to catch up. While catching
   * up, the replica may store the result and evict it again, so these polls could miss it.
   */
  readonly #expected = new WeakMap<QueryRequest<'job'>, Watch>()
  /** The watched jobs for which no long poll is pending, each with the time at which its watch ends. Oldest first. */
  readonly #lingering = new Map<Watch, number>()
  /**
   * For each queue, the running search for its awaited jobs. The searches take turns, so a long one blocks no other.
   */
  readonly #sweeps = new Map<string, AsyncGenerator<undefined>>()
  #cancelTick: (() => void) | undefined
  #cancelPause: (() => void) | undefined

  /**
   * `isMissingMessages` tells whether queued messages are missing from this node's log, so that a search would not find
   * them.
   */
  constructor(source: MessageSource, isMissingMessages: () => boolean) {
    this.#source = source
    this.#isMissingMessages = isMissingMessages
  }

  /**
   * Starts to watch the job of a poll that must first wait for the replica to catch up. Otherwise the poll could miss
   * the result: the entries that are applied meanwhile may store it and evict it again.
   */
  expect(query: QueryRequest<'job'>): void {
    const { name = '', message: id, isRepeated } = query
    if (id === undefined) return
    const known = this.#watches.get(watchKey(name, id))
    const isUsable = known !== undefined && (!known.isOver || (isRepeated === true && known.outcome !== undefined))
    const watch = isUsable ? known : this.#watch(name, id)
    this.#expected.set(query, watch)
    this.#lingering.delete(watch)
    if (watch.polls.size === 0) this.#linger(watch)
  }

  /**
   * Holds a long poll for a job's result. Calls `done` when the job has ended or has left its queue, and after the
   * query's `waitMs` at the latest. Calls it at once if the query is invalid, so that the caller reports the error.
   * For a `watcher`, it also calls it when the job differs from what that has seen.
   */
  whenEnded(query: QueryRequest<'job'>, done: (outcome?: JobOutcome) => void, watcher?: Watcher): void {
    const { name = '', message: id, waitMs = 0, isRepeated } = query
    if (id === undefined) return done()
    const { machine, clock } = this.#source
    const jobs = machine.queues.jobs(name)
    const known = this.#watches.get(watchKey(name, id))
    const outcome =
      jobs?.result(id) ?? this.#expected.get(query)?.outcome ?? (isRepeated === true ? known?.outcome : undefined)
    if (jobs === undefined || outcome !== undefined) return done(outcome)
    const watch = known === undefined || known.isOver ? this.#watch(name, id) : known
    const end: EndPoll = (change) => {
      cancel()
      watch.polls.delete(end)
      if (watch.polls.size === 0) this.#linger(watch)
      done(watch.outcome ?? change)
    }
    const waitFor = (leftMs: number): (() => void) =>
      clock.setTimer(Math.min(leftMs, WAIT_MS_MAX), () => {
        if (leftMs > WAIT_MS_MAX && watcher?.mayWait() && machine.queues.jobs(name) !== undefined)
          cancel = waitFor(leftMs - WAIT_MS_MAX)
        else end()
      })
    let cancel = waitFor(Math.min(waitMs, WATCH_WAIT_MS_MAX))
    const seen = watcher?.seen
    watch.polls.set(end, seen)
    this.#lingering.delete(watch)
    // A watcher that has seen nothing gets an answer at once.
    if (seen !== undefined) this.#endIfChanged(watch, end, seen, seen.state === undefined)
  }

  /** Ends the polls that watch a job whose handler has reported something. */
  noteReport({ queue, session, sequence, consumer, delivery }: Extract<Effect, { type: 'jobReported' }>): void {
    const watch = this.#watches.size === 0 ? undefined : this.#watches.get(watchKey(queue, { session, sequence }))
    if (watch === undefined) return
    watch.delivery = { consumer, delivery }
    for (const [end, seen] of watch.polls) if (seen !== undefined) this.#endIfChanged(watch, end, seen, true)
  }

  /** Ends the polls of watchers that have seen something else than the last sweep. */
  #compareWithSweep(watch: Watch): void {
    const { location, queue } = watch
    const found = location?.queue === queue ? location : undefined
    const state = found === undefined ? 'unknown' : jobStates[found.state]
    for (const [end, seen] of watch.polls) {
      if (seen === undefined) continue
      const differs = seen.state !== state || seen.attempt !== found?.attempt
      // A replica that has installed a snapshot has missed the reports in it.
      if (differs) watch.delivery = undefined
      this.#endIfChanged(watch, end, seen, differs)
    }
  }

  /** `mayDiffer` counts only if the job does not run. A running job is compared with what the watcher has seen. */
  #endIfChanged(watch: Watch, end: EndPoll, seen: SeenJob, mayDiffer: boolean): void {
    const jobs = this.#source.machine.queues.jobs(watch.queue)
    if (watch.delivery === undefined) watch.delivery = jobs?.deliveries(1, watch.id)[0] ?? null
    const running = watch.delivery && jobs?.runningAs(watch.delivery)
    if (running) {
      if (running.attempt !== seen.attempt || revisionOf(running) !== seen.revision) end(running)
    } else if (mayDiffer || seen.revision !== undefined) end(jobs?.result(watch.id) ?? 'changed')
  }

  /** Ends the polls that wait for a job whose result was just stored. */
  wake(queue: string, { session, sequence, result }: Extract<Effect, { type: 'resultStored' }>): void {
    const watch = this.#watches.size === 0 ? undefined : this.#watches.get(watchKey(queue, { session, sequence }))
    if (watch === undefined) return
    finish(watch, result ? { session, sequence, ...result } : this.#source.machine.queues.jobs(queue)?.result(watch.id))
  }

  stop(): void {
    for (const watch of this.#watches.values()) finish(watch, undefined)
    this.#sweeps.clear()
    this.#cancelTick?.()
    this.#cancelPause?.()
  }

  #watch(queue: string, { session, sequence }: JobId): Watch {
    const { clock } = this.#source
    const watch: Watch = {
      id: { session, sequence },
      queue,
      sinceMs: clock.now(),
      polls: new Map(),
      delivery: undefined,
      outcome: undefined,
      isOver: false,
      location: undefined,
      misses: 0,
      sweptIndex: 0,
    }
    this.#watches.set(watchKey(queue, watch.id), watch)
    this.#cancelTick ??= clock.setTimer(SWEEP_MS, () => this.#tick())
    return watch
  }

  #linger(watch: Watch): void {
    const nowMs = this.#source.clock.now()
    // Forget a job that ended quickly. Its callers got the result in their first long polls, and will not poll again.
    const isAnswered = watch.isOver && nowMs - watch.sinceMs < SWEEP_MS
    if (isAnswered || this.#lingering.size >= LINGERING_MAX) this.#forget(watch)
    else this.#lingering.set(watch, nowMs + LINGER_MS)
  }

  #forget(watch: Watch): void {
    const key = watchKey(watch.queue, watch.id)
    watch.isOver = true
    this.#lingering.delete(watch)
    if (this.#watches.get(key) === watch) this.#watches.delete(key)
  }

  #tick(): void {
    const { machine, clock } = this.#source
    const nowMs = clock.now()
    for (const [watch, endMs] of this.#lingering) if (endMs <= nowMs) this.#forget(watch)
    this.#cancelTick = this.#watches.size === 0 ? undefined : clock.setTimer(SWEEP_MS, () => this.#tick())
    const due = new Map<string, Watch[]>()
    for (const watch of this.#watches.values()) {
      const { queue, polls, location, sweptIndex, sinceMs } = watch
      const isUnchanged = location !== undefined && sweptIndex === machine.appliedIndex
      if (isUnchanged) this.#compareWithSweep(watch)
      if (polls.size === 0 || isUnchanged || nowMs - sinceMs < SWEEP_MS || this.#sweeps.has(queue)) continue
      due.getOrInsert(queue, []).push(watch)
    }
    const isIdle = this.#sweeps.size === 0
    for (const [queue, watches] of due) this.#sweeps.set(queue, this.#sweep(queue, watches))
    if (isIdle) void this.#runSweeps()
  }

  async #runSweeps(): Promise<void> {
    const { clock } = this.#source
    let startMs = clock.now()
    // The loop also reaches the queues that are added to `#sweeps` while it runs, because a Map's iterator visits new
    // entries.
    for (const [queue, sweep] of this.#sweeps) {
      const { done } = await sweep.next()
      const workedMs = clock.now() - startMs
      if (workedMs >= SLICE_MS && this.#sweeps.size > 0) {
        await new Promise<void>((resolve) => {
          this.#cancelPause = clock.setTimer(Math.min(PAUSE_FACTOR * workedMs, PAUSE_MS_MAX), resolve)
        })
        startMs = clock.now()
      }
      if (this.#sweeps.delete(queue) && !done) this.#sweeps.set(queue, sweep)
    }
  }

  async *#sweep(queue: string, watches: readonly Watch[]): AsyncGenerator<undefined> {
    const { machine } = this.#source
    const { appliedIndex } = machine
    try {
      yield* searchJobs(this.#source, queue, watches)
    } catch (error) {
      if (isInvariantError(error)) throw error
      // A segment page or log entry could not be read. The job may still exist, so leave it for the next sweep.
      return
    }
    const isConclusive = watches.some(({ location }) => location === undefined) && !this.#isMissingMessages()
    for (const watch of watches.filter(({ isOver }) => !isOver)) {
      watch.sweptIndex = appliedIndex
      watch.misses = watch.location === undefined && isConclusive ? watch.misses + 1 : 0
      if (watch.misses >= MISSES_MIN) finish(watch, 'gone')
      else this.#compareWithSweep(watch)
    }
  }
}

/** The log index of a running job's progress, or 0 if it has none. */
export function revisionOf({ value }: StoredJob): number {
  return typeof value === 'object' ? value.index : 0
}

function finish(watch: Watch, outcome: JobOutcome | undefined): void {
  watch.outcome = outcome
  watch.isOver = true
  for (const end of [...watch.polls.keys()]) end()
}

function watchKey(queue: string, id: JobId): string {
  return `${jobKey(id)} ${queue}`
}
