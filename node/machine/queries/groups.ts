/** Read-only views of stream groups: their lag, and what the leader must backfill next. */
import type { GroupStats } from '../../../wire/model/stream.ts'
import { backfillSizeOf, missedIn, roomIn, sealedPartitionOf } from '../delivery/groups.ts'
import { backfillSizeForMoves } from '../delivery/redrive.ts'
import { firstUnchecked, partitionToScan } from '../delivery/unmatched.ts'
import type { Backfill } from '../entry/backfill-frame.ts'
import type { Queue, State, StreamGroup } from '../state/state.ts'
import { type SealedRange, sealedRange } from './streams/streams.ts'

/**
 * Returns the size of the queue's backlog as all tools show it: the ready messages, and for a stream group also the
 * messages that it has not read yet.
 */
export function readyIn({ backlog, group }: Queue): number {
  return backlog.ready + backlog.possiblePoison + (group === undefined ? 0 : sumOf(unreadByPartition(group)))
}

/**
 * Counts the stream group's unread messages in each partition, from its cursor or from `offsets`. If the group has a
 * topic filter (`match`), the count may be too high until all unread messages have been checked against it
 * (delivery/unmatched.ts).
 */
function unreadByPartition({ stream, cursor }: StreamGroup, offsets: readonly number[] = cursor.offsets): number[] {
  return stream.partitions.map((partition, number) => {
    const offset = Math.max(partition.first, offsets[number] ?? 0)
    const { next, deleted, gapIndex } = partition
    const skipped =
      offsets === cursor.offsets
        ? cursor.countSkipped(number, offset, next, deleted, gapIndex)
        : cursor.countRemoved(number, offset, next, deleted)
    return Math.max(0, partition.countFrom(offset) - skipped)
  })
}

/**
 * Counts a stream group's unread messages for a command's result, which must be the same on all replicas. Before
 * machine version 6, every unread offset counts, even one without a message for the group.
 */
export function unreadBy(
  { rules }: State,
  group: StreamGroup,
  offsets: readonly number[] = group.cursor.offsets,
): number {
  if (rules.countsConfirmedMessages) return sumOf(unreadByPartition(group, offsets))
  return sumOf(group.stream.partitions.map(({ first, next }, number) => next - Math.max(first, offsets[number] ?? 0)))
}

function sumOf(counts: readonly number[]): number {
  return counts.reduce((sum, count) => sum + count, 0)
}

/**
 * The approximate time at which the oldest message of the group's backlog was stored in the stream. Infinity if there
 * is none.
 */
export function oldestMsOf({ queue, stream, cursor }: StreamGroup): number {
  if (cursor.removed.size + cursor.unmatched.spans > 0 && readyIn(queue) === 0) return Number.POSITIVE_INFINITY
  return stream.partitions.reduce(
    (oldestMs, partition, number) => {
      const offset = cursor.unmatched.skip(number, Math.max(partition.first, cursor.offsetOf(number)))
      return Math.min(oldestMs, partition.oldestMsFrom(offset))
    },
    queue.backlog.ready > 0 ? cursor.takenMs : Number.POSITIVE_INFINITY,
  )
}

export function groupStatsOf(state: State, group: StreamGroup): GroupStats {
  const { queue, stream, cursor } = group
  const [unread, oldestMs] = [unreadByPartition(group), oldestMsOf(group)]
  const missed = cursor.missed + sumOf(stream.partitions.map((_, number) => missedIn(group, number)))
  const offsets = stream.partitions.map(({ first }, number) => Math.max(first, cursor.offsetOf(number)))
  return {
    stream: stream.name,
    ...(group.reader !== '' && { reader: group.reader }),
    match: cursor.match,
    lag: queue.backlog.length + sumOf(unread),
    unread,
    ...(Number.isFinite(oldestMs) && { oldestMs }),
    missed,
    offsets,
    isBlocked: !queue.backlog.hasNext && roomIn(state, group) === 0,
  }
}

/**
 * Describes which messages the leader should next read from a segment file and propose for a stream group. `from` is
 * the group's cursor, and the read begins at `offset`; retention has removed the messages in between.
 */
export interface BackfillPlan extends Pick<Backfill, 'queue' | 'revision' | 'from'>, SealedRange {
  readonly match: readonly string[]
  readonly room: number
}

export function planBackfill(state: State, group: StreamGroup): BackfillPlan | undefined {
  const room = backfillSizeOf(state, group) || backfillSizeForMoves(state, group)
  if (room === 0) return undefined
  const { queue, stream, cursor } = group
  const { revision, match } = cursor
  const partition = sealedPartitionOf(group)!
  const from = cursor.offsetOf(partition)
  const source = stream.partitions[partition]!
  const range = sealedRange(source, { partition, offset: Math.max(from, source.first), end: source.stable })
  return { queue: queue.id, revision, from, match, room, ...range }
}

/** Describes the sealed messages whose topics the leader should next check against a stream group's `match`. */
export type ScanPlan = Omit<BackfillPlan, 'from' | 'room'>

export function planScan(state: State, group: StreamGroup): ScanPlan | undefined {
  const partition = partitionToScan(state, group)
  if (partition === undefined) return undefined
  const { queue, stream, cursor } = group
  const source = stream.partitions[partition]!
  const range = sealedRange(source, { partition, offset: firstUnchecked(group, partition), end: source.stable })
  return { queue: queue.id, revision: cursor.revision, match: cursor.match, ...range }
}
