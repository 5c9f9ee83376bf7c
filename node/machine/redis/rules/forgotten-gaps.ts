/**
 * Lets XTRIM MAXLEN cut a stream safely where its length is only an estimate.
 *
 * The markers and aborted records of Kafka transactions are gaps: they have offsets, but are not entries. Of its older
 * gaps a partition knows only how many lie below one offset (stream/transactions.ts). So a trim assumes the worst case,
 * in which all of them lie in the part that it keeps. To stop that surplus from growing with the stream's history, the
 * trim also saves the number and the offset. Later trims can cut at the saved offset exactly.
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
 * Call it after a trim. Saves how many old gaps (Kafka markers and aborted records) lie below which offset, so that
 * later trims can cut there exactly. A saved offset is replaced only once the stream has been cut there or later.
 */
export function recordForgottenGaps(stream: Stream): void {
  const partition = stream.partitions[0]!
  if (!hasForgottenGapsFrom(partition, partition.first)) return
  const key = keyStateOf(stream)
  if (key.forgottenAtTrim.end <= partition.first) key.forgottenAtTrim = partition.transactions.forgotten
}
