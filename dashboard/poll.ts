/**
 * Polls the node while the tab is visible. A request that gets no answer keeps its last result, and makes the whole page
 * stale until it is answered again. So pages handle only the errors with which the node has answered.
 */
import { useEffect, useRef, useState } from 'preact/hooks'
import { MeshError } from '../client/browser.ts'

export interface Polled<T> {
  /** The last result. It stays while the next request is pending or unanswered, so nothing flickers. */
  readonly value?: T
  /** The error with which the node has answered the last request. There is no `value` then. */
  readonly error?: Error
}

export interface Staleness {
  /** When the first request that went unanswered had its last result. Undefined if it had none yet. */
  readonly since: Date | undefined
  readonly cause: MeshError
}

/** A long read may `report` its result so far, which counts as an answer. */
type Load<T> = (signal: AbortSignal, report: (value: T) => void) => Promise<T>

export const SECOND = 1_000
/** As an interval: the result stays once it has arrived. */
export const ONCE = Number.POSITIVE_INFINITY
/** The interval is at least this many times the duration of a request, which throttles the load on a busy node. */
const THROTTLE_FACTOR = 10
/** But it grows only by this factor, since the page counts as current meanwhile. */
const STRETCH_MAX = 2
const RETRY_MS = 500

const polls = new Set<Poll<unknown>>()
const changes = new EventTarget()
let staleness: Staleness | undefined

/** Repeats all requests of the page at once, after an action or a change of the connection. */
export function refreshPage(): void {
  for (const poll of polls) poll.run()
}

/** Calls `load` periodically and returns its latest result. A change of `key` aborts the call, and starts another. */
export function usePoll<T>(load: Load<T>, everyMs: number, key = ''): Polled<T> {
  const [answer, setAnswer] = useState<Polled<T>>({})
  const latest = useRef(load)
  latest.current = load
  useEffect(() => {
    const poll = new Poll<T>((signal, report) => latest.current(signal, report), everyMs, setAnswer)
    return () => poll.end()
  }, [key, everyMs])
  return answer
}

/** Undefined while all requests of the page are answered. */
export function useStaleness(): Staleness | undefined {
  const [current, setCurrent] = useState(pageStaleness)
  useEffect(() => {
    const follow = () => setCurrent(pageStaleness())
    follow()
    changes.addEventListener('change', follow)
    return () => changes.removeEventListener('change', follow)
  }, [])
  return current
}

export function pageStaleness(): Staleness | undefined {
  return staleness
}

/** Whether the call may get an answer if it is repeated. */
export function isUnanswered(error: unknown): error is MeshError {
  return error instanceof MeshError && (error.retryable || error.outcome === 'unknown' || error.code === 'Aborted')
}

function throttled(everyMs: number, costMs: number): number {
  return Math.min(STRETCH_MAX * everyMs, Math.max(everyMs, THROTTLE_FACTOR * costMs))
}

export class Poll<T> {
  readonly #load: Load<T>
  readonly #everyMs: number
  readonly #update: (answer: Polled<T>) => void
  readonly #stop = new AbortController()
  #timer: ReturnType<typeof setTimeout> | undefined
  #answeredAt: Date | undefined
  #lastDurationMs = 0
  #isLoading = false
  #isStale = false
  #isDone = false
  #isWantedAgain = false

  constructor(load: Load<T>, everyMs: number, update: (answer: Polled<T>) => void) {
    this.#load = load
    this.#everyMs = everyMs
    this.#update = update
    polls.add(this as Poll<unknown>)
    document.addEventListener('visibilitychange', () => this.run(), { signal: this.#stop.signal })
    this.run()
  }

  run(): void {
    clearTimeout(this.#timer)
    if (document.hidden || this.#isDone) return
    if (this.#isLoading) this.#isWantedAgain = true
    else void this.#run()
  }

  end(): void {
    this.#stop.abort()
    clearTimeout(this.#timer)
    polls.delete(this as Poll<unknown>)
    this.#setStale(undefined)
  }

  async #run(): Promise<void> {
    this.#isLoading = true
    const [startMs, startedAt] = [performance.now(), Date.now()]
    const answer: Polled<T> = await this.#load(this.#stop.signal, (value) => this.#show({ value })).then(
      (value) => ({ value }),
      (error: Error) => ({ error }),
    )
    this.#isLoading = false
    if (this.#stop.signal.aborted) return
    const durationMs = performance.now() - startMs
    if (isUnanswered(answer.error)) {
      // The whole page is stale until this request is answered, so it does not wait for its interval. But if it fails
      // again while the node answers others, it may fail for its cost, and must not come more often.
      const mayBeCostly = this.#isStale && (durationMs >= RETRY_MS || answer.error.code === 'Overloaded')
      this.#setStale(answer.error)
      const othersAnswered = [...polls].some((poll) => poll !== this && Number(poll.#answeredAt) > startedAt)
      const everyMs = this.#everyMs === ONCE ? SECOND : this.#everyMs
      return this.#runIn(mayBeCostly && othersAnswered ? throttled(everyMs, durationMs) : RETRY_MS)
    }
    this.#isDone = this.#everyMs === ONCE
    this.#show(answer)
    // A single slow request has waited for a reconnect or a stall. Only two in a row show that the work is costly.
    const costMs = Math.min(durationMs, this.#lastDurationMs)
    this.#lastDurationMs = durationMs
    if (!this.#isDone) this.#runIn(throttled(this.#everyMs, costMs))
  }

  #show(answer: Polled<T>): void {
    if (this.#stop.signal.aborted) return
    this.#answeredAt = new Date()
    this.#update(answer)
    if (!this.#isStale) return
    this.#setStale(undefined)
    // The outage may be over, and results with long intervals may be from before it.
    for (const poll of polls) if (poll !== this) poll.run()
  }

  #runIn(delayMs: number): void {
    this.#timer = setTimeout(() => this.run(), this.#isWantedAgain ? 0 : delayMs)
    this.#isWantedAgain = false
  }

  #setStale(cause: MeshError | undefined): void {
    this.#isStale = cause !== undefined
    if (cause !== undefined) staleness = { since: staleness?.since ?? this.#answeredAt, cause }
    else if (![...polls].some((poll) => poll.#isStale)) staleness = undefined
    changes.dispatchEvent(new Event('change'))
  }
}
