/**
 * Spreads the reads of streams over event-loop turns, for all protocols. One write may wake thousands of readers, and
 * a node that served them in one turn would miss its heartbeats. A read that waits here holds no messages yet.
 */
import { WRITE_BYTES, type WriteScheduler } from './write-scheduler.ts'

/**
 * Begins `read` in the next turn that has room. The read counts as one write, since an answer follows it. It must report
 * its messages to `writes.spend` before it first waits, or else the turn admits too many reads.
 */
export function inTurn<Result>(writes: WriteScheduler, read: () => Result | Promise<Result>): Promise<Result> {
  const begin = () => {
    const result = Promise.try(read)
    writes.spend(WRITE_BYTES)
    return result
  }
  return writes.hasRoom ? begin() : new Promise((resolve) => writes.whenRoom(() => resolve(begin())))
}
