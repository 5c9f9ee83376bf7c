/**
 * Promises that users often do not await, such as that of an ack. If such a promise fails and nobody awaits it, a Node
 * process must not end; the logger gets the failure instead. If somebody awaits the promise, they get the rejection,
 * and nothing is logged.
 *
 * Calls that a program depends on, such as `subscribe`, are vital. If a vital call fails and nobody awaits it, the
 * process ends as usual, since the program would run on without doing its work. The exceptions are failures because the
 * client was closed or the call aborted. The user wanted that, so it is only logged.
 */
import { throwWithCaller } from './caller-stack.ts'
import type { Clock } from './clock.ts'
import type { Logger } from './logger.ts'

class Floating<T> extends Promise<T> {
  isAwaited = false

  /** Promises that are derived from this one are ordinary promises. */
  static override get [Symbol.species](): PromiseConstructor {
    return Promise
  }

  /** `await`, `catch`, `finally` and `Promise.all` call this method too. */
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
  readonly promise: Floating<unknown>
  readonly isVital: boolean
}

/** Gathers the failures of one turn, so that ten thousand failures of one kind become one line. */
export class FloatingPromises {
  readonly #clock: Clock
  readonly #logger: Logger
  #failures: Failure[] = []

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock
    this.#logger = logger
  }

  /** Returns the same promise, which nobody has to await. `what` names the call that it comes from. */
  watch<T>(what: string, given: Promise<T>, isVital: boolean): Promise<T> {
    const promise = new Floating<T>((resolve) => resolve(given))
    promise.onFailure((error) => {
      if (this.#failures.push({ what, error, promise, isVital }) === 1) this.#clock.defer(() => this.#tell())
    })
    return promise
  }

  #tell(): void {
    const failures = this.#failures
    this.#failures = []
    const kinds = new Map<string, { readonly first: Failure; count: number }>()
    for (const failure of failures) {
      if (failure.promise.isAwaited) continue
      const { code = '' } = failure.error as { code?: string }
      if (failure.isVital && code !== 'Closed' && code !== 'Aborted') {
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
