/** A range of delayed messages. The messages get their offsets in the stream only when they are due. */
import { Heap } from '../base/heap.ts'
import type { LoggedRange } from './tail.ts'

export interface DelayedRange extends LoggedRange {
  readonly dueMs: number
  readonly partition: number
  /**
   * The range's array index in the stream's heap of delayed ranges. It is the only mutable field, and checkpoints do
   * not need it, so they need not copy the range.
   */
  slot: number
}

/** An upper bound of what the delayed messages of a stream will add to its keys and bytes when they become due. */
export class DelayedSum {
  count = 0
  /** The total length of the messages' keys. A message without a key counts with its topic. */
  characters = 0
  bytes = 0

  add({ count, bytes, envelope: { key, topic } }: LoggedRange, sign: 1 | -1): void {
    this.count += sign * count
    this.characters += sign * count * (key ?? topic).length
    this.bytes += sign * bytes
  }
}

/** Returns a heap ordered by due time. Ranges that are due at the same time keep their order in the log. */
export function delayedRanges(): Heap<DelayedRange> {
  return new Heap<DelayedRange>(
    {
      of: ({ slot }) => slot,
      set(range, slot) {
        range.slot = slot
      },
    },
    (a, b) => (a.dueMs - b.dueMs || a.index - b.index || a.position - b.position) < 0,
  )
}
