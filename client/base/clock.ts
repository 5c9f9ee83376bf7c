/** The client's clock and random numbers. Both are injected, so that tests can control them. */
import { TIMER_MS_MAX } from '../../wire/limits.ts'

/** The client's source of time and randomness. Pass your own to `connectWith` to control both in a test. */
export interface Clock {
  /** Monotonic milliseconds. */
  now(): number
  /**
   * Milliseconds since 1970. Used only for the timestamps of requests, replies and broadcasts, and for the lag of
   * stream groups.
   */
  wallMs(): number
  /**
   * Calls `callback` once after `ms`. The returned function cancels the timer. A `periodic` timer belongs to a check
   * that repeats for ever; a virtual clock may postpone it while nothing else happens.
   */
  setTimer(ms: number, callback: () => void, kind?: 'periodic'): () => void
  /** Only on a virtual clock: advances it by `ms`, and resolves when the due work is done. */
  readonly advance?: ((ms: number) => Promise<void>) | undefined
  /** True if time stands still until a test moves it. The client then skips backoffs that would block the test. */
  readonly isVirtual?: boolean | undefined
  /** Calls `callback` once, after the pending events. The client uses it to batch the frames of one event-loop turn. */
  defer(callback: () => void): void
  /** A random number in [0, 1). */
  random(): number
}

export const systemClock: Clock = {
  now: () => performance.now(),
  wallMs: () => Date.now(),
  setTimer(ms, callback) {
    // After the event loop was blocked, Node runs the due timers before it reads any socket or port. A call would then
    // time out although its answer came in time. So the callback waits for those events, which may cancel it.
    let isCancelled = false
    const timer = setTimeout(() => systemClock.defer(() => isCancelled || callback()), Math.min(ms, TIMER_MS_MAX))
    return () => {
      isCancelled = true
      clearTimeout(timer)
    }
  },
  // Browsers have no setImmediate. A microtask batches the frames of one event's handlers, which is enough for a
  // browser's load.
  defer:
    typeof setImmediate === 'function' ? (callback) => setImmediate(callback) : (callback) => queueMicrotask(callback),
  random: () => Math.random(),
}
