/** Polls the node while the tab is visible. */
import { useEffect, useRef, useState } from 'preact/hooks'

export interface Polled<T> {
  /** The last result. It stays while the next request is pending, so nothing flickers. */
  readonly value: T | undefined
  /** The error of the last request. Undefined if it succeeded. */
  readonly error: Error | undefined
  /** Polls at once, for example after a change. */
  refresh(): void
}

export const SECOND = 1_000
/** The interval is at least this many times the duration of the last request, which throttles the load on a busy node. */
const THROTTLE_FACTOR = 10

/** Calls `load` periodically and returns its latest result. A change of `key` triggers a call at once. */
export function usePoll<T>(load: () => Promise<T>, everyMs: number, key = ''): Polled<T> {
  const [answer, setAnswer] = useState<Pick<Polled<T>, 'value' | 'error'>>({ value: undefined, error: undefined })
  const latest = useRef(load)
  latest.current = load
  const refresh = useRef(() => {})
  useEffect(() => {
    const poll = new Poll(() => latest.current(), everyMs, setAnswer)
    refresh.current = () => poll.run()
    const onVisibilityChange = () => poll.run()
    document.addEventListener('visibilitychange', onVisibilityChange)
    poll.run()
    return () => {
      document.removeEventListener('visibilitychange', onVisibilityChange)
      poll.end()
    }
  }, [key, everyMs])
  return { ...answer, refresh: () => refresh.current() }
}

class Poll<T> {
  readonly #load: () => Promise<T>
  readonly #everyMs: number
  readonly #update: (answer: (last: Pick<Polled<T>, 'value'>) => Pick<Polled<T>, 'value' | 'error'>) => void
  #timer: ReturnType<typeof setTimeout> | undefined
  #isLoading = false
  #isWantedAgain = false
  #isOver = false

  constructor(
    load: () => Promise<T>,
    everyMs: number,
    update: (answer: (last: Pick<Polled<T>, 'value'>) => Pick<Polled<T>, 'value' | 'error'>) => void,
  ) {
    this.#load = load
    this.#everyMs = everyMs
    this.#update = update
  }

  run(): void {
    clearTimeout(this.#timer)
    if (document.hidden) return
    if (this.#isLoading) this.#isWantedAgain = true
    else void this.#run()
  }

  end(): void {
    this.#isOver = true
    clearTimeout(this.#timer)
  }

  async #run(): Promise<void> {
    this.#isLoading = true
    const startMs = performance.now()
    try {
      const value = await this.#load()
      if (!this.#isOver) this.#update(() => ({ value, error: undefined }))
    } catch (error) {
      if (!this.#isOver) this.#update(({ value }) => ({ value, error: error as Error }))
    }
    this.#isLoading = false
    if (this.#isOver) return
    const delayMs = this.#isWantedAgain ? 0 : Math.max(this.#everyMs, THROTTLE_FACTOR * (performance.now() - startMs))
    this.#isWantedAgain = false
    this.#timer = setTimeout(() => this.run(), delayMs)
  }
}
