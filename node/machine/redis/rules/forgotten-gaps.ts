/**
 * Lets XTRIM MAXLEN keep enough entries even if the stream's length is only an estimate.
 *
 * The markers and aborted records of Kafka transactions are gaps: they have offsets, but are not Redis entries. A
 * partition forgets the offsets of old gaps, and keeps only their count and the offset at which they end
 * (stream/transactions.ts). A trim assumes that all forgotten gaps lie in the part that it keeps, so it may keep too
 * many entries.
 *
 * This error must not grow forever. So the trim saves the current count and end offset. Gaps below the saved offset
 * then no longer affect a later trim that cuts at or after that offset.
 */
import type { Stream } from '../../state/state.ts'
import type { Partition } from '../../stream/partition.ts'
import { existingKeyState, NO_FORGOTTEN_GAPS } from '../state/key-state.ts'
import { keyStateOf } from './key-names.ts'

export function hasForgottenGapsFrom(partition: Partition, offset: number): boolean {
  return partition.gapSpans > 0 && Math.max(offset, partition.indexedEnd) < partition.transactions.forgotten.end
}

/**
 * Returns the offset at which a trim must cut so that at least `length` entries remain, or the first offset if the
 * stream may have fewer.
 */
export function offsetKeepingAtLeast(stream: Stream, length: number): number {
  const partition = stream.partitions[0]!
  const { forgotten } = partition.transactions
  const known = [NO_FORGOTTEN_GAPS, existingKeyState(stream)?.forgottenAtTrim ?? NO_FORGOTTEN_GAPS, forgotten]
  const fewestFrom = (offset: number) =>
    Math.max(...known.map(({ count, end }) => partition.countFrom(Math.max(offset, end)) - (forgotten.count - count)))
  return partition.offsetLeaving(length, fewestFrom)
}

/**
 * Call it after a trim. Saves the count and the end offset of the forgotten gaps (old Kafka markers and aborted
 * records), so that a later trim can cut exactly at that offset. The saved values are replaced only once the stream has
 * been trimmed up to that offset.
 */
export function recordForgottenGaps(stream: Stream): void {
  const partition = stream.partitions[0]!
  if (!hasForgottenGapsFrom(partition, partition.first)) return
  const key = keyStateOf(stream)
  if (key.forgottenAtTrim.end <= partition.first) key.forgottenAtTrim = partition.transactions.forgotten
}
