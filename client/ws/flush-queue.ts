/**
 * Runs flush callbacks when the current event has been handled, as `process.nextTick` does. Within `runAndFlush` they
 * bypass Node's tick queue, which costs several percent of a single request's latency (docs/internals/adr/0016).
 */

/** Saves the real `process.nextTick`, since a test runner's fake timers may replace it while a socket is open. */
const { nextTick } = process
const resolved = Promise.resolve()

const waiting: (() => void)[] = []
let isRunning = false

/** Calls `work`, and then runs the flush callbacks that were queued during the call, in order. */
export function runAndFlush(work: () => void): void {
  if (isRunning) return work()
  isRunning = true
  let begun = 0
  try {
    work()
    while (begun < waiting.length) waiting[begun++]!()
  } finally {
    isRunning = false
    // If `work` or a callback has thrown, the remaining flush callbacks run in the next tick. The process may go on,
    // and their sockets must not hang.
    while (begun < waiting.length) nextTick(waiting[begun++]!)
    waiting.length = 0
  }
}

export function queueFlush(callback: () => void): void {
  if (isRunning) waiting.push(callback)
  else nextTick(callback)
}

/** Queues a callback for the end of the current `runAndFlush`. Outside such a call, a microtask starts one for it. */
export function soon(callback: () => void): void {
  if (isRunning) waiting.push(callback)
  else void resolved.then(() => runAndFlush(callback))
}
