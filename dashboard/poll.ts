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
  /** When the oldest of the outdated results arrived. Undefined if there was none yet. */
  readonly since: Date | undefined
  readonly cause: MeshError
}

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

/** Repeats all requests of the page at once, after an action or a change of the connection. */
export function refreshPage(): void {
  for (const poll of polls) poll.run()
}

/** Calls `load` periodically and returns its latest result. A change of `key` aborts the call, and starts another. */
export function usePoll<T>(load: (signal: AbortSignal) => Promise<T>, everyMs: number, key = ''): Polled<T> {
  const [answer, setAnswer] = useState<Polled<T>>({})
  const latest = useRef(load)
  latest.current = load
  useEffect(() => {
    const poll = new Poll((signal) => latest.current(signal), everyMs, setAnswer)
    return () => poll.end()
  }, [key, everyMs])
  return answer
}

/** Undefined while all requests of the page are answered. */
export function useStaleness(): Staleness | undefined {
  const [staleness, setStaleness] = useState(pageStaleness)
  useEffect(() => {
    const follow = () => setStaleness(pageStaleness())
    follow()
    changes.addEventListener('change', follow)
    return () => changes.removeEventListener('change', follow)
  }, [])
  return staleness
}

/** Whether the call may get an answer if it is repeated. */
export function isUnanswered(error: unknown): error is MeshError {
  return error instanceof MeshError && (error.retryable || error.outcome === 'unknown' || error.code === 'Aborted')
}

export function throttled(everyMs: number, costMs: number): number {
  return Math.min(STRETCH_MAX * everyMs, Math.max(everyMs, THROTTLE_FACTOR * costMs))
}

function pageStaleness(): Staleness | undefined {
  const timeOf = ({ since }: Staleness) => since?.getTime() ?? Number.MAX_SAFE_INTEGER
  return [...polls].flatMap(({ staleness }) => staleness ?? []).sort((a, b) => timeOf(a) - timeOf(b))[0]
}

class Poll<T> {
  staleness: Staleness | undefined
  readonly #load: (signal: AbortSignal) => Promise<T>
  readonly #everyMs: number
  readonly #update: (answer: Polled<T>) => void
  readonly #stop = new AbortController()
  #timer: ReturnType<typeof setTimeout> | undefined
  #answeredAt: Date | undefined
  #lastDurationMs = 0
  #isLoading = false
  #isWantedAgain = false

  constructor(load: (signal: AbortSignal) => Promise<T>, everyMs: number, update: (answer: Polled<T>) => void) {
    this.#load = load
    this.#everyMs = everyMs
    this.#update = update
    polls.add(this as Poll<unknown>)
    document.addEventListener('visibilitychange', () => this.run(), { signal: this.#stop.signal })
    this.run()
  }

  run(): void {
    clearTimeout(this.#timer)
    if (document.hidden || (this.#everyMs === ONCE && this.#answeredAt !== undefined)) return
    if (this.#isLoading) this.#isWantedAgain = true
    else void this.#run()
  }

  end(): void {
    this.#stop.abort()
    clearTimeout(this.#timer)
    polls.delete(this as Poll<unknown>)
    this.#setStaleness(undefined)
  }

  async #run(): Promise<void> {
    this.#isLoading = true
    const startMs = performance.now()
    const answer: Polled<T> = await this.#load(this.#stop.signal).then(
      (value) => ({ value }),
      (error: Error) => ({ error }),
    )
    this.#isLoading = false
    if (this.#stop.signal.aborted) return
    if (isUnanswered(answer.error)) {
      this.#setStaleness({ since: this.#answeredAt, cause: answer.error })
      return this.#runIn(RETRY_MS)
    }
    this.#answeredAt = new Date()
    this.#update(answer)
    this.#setStaleness(undefined)
    // A single slow request has waited for a reconnect or a stall. Only two in a row show that the work is costly.
    const durationMs = performance.now() - startMs
    const costMs = Math.min(durationMs, this.#lastDurationMs)
    this.#lastDurationMs = durationMs
    if (this.#everyMs !== ONCE) this.#runIn(throttled(this.#everyMs, costMs))
  }

  #runIn(delayMs: number): void {
    this.#timer = setTimeout(() => this.run(), this.#isWantedAgain ? 0 : delayMs)
    this.#isWantedAgain = false
  }

  #setStaleness(staleness: Staleness | undefined): void {
    if (staleness === this.staleness) return
    this.staleness = staleness
    changes.dispatchEvent(new Event('change'))
    // Results with long intervals may be from before the outage too.
    if (!this.#stop.signal.aborted && staleness === undefined && pageStaleness() === undefined) refreshPage()
  }
}
