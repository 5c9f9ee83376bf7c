/**
 * Counts the messages of one partition that a consumer group or a reader group has read and missed. The retention does
 * not visit the groups, so a group records its losses when it moves, and a query adds those since then.
 */
import type { Partition } from './partition.ts'

export interface GroupProgress {
  readonly read: number
  readonly missed: number
  /** The partition's first offset at the last move. A group that moves to a lower offset does not miss those messages again. */
  readonly countedTo: number
}

export const NO_PROGRESS: GroupProgress = { read: 0, missed: 0, countedTo: 0 }

/** A group without a valid offset misses nothing. Nor does the reader of a compacted stream, which gets the latest values. */
export function missedAt(partition: Partition, { missed, countedTo }: GroupProgress, offset = -1): number {
  if (offset < 0 || partition.latest !== undefined) return missed
  return missed + partition.missedFrom(Math.max(offset, countedTo))
}

/** The progress of a group that leaves this offset, having read so many more messages. */
export function advanced(
  partition: Partition,
  progress: GroupProgress,
  offset: number | undefined,
  read: number,
): GroupProgress {
  return { read: progress.read + read, missed: missedAt(partition, progress, offset), countedTo: partition.first }
}
