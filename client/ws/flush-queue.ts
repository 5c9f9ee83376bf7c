/**
 * Runs callbacks when the work of one event is done, as `process.nextTick` does. Within `runTurn` they run without
 * Node's queue of ticks, which costs several percent of a single request (docs/internals/adr/0016).
 */

/** Fake timers of a test runner may replace `process.nextTick` while a socket is open. */
const { nextTick } = process
const resolved = Promise.resolve()

const waiting: (() => void)[] = []
let isInTurn = false

/** Calls `work`, and then the callbacks that it has left for the end of the turn, in their order. */
export function runTurn(work: () => void): void {
  if (isInTurn) return work()
  isInTurn = true
  let begun = 0
  try {
    work()
    while (begun < waiting.length) waiting[begun++]!()
  } finally {
    isInTurn = false
    // After an error, the other callbacks still run. The process may go on, and their sockets must not hang.
    while (begun < waiting.length) nextTick(waiting[begun++]!)
    waiting.length = 0
  }
}

export function atTurnEnd(callback: () => void): void {
  if (isInTurn) waiting.push(callback)
  else nextTick(callback)
}

/** Calls back at the end of the running turn. If no turn runs, a microtask begins one for the callback. */
export function soon(callback: () => void): void {
  if (isInTurn) waiting.push(callback)
  else void resolved.then(() => runTurn(callback))
}
