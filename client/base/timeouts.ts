/** Ways of waiting. */
import type { Clock } from './clock.ts'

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
 * The most steps that a promise may take through the functions of its caller. In a browser `defer` alone is only one
 * step.
 */
const CALLER_STEPS = 10

/** Resolves after the code that awaits a promise which resolves now has gone on. */
export async function callerGoneOn(clock: Clock): Promise<void> {
  for (let i = 0; i < CALLER_STEPS; i++) await undefined
  await new Promise<void>((resolve) => clock.defer(resolve))
}

export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as { then?: unknown } | null | undefined)?.then === 'function'
}
