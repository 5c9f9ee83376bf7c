/**
 * Promises that applications often do not await, such as that of an ack. An unhandled rejection of such a promise is
 * logged, and does not end a Node process. If the promise is awaited, the caller gets the rejection, and nothing is
 * logged.
 *
 * Calls that an application depends on, such as `subscribe`, are *critical*. Their unhandled rejections end the process
 * as usual, since the application would otherwise run on without doing its work. Failures because the client was closed
 * or the call aborted are only logged, since the application caused them.
 */
import { throwWithCaller } from './caller-stack.ts'
import type { Clock } from './clock.ts'
import type { Logger } from './logger.ts'

class TrackedPromise<T> extends Promise<T> {
  isAwaited = false

  /** Makes `then` return ordinary promises, so that only the promise that the SDK returned is tracked. */
  static override get [Symbol.species](): PromiseConstructor {
    return Promise
  }

  /** Detects that the application uses the promise. `await`, `catch`, `finally` and `Promise.all` all call `then`. */
  // biome-ignore lint/suspicious/noThenProperty: a promise has it.
  override then<A = T, B = never>(
    onFulfilled?: ((value: T) => A | PromiseLike<A>) | null,
    onRejected?: ((reason: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.isAwaited = true
    return super.then(undefined, throwWithCaller).then(onFulfilled, onRejected)
  }

  onFailure(callback: (error: unknown) => void): void {
    super.then(undefined, callback)
  }
}

interface Failure {
  readonly what: string
  readonly error: unknown
  readonly promise: TrackedPromise<unknown>
  readonly isCritical: boolean
}

/**
 * Logs the rejections of SDK calls that the application has not awaited. The failures of one event-loop turn are
 * aggregated, so that ten thousand failures of one kind become one log line.
 */
export class UnawaitedPromises {
  readonly #clock: Clock
  readonly #logger: Logger
  #failures: Failure[] = []

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock
    this.#logger = logger
  }

  /** Wraps a promise that the application need not await. `what` names the call in the log. */
  watch<T>(what: string, given: Promise<T>, isCritical: boolean): Promise<T> {
    const promise = new TrackedPromise<T>((resolve) => resolve(given))
    promise.onFailure((error) => {
      if (this.#failures.push({ what, error, promise, isCritical }) === 1) this.#clock.defer(() => this.#report())
    })
    return promise
  }

  #report(): void {
    const failures = this.#failures
    this.#failures = []
    const kinds = new Map<string, { readonly first: Failure; count: number }>()
    for (const failure of failures) {
      if (failure.promise.isAwaited) continue
      const { code = '' } = failure.error as { code?: string }
      if (failure.isCritical && code !== 'Closed' && code !== 'Aborted') {
        void Promise.reject(failure.error)
        continue
      }
      const kind = kinds.get(`${failure.what} ${code}`)
      if (kind === undefined) kinds.set(`${failure.what} ${code}`, { first: failure, count: 1 })
      else kind.count++
    }
    for (const { first, count } of kinds.values()) {
      this.#logger.warn(`${first.what} failed, and nobody awaited it`, { count, error: first.error })
    }
  }
}
