/**
 * Counts the messages of one partition that a Kafka group or a Redis group has read and missed. Retention does not
 * update the groups. Instead, a group records its missed messages whenever its offset moves, and a query adds the
 * messages that were missed since that move.
 */
import type { ConsumerGroupStats } from '../../../wire/model/consumer-group.ts'
import type { Partition } from './partition.ts'

export interface GroupProgress {
  readonly read: number
  readonly missed: number
  /**
   * The partition's first offset when the group last moved. Messages below it are never counted as missed twice, even
   * if the group rewinds.
   */
  readonly countedTo: number
}

/** The groups of one protocol, by name. `statsOf` takes only a stream that `streamsOf` has just returned. */
export interface GroupLags {
  readonly groups: Iterable<string>
  streamsOf(group: string): Iterable<string>
  statsOf(group: string, stream: string): ConsumerGroupStats
}

export const NO_PROGRESS: GroupProgress = { read: 0, missed: 0, countedTo: 0 }

/**
 * Returns how many messages a group at `offset` has missed in total. The count does not grow while the group has no
 * valid offset, or in a compacted stream, where the group still gets the last value of each key.
 */
export function missedAt(partition: Partition, { missed, countedTo }: GroupProgress, offset = -1): number {
  if (offset < 0 || partition.compacted !== undefined) return missed
  return missed + partition.missedFrom(Math.max(offset, countedTo))
}

/** Returns the progress of a group after it has moved away from `offset` and has read `read` more messages. */
export function advanced(
  partition: Partition,
  progress: GroupProgress,
  offset: number | undefined,
  read: number,
): GroupProgress {
  return { read: progress.read + read, missed: missedAt(partition, progress, offset), countedTo: partition.first }
}
