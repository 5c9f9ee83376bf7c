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
   * The partition's first offset at the time of the group's last offset change. Missed messages below this value have
   * been counted, and are not counted again if the group rewinds.
   */
  readonly countedTo: number
}

/**
 * Gives access to the consumer groups of one protocol (Kafka or Redis), for their lag statistics. `statsOf` takes
 * the streams that `streamsOf` has named, and returns undefined if the group or the stream is gone.
 */
export interface GroupLags {
  readonly groups: Iterable<string>
  streamsOf(group: string): Iterable<string>
  statsOf(group: string, stream: string): ConsumerGroupStats | undefined
}

export const NO_PROGRESS: GroupProgress = { read: 0, missed: 0, countedTo: 0 }

/**
 * Returns how many messages a group has missed, because retention or a trim removed them before they were read.
 * `offset` is the group's current offset. A group without a valid offset misses nothing more. Neither does a group of a
 * compacted stream, since it still gets the last value of each key.
 */
export function missedAt(partition: Partition, { missed, countedTo }: GroupProgress, offset = -1): number {
  if (offset < 0 || partition.compacted !== undefined || partition.cleaning?.isActive) return missed
  return missed + partition.missedFrom(Math.max(offset, countedTo))
}

/**
 * Returns a group's updated counts of read and missed messages after its offset has changed. `offset` is the previous
 * offset, and `read` is the number of newly read messages.
 */
export function advanced(
  partition: Partition,
  progress: GroupProgress,
  offset: number | undefined,
  read: number,
): GroupProgress {
  return { read: progress.read + read, missed: missedAt(partition, progress, offset), countedTo: partition.first }
}
