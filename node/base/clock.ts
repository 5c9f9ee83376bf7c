/**
 * The production clock: Node's monotonic timer behind Raft's clock port. All of a node but its sockets runs on this port.
 *
 * The wall clock is not used here. It only gives the timestamps of messages and the first value of boot ids; server.ts passes it on.
 */
import { performance } from 'node:perf_hooks'
import type { Clock } from '../../raft/index.ts'

export const systemClock: Clock = {
  now: () => performance.now(),
  setTimer(ms, callback) {
    const timer = setTimeout(callback, ms)
    return () => clearTimeout(timer)
  },
  // The check phase follows the poll phase. So everything that sockets and disk had ready in this turn is gathered first.
  defer: (callback) => void setImmediate(callback),
}

/**
 * Node's `process.nextTick`. Fake timers of a test runner may replace that function while a node runs in the test, and
 * the node has to go on.
 */
export const { nextTick } = process

/** A clock whose timers do not keep the process alive, for code that only watches. */
export const backgroundClock: Clock = {
  ...systemClock,
  setTimer(ms, callback) {
    const timer = setTimeout(callback, ms).unref()
    return () => clearTimeout(timer)
  },
}

/** What a virtual clock, which a test moves, adds to a clock. Every other clock fits this type too. */
export interface NodeClock extends Clock {
  /** A virtual clock may postpone a `periodic` timer while nothing else happens. */
  setTimer(ms: number, callback: () => void, kind?: 'periodic'): () => void
  /** True: a pause that only limits the load of the node would make a test wait for no reason. */
  readonly isVirtual?: boolean
}

/**
 * Calls back every `ms` until the returned function is called. If a stall made it miss several calls, it calls back once.
 *
 * The calls come at whole multiples of `ms`, so that all who want to be called each second share one wake-up of the
 * process. An idle node would otherwise wake up for each of them.
 */
export function every(clock: NodeClock, ms: number, callback: () => void): () => void {
  const untilNext = () => {
    const restMs = ms - (clock.now() % ms)
    // A timer may fire a moment early.
    return restMs < ms / 2 ? restMs + ms : restMs
  }
  const tick = () => {
    cancel = clock.setTimer(untilNext(), tick, 'periodic')
    callback()
  }
  let cancel = clock.setTimer(untilNext(), tick, 'periodic')
  return () => cancel()
}

/** Passes a call on, unless it passed one on within the last `ms`. This is for log lines that would come again and again. */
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
