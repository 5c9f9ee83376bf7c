/** A run of delayed messages. The messages get their offsets in the stream only when they are due. */
import { Heap } from '../base/heap.ts'
import type { LoggedRun } from './tail.ts'

export interface DelayedRun extends LoggedRun {
  readonly dueMs: number
  readonly partition: number
  /** The run's position in the heap. All other fields are immutable, so a checkpoint need not copy the run. */
  slot: number
}

/** An upper bound of what the delayed messages of a stream will add to its keys and bytes when they become due. */
export class DelayedSum {
  count = 0
  /** The total length of the messages' keys. A message without a key counts with its topic. */
  characters = 0
  bytes = 0

  add({ count, bytes, envelope: { key, topic } }: LoggedRun, sign: 1 | -1): void {
    this.count += sign * count
    this.characters += sign * count * (key ?? topic).length
    this.bytes += sign * bytes
  }
}

/** Returns a heap ordered by due time. Runs that are due at the same time keep their order in the log. */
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
