/** Messages that wait for a time before they get their offsets in a stream. */
import { Heap } from '../base/heap.ts'
import type { LoggedRun } from './tail.ts'

export interface DelayedRun extends LoggedRun {
  readonly dueMs: number
  readonly partition: number
  /** The position in the heap. Nothing else of a run changes, so a checkpoint shares it. */
  slot: number
}

/** Returns a heap in which runs that are due together have the order of the log. */
export function delayedRuns(): Heap<DelayedRun> {
  return new Heap<DelayedRun>(
    {
      of: ({ slot }) => slot,
      set(run, slot) {
        run.slot = slot
      },
    },
    (a, b) => (a.dueMs - b.dueMs || a.index - b.index || a.position - b.position) < 0,
  )
}
