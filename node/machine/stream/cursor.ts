/** How far a stream group has read the messages of its stream into its queue. Each such read is called a refill. */
import { topicMatches } from '../../../wire/model/topic-match.ts'
import { NumberSets } from '../base/number-sets.ts'
import type { DelayedRange } from './delayed-ranges.ts'
import type { GapIndex } from './gap-index.ts'
import { isInSpans, type OffsetSet } from './spans.ts'
import { UnmatchedOffsets } from './unmatched.ts'

export class Cursor {
  /** For each partition, the next offset that the group will read. A partition that is not listed yet begins at 0. */
  offsets: number[] = []
  /** The patterns of the topics that the group receives. Empty if it receives all topics. */
  match: readonly string[] = []
  /** Incremented by each seek and each change of `match`, so that a backfill that was planned before is ignored. */
  revision = 0
  /** The number of messages that were already removed or lost when the cursor passed them. */
  missed = 0
  /** The partition that the next refill begins with. */
  turn = 0
  /** When the first message of the last refill was stored, by the wall clock. */
  takenMs = 0
  /** The machine time at which a backfill last moved the cursor. */
  backfilledMs = 0
  /** The number of messages in the queue's backlog after the last refill, and an estimate of their size. */
  heldCount = 0
  heldBytes = 0
  /** For each partition, the offsets ahead of the cursor whose messages were removed from this group. */
  readonly removed = new NumberSets()
  /**
   * The delayed messages that were removed from this group. They have no offsets yet, so they are stored as positions
   * within log entries, keyed by the index of the entry.
   */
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

  /**
   * Counts the messages from `first` to `end` (exclusive) that the group is known to skip. A group skips messages that
   * were removed from it, or that do not match its topic patterns. Offsets in `deleted` or `gaps` are left out, since
   * the stream does not count them as messages.
   */
  countSkipped(
    partition: number,
    first: number,
    end: number,
    deleted: OffsetSet | undefined,
    gaps: GapIndex | undefined,
  ): number {
    return (
      this.countRemoved(partition, first, end, deleted) + this.unmatched.count(partition, first, end, deleted, gaps)
    )
  }

  /**
   * Counts the messages from `first` to `end` (exclusive) that were removed from this group, except those in `deleted`.
   */
  countRemoved(partition: number, first: number, end: number, deleted: OffsetSet | undefined): number {
    const { removed } = this
    if (end <= first) return 0
    if (deleted === undefined) return removed.countFrom(partition, first) - removed.countFrom(partition, end)
    return removed.between(partition, first, end).filter((offset) => !isInSpans(deleted.spans, offset)).length
  }

  /**
   * Call it when delayed messages become due and get offsets, starting at `offset`. Some of the messages may have been
   * removed from this group during their delay. This method converts their log positions (`removedDelayed`) to offsets
   * (`removed`), so that the group skips them.
   */
  markDue({ index, position, count, partition }: DelayedRange, offset: number): void {
    for (const removed of this.removedDelayed.take(index, position, position + count)) {
      this.removed.add(partition, offset + removed - position)
    }
  }

  /**
   * Estimates the size in bytes of the group's backlog, which now has `length` messages, from the average message size
   * after the last refill.
   */
  bytesOf(length: number): number {
    return length >= this.heldCount ? this.heldBytes : Math.ceil((this.heldBytes * length) / this.heldCount)
  }

  /**
   * Updates the estimated size of the group's backlog. Call it before `count` messages with a total size of `bytes`
   * join the backlog, which has `length` messages so far.
   */
  countTaken(length: number, count: number, bytes: number): void {
    this.heldBytes = this.bytesOf(length) + bytes
    this.heldCount = length + count
  }
}

export function matchesAny(patterns: readonly string[], topic: string): boolean {
  return patterns.length === 0 || patterns.some((pattern) => topicMatches(pattern, topic))
}

/** Remembers the last result, since consecutive ranges often have the same topic. */
export class RangeMatcher {
  /** Whether the topic that was tested last matches the group's patterns. */
  isMatch = false
  readonly #patterns: readonly string[]
  #topic: string | undefined

  constructor(patterns: readonly string[]) {
    this.#patterns = patterns
  }

  /** Matches the topic against the patterns, and stores the result in `isMatch`. Returns the amount of work done. */
  check(topic: string): number {
    if (topic === this.#topic) return 1
    this.#topic = topic
    this.isMatch = matchesAny(this.#patterns, topic)
    return 1 + this.#patterns.length
  }
}
