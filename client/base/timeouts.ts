/** Helpers that wait on the client's clock: sleeping, awaiting a promise with a timeout, and yielding to a caller. */
import { aborted, onAbort } from './abort.ts'
import type { Clock } from './clock.ts'

/** Resolves after `ms`. An abort of the signal rejects at once with `Aborted`, and `outcome` is set on that error. */
export function sleep(
  clock: Clock,
  ms: number,
  signal?: AbortSignal,
  outcome: 'unknown' | 'not-applied' = 'not-applied',
): Promise<void> {
  if (signal?.aborted) return Promise.reject(aborted(signal, outcome))
  return new Promise((resolve, reject) => {
    const cancel = clock.setTimer(ms, () => {
      unwatch?.()
      resolve()
    })
    const unwatch =
      signal &&
      onAbort(signal, () => {
        cancel()
        reject(aborted(signal, outcome))
      })
  })
}

/** Resolves when the promise has settled, or after `ms`. Never rejects. */
export function within(clock: Clock, ms: number, promise: Promise<unknown>): Promise<void> {
  return new Promise((resolve) => {
    const cancel = clock.setTimer(ms, resolve)
    const done = () => {
      cancel()
      resolve()
    }
    promise.then(done, done)
  })
}

/**
 * The number of microtasks that `afterCallerResumes` waits, so that a result can pass through the caller's nested async
 * functions. `clock.defer` alone is not enough in a browser, where it is only one microtask.
 */
const CALLER_STEPS = 10

/**
 * Resolves after the code that awaits the current SDK call has resumed. Consumers wait for this before their first
 * delivery, so that the caller of `subscribe` or `consume` has its result by then.
 */
export async function afterCallerResumes(clock: Clock): Promise<void> {
  for (let i = 0; i < CALLER_STEPS; i++) await undefined
  await new Promise<void>((resolve) => clock.defer(resolve))
}

export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as { then?: unknown } | null | undefined)?.then === 'function'
}
