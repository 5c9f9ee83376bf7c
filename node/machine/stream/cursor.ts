/** How far a group has taken the messages of its stream into its queue. */
import { topicMatches } from '../../../wire/model/topic-match.ts'
import { NumberSets } from '../base/number-sets.ts'
import type { DelayedRun } from './delayed-runs.ts'
import { UnmatchedOffsets } from './unmatched.ts'

export class Cursor {
  /** The next offset of each partition. A partition that was added later begins at 0. */
  offsets: number[] = []
  /** The patterns of the topics that the group takes. Empty: all. */
  match: readonly string[] = []
  /** Rises with each seek and each change of `match`. */
  revision = 0
  /** The messages that were gone when the cursor passed them. */
  missed = 0
  /** The partition that the next refill begins with. */
  turn = 0
  /** When the first message of the last refill was stored, by the wall clock. */
  takenMs = 0
  /** When a feed last moved the cursor, by machine time. */
  fedMs = 0
  /** The length of the backlog after the last refill, and an estimate of its size then. */
  heldCount = 0
  heldBytes = 0
  /** For each partition, the offsets ahead of the cursor whose messages were removed from this group. */
  readonly removed = new NumberSets()
  /** The same for delayed messages, which have no offsets yet: for each log index, their positions. */
  readonly removedDelayed = new NumberSets()
  readonly unmatched = new UnmatchedOffsets()

  offsetOf(partition: number): number {
    return this.offsets[partition] ?? 0
  }

  moveTo(partition: number, offset: number): void {
    while (this.offsets.length < partition) this.offsets.push(0)
    this.offsets[partition] = offset
    this.removed.take(partition, 0, offset)
    this.unmatched.forgetBelow(partition, offset)
  }

  /** Moves the marks of a delayed run to its offsets, which begin at `offset`. */
  markDue({ index, position, count, partition }: DelayedRun, offset: number): void {
    for (const removed of this.removedDelayed.take(index, position, position + count)) {
      this.removed.add(partition, offset + removed - position)
    }
  }

  /** The estimated size of the backlog, which has this length now. */
  bytesOf(length: number): number {
    return length >= this.heldCount ? this.heldBytes : Math.ceil((this.heldBytes * length) / this.heldCount)
  }

  /** Call it before messages join a backlog of this length. */
  countTaken(length: number, count: number, bytes: number): void {
    this.heldBytes = this.bytesOf(length) + bytes
    this.heldCount = length + count
  }
}

export function matchesAny(patterns: readonly string[], topic: string): boolean {
  return patterns.length === 0 || patterns.some((pattern) => topicMatches(pattern, topic))
}
