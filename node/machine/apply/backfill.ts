/**
 * Applies backfill frames (entry/backfill-frame.ts), with which the leader backfills a stream group from segment files.
 * A frame enqueues its messages and moves the cursor in one step, and only if the cursor is still as the leader saw it.
 * So no message is enqueued twice, however many leaders propose it, and none after a seek. The leader decides whether
 * the group has room.
 *
 * Messages that the retention has removed since the leader read them are left out: they already count as missed.
 */
import { logHeader } from '../../../wire/frame.ts'
import { enqueueInGroup, missedBetween, sealedPartitionOf } from '../delivery/groups.ts'
import { forgetFailuresById } from '../delivery/results.ts'
import { recordUnmatched } from '../delivery/unmatched.ts'
import { readBackfillFrame } from '../entry/backfill-frame.ts'
import { messagePosition } from '../entry/entry.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { State, StreamGroup } from '../state/state.ts'
import { envelopeOf } from '../stream/envelope.ts'
import { applyDeadLetterCopy } from './dead-letter-copy.ts'

export function applyBackfill(context: ApplyContext, bytes: Uint8Array, view: DataView, at: number): void {
  const backfill = readBackfillFrame(bytes, view, at)
  const group = backfill && context.state.groups.get(backfill.queue)
  if (backfill === undefined) return
  if (group === undefined) return applyDeadLetterCopy(context, backfill, backfill.published)
  const { cursor, stream } = group
  const { partition, from, next, missed, published } = backfill
  const count = published?.count ?? 0
  context.markBackfillDue(group)
  if (backfill.revision !== cursor.revision || from !== cursor.offsetOf(partition)) return
  if (next <= from || next - from < missed + count || next > (stream.partitions[partition]?.next ?? 0)) return
  const firstBackfilled = Math.max(next - count, stream.partitions[partition]!.first)
  const removed = cursor.removed.take(partition, firstBackfilled, next)
  const kept = Math.max(0, next - stream.partitions[partition]!.first)
  const gone = Math.max(missed, next - from - kept)
  cursor.missed += missedBetween(group, partition, from, from + gone)
  cursor.moveTo(partition, next)
  // The group's cursor may now have reached the stream's tail. Record which messages there the group's topic filter
  // excludes.
  recordUnmatched(context, group)
  cursor.backfilledMs = context.state.timeMs
  cursor.turn = (partition + 1) % stream.partitions.length
  context.markDispatched(group)
  endOverdueWaits(context.state, group)
  if (published === undefined || kept === 0) return
  const skipped = Math.max(0, count - kept)
  const range = { index: context.index, position: messagePosition(context.frame, skipped), count: count - skipped }
  const firstId = { session: logHeader.session(view, at), sequence: logHeader.sequence(view, at) + skipped }
  forgetFailuresById(context.state, group.queue, firstId, range.count)
  context.state.recorder?.relogged(range, firstId.session, firstId.sequence)
  cursor.takenMs = backfill.publishedMs
  const whole = { ...range, bytes: published.size(skipped, range.count), envelope: envelopeOf(published, 0) }
  enqueueInGroup(context, group, whole, partition, firstBackfilled, removed)
}

/**
 * A receive that has timed out keeps waiting while its stream group is backfilled. This function ends such receives
 * once the group needs no further backfill.
 */
function endOverdueWaits(state: State, group: StreamGroup): void {
  if (!state.rules.endsWaitsAfterBackfill || sealedPartitionOf(group) !== undefined) return
  state.workUnits += group.queue.consumers.size
  for (const { wait, timedOutMs, served } of group.queue.consumers.values()) {
    if (timedOutMs <= state.timeMs && !served) state.waits.set(wait!, state.timeMs)
  }
}
