/**
 * Applies feed frames (entry/feed-frame.ts), with which the leader backfills a stream group from segment files. A frame
 * enqueues its messages and moves the cursor in one step, and only if the cursor is still as the leader saw it. So no
 * message is enqueued twice, however many leaders propose it, and none after a seek. The leader decides whether the
 * group has room.
 *
 * Messages that the retention has removed since the leader read them are left out: they already count as missed.
 */
import { logHeader } from '../../../wire/frame.ts'
import { enqueueInGroup, missedBetween, partsAround } from '../delivery/groups.ts'
import { forgetFailuresById } from '../delivery/results.ts'
import { messagePosition } from '../entry/entry.ts'
import { readFeedFrame } from '../entry/feed-frame.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { envelopeOf } from '../stream/envelope.ts'
import { applyDeadLetterCopy } from './dead-letter-copy.ts'

export function applyFeed(context: ApplyContext, bytes: Uint8Array, view: DataView, at: number): void {
  const feed = readFeedFrame(bytes, view, at)
  const group = feed && context.state.groups.get(feed.queue)
  if (feed === undefined) return
  if (group === undefined) return applyDeadLetterCopy(context, feed, feed.published)
  const { cursor, stream } = group
  const { partition, from, next, missed, published } = feed
  const count = published?.count ?? 0
  context.markFeedable(group)
  if (feed.revision !== cursor.revision || from !== cursor.offsetOf(partition)) return
  if (next <= from || next - from < missed + count || next > (stream.partitions[partition]?.next ?? 0)) return
  const firstFed = Math.max(next - count, stream.partitions[partition]!.first)
  const removed = cursor.removed.take(partition, firstFed, next)
  const kept = Math.max(0, next - stream.partitions[partition]!.first)
  const gone = Math.max(missed, next - from - kept)
  cursor.missed += missedBetween(group, partition, from, from + gone)
  cursor.moveTo(partition, next)
  cursor.fedMs = context.state.timeMs
  cursor.turn = (partition + 1) % stream.partitions.length
  context.markDispatched(group)
  if (published === undefined || kept === 0) return
  const skipped = Math.max(0, count - kept)
  const run = { index: context.index, position: messagePosition(context.frame, skipped), count: count - skipped }
  const firstId = { session: logHeader.session(view, at), sequence: logHeader.sequence(view, at) + skipped }
  forgetFailuresById(context.state, group.queue, firstId, run.count)
  cursor.takenMs = feed.publishedMs
  const whole = { ...run, bytes: published.size(skipped, run.count), envelope: envelopeOf(published, 0) }
  for (const part of partsAround(whole, firstFed, removed)) enqueueInGroup(context, group, part)
}
