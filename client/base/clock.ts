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
  /**
   * Only in browsers, where `defer` is a microtask: calls `callback` after the pending events.
   *
   * @internal
   */
  readonly afterEvents?: ((callback: () => void) => void) | undefined
  /** A random number in [0, 1). */
  random(): number
}

/** If a task has waited for longer, in milliseconds, the page was busy, and further events may be pending. */
const BUSY_MS = 20
/** A page that is always busy must still run its timers. */
const TASKS_MAX = 8
/** After a busy time, the browser gets this many milliseconds to pass on the frames that it has held back. */
const CATCH_UP_MS = 50

const hasImmediate = typeof setImmediate === 'function'
const afterEvents: typeof afterTasks = hasImmediate ? (callback) => void setImmediate(callback) : afterTasks

/**
 * Waits for two tasks in a row that did not have to wait, since a browser may take two to report a socket's frames.
 * `dueMs` is the time since which the callback has waited already.
 */
function afterTasks(callback: () => void, dueMs?: number): void {
  let tasks = 0
  let promptTasks = 0
  const wait = (sinceMs = performance.now()) =>
    postTask(() => {
      promptTasks = performance.now() - sinceMs > BUSY_MS ? 0 : promptTasks + 1
      if (promptTasks === 2 || ++tasks === TASKS_MAX) callback()
      // In a hidden tab every timer is late, and the pause would take a second.
      else if (promptTasks > 0 || globalThis.document?.hidden) wait()
      else setTimeout(() => wait(), CATCH_UP_MS)
    })
  wait(dueMs)
}

/**
 * Unlike a timer, a message is not throttled in a hidden tab. And a timer that its task sets does not count as chained,
 * which Chromium would fire only once a minute there.
 */
function postTask(callback: () => void): void {
  // jsdom has neither `setImmediate` nor `MessageChannel`.
  if (typeof MessageChannel !== 'function') return void setTimeout(callback)
  const { port1, port2 } = new MessageChannel()
  port1.onmessage = () => {
    port1.close()
    callback()
  }
  port2.postMessage(0)
}

export const systemClock: Clock = {
  now: () => performance.now(),
  wallMs: () => Date.now(),
  setTimer(ms, callback) {
    // After the event loop was blocked, the due timers run before it reads any socket or port. A call would then
    // time out although its answer came in time. So the callback waits for those events, which may cancel it.
    let isCancelled = false
    const dueMs = hasImmediate ? undefined : performance.now() + ms
    const timer = setTimeout(() => afterEvents(() => isCancelled || callback(), dueMs), Math.min(ms, TIMER_MS_MAX))
    return () => {
      isCancelled = true
      clearTimeout(timer)
    }
  },
  // Browsers have no setImmediate. A microtask batches the frames of one event's handlers, which is enough for a
  // browser's load. It also sends them before the page is busy with its next task.
  defer: hasImmediate ? afterEvents : (callback) => queueMicrotask(callback),
  afterEvents: hasImmediate ? undefined : afterEvents,
  random: () => Math.random(),
}
