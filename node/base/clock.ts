/**
 * The production clock: Node's monotonic time and timers behind Raft's `Clock` interface. The components of a node get
 * their clock as a parameter, so that tests can pass a virtual one.
 *
 * This is not the wall clock. server.ts passes that to the core separately, for the timestamps of messages and the
 * first value of boot ids.
 */
import { performance } from 'node:perf_hooks'
import type { Clock } from '../../raft/index.ts'

export const systemClock: Clock = {
  now: () => performance.now(),
  setTimer(ms, callback) {
    const timer = setTimeout(callback, ms)
    return () => clearTimeout(timer)
  },
  // `setImmediate` runs after Node's poll phase, so all I/O events of this event-loop turn are handled before the
  // callback.
  defer: (callback) => void setImmediate(callback),
}

/** The original `process.nextTick`, so that a node in a test keeps running when fake timers replace that function. */
export const { nextTick } = process

/** A clock whose timers do not keep the process alive, for monitoring code. */
export const backgroundClock: Clock = {
  ...systemClock,
  setTimer(ms, callback) {
    const timer = setTimeout(callback, ms).unref()
    return () => clearTimeout(timer)
  },
}

/** Raft's `Clock` with optional extensions for the virtual clock of tests. Every `Clock` satisfies this type. */
export interface NodeClock extends Clock {
  /** A virtual clock may postpone a `periodic` timer while nothing else happens. */
  setTimer(ms: number, callback: () => void, kind?: 'periodic'): () => void
  /** True for a virtual clock. Delays that only limit the node's load are skipped then. */
  readonly isVirtual?: boolean
}

/**
 * Calls back every `ms` until the returned function is called. Calls missed during a stall are merged into one.
 *
 * Calls are aligned to multiples of `ms`, so that periodic tasks share one wake-up of an idle process. They come
 * `phaseMs` earlier if that is given.
 */
export function every(clock: NodeClock, ms: number, callback: () => void, phaseMs = 0): () => void {
  const untilNext = () => {
    const restMs = ms - ((clock.now() + phaseMs) % ms)
    // A timer may fire slightly before the multiple of `ms` that it was set for. Skip that multiple then, or the
    // callback would run twice for it.
    return restMs < ms / 2 ? restMs + ms : restMs
  }
  const tick = () => {
    cancel = clock.setTimer(untilNext(), tick, 'periodic')
    callback()
  }
  let cancel = clock.setTimer(untilNext(), tick, 'periodic')
  return () => cancel()
}

/** Throttles `callback` to one call per `ms` and drops the others. Used for log lines that would repeat. */
export function atMostEvery<T extends unknown[]>(
  clock: Clock,
  ms: number,
  callback: (...values: T) => void,
): (...values: T) => void {
  let lastMs = Number.NEGATIVE_INFINITY
  return (...values) => {
    if (clock.now() - lastMs < ms) return
    lastMs = clock.now()
    callback(...values)
  }
}

/** Resolves after `ms`, or as soon as the signal is aborted. */
export function pause(clock: Clock, ms: number, signal?: AbortSignal): Promise<void> {
  if (signal?.aborted) return Promise.resolve()
  return new Promise((resolve) => {
    const end = () => {
      cancel()
      signal?.removeEventListener('abort', end)
      resolve()
    }
    const cancel = clock.setTimer(ms, end)
    signal?.addEventListener('abort', end)
  })
}

/** Resolves with the promise's value, or with undefined after `ms`. */
export function within<T>(clock: Clock, ms: number, promise: Promise<T>): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const cancel = clock.setTimer(ms, () => resolve(undefined))
    promise.then(resolve, reject).finally(cancel)
  })
}
