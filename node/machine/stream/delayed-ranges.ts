/** A range of delayed messages. The messages get their offsets in the stream only when they are due. */
import { Heap } from '../base/heap.ts'
import type { LoggedRange } from './tail.ts'

export interface DelayedRange extends LoggedRange {
  readonly dueMs: number
  readonly partition: number
  /**
   * The range's array index in the stream's heap of delayed ranges. Checkpoints ignore this field, and all other fields
   * are immutable. So a checkpoint need not copy the range.
   */
  slot: number
}

/** The stream grows by at most these amounts when its delayed messages become due. */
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

/** Ranges that are due at the same time keep their order in the log. */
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
