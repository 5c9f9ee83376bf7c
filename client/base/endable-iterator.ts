/**
 * Iterators that `return` ends at once, also while `next` waits. An async generator would wait for that `next` first. So
 * `await using`, `Readable.from` and a responder could not end one that has nothing to yield.
 */
import { onAbort } from './abort.ts'

export const DONE = { done: true, value: undefined } as const

export abstract class EndableIterator<T> implements AsyncIterableIterator<T>, AsyncDisposable {
  readonly #waiting = new Set<(done: typeof DONE) => void>()

  abstract next(): Promise<IteratorResult<T, undefined>>

  /** Stops the work behind the iterator, without waiting for it. Later calls of `next` must report the end. */
  protected abstract leave(): void

  /** Settles like `pending`, or resolves with `DONE` when `return` is called. `next` waits through this method. */
  protected untilReturn<R>(pending: Promise<R>): Promise<R | typeof DONE> {
    return new Promise((resolve, reject) => {
      this.#waiting.add(resolve)
      pending.then(resolve, reject).finally(() => this.#waiting.delete(resolve))
    })
  }

  async return(): Promise<IteratorResult<T, undefined>> {
    for (const resolve of this.#waiting) resolve(DONE)
    this.leave()
    return DONE
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return()
  }
}

/** Takes the application's signal, and returns one that is also aborted when the iterator ends. */
export type WithEnd = (given: AbortSignal | undefined) => AbortSignal

/** Wraps an async generator. It should pass the signal from `withEnd` to all that it waits for. */
export function endable<T>(open: (withEnd: WithEnd) => AsyncIterator<T>): AsyncGenerator<T, void> {
  return new EndableGenerator(open)
}

class EndableGenerator<T> extends EndableIterator<T> {
  readonly #stop = new AbortController()
  /** Undefined once the iterator is left. */
  #source: AsyncIterator<T> | undefined
  #unwatch: (() => void) | undefined

  constructor(open: (withEnd: WithEnd) => AsyncIterator<T>) {
    super()
    this.#source = open((given) => {
      if (given?.aborted) this.#stop.abort(given.reason)
      else this.#unwatch = given && onAbort(given, () => this.#stop.abort(given.reason))
      return this.#stop.signal
    })
  }

  async next(): Promise<IteratorResult<T, undefined>> {
    let step: IteratorResult<T, undefined> = DONE
    try {
      if (this.#source !== undefined) step = await this.untilReturn(this.#source.next())
      return step
    } finally {
      if (step.done) this.#unwatch?.()
    }
  }

  async throw(error: unknown): Promise<never> {
    await this.return()
    throw error
  }

  protected leave(): void {
    this.#unwatch?.()
    this.#stop.abort()
    // Nobody is left to be told of an error.
    this.#source?.return?.().catch(() => {})
    this.#source = undefined
  }
}
