/**
 * A backfill frame carries one range of messages that the leader has read from a segment file for a stream group. A
 * frame without messages only moves the group's cursor. leader-frame.ts has the general layout.
 *
 *     trailer   f64 partition | f64 from | f64 next | f64 missed | f64 time of the publish
 *
 * The header has the session and sequence of the original publish, so the messages keep their ids. Two header fields
 * are reused: `epoch` holds the id of the group's queue, and `seen` holds the revision of the group's cursor.
 *
 * Since machine version 6 the epoch may be the id of a stream. The frame then has the copy of one dead letter, and
 * `from` and `next` are its order key (apply/dead-letter-copy.ts).
 */

import { FrameKind, logHeader } from '../../../wire/frame.ts'
import { type PublishFrame, PublishFrameBuilder } from '../../../wire/frames/publish.ts'
import { isCount } from '../../../wire/guards.ts'
import { limits } from '../../../wire/limits.ts'
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import { encodeLeaderFrame, readLeaderFrame } from './leader-frame.ts'

/**
 * Describes how a backfill moves the cursor of a stream group in one partition. The frame takes effect only if the
 * cursor still has this `revision`, and is at the offset `from`.
 */
export interface Backfill {
  readonly queue: number
  readonly revision: number
  readonly partition: number
  readonly from: number
  /** The offset of the group's cursor after the frame is applied. */
  readonly next: number
  /** How many messages between `from` and `next` no longer exist, and so count as missed by the group. */
  readonly missed: number
}

export interface BackfilledMessages {
  readonly session: number
  readonly sequence: number
  readonly publishedMs: number
  readonly destination: string
  readonly attributes: MessageAttributes
  readonly messages: readonly Uint8Array[]
}

export function encodeBackfillFrame(group: number, backfill: Backfill, backfilled?: BackfilledMessages): Uint8Array {
  const { queue, revision, partition, from, next, missed } = backfill
  const stamp = {
    group,
    session: backfilled?.session ?? 0,
    epoch: queue,
    sequence: backfilled?.sequence ?? 0,
    seen: revision,
  }
  const builder = new PublishFrameBuilder()
  for (const message of backfilled?.messages ?? [])
    builder.add(backfilled!.destination, message, backfilled!.attributes)
  return encodeLeaderFrame(FrameKind.backfill, stamp, builder, [
    partition,
    from,
    next,
    missed,
    backfilled?.publishedMs ?? 0,
  ])
}

/** Decodes the backfill frame at byte offset `at`. Returns undefined if it is malformed, and never throws. */
export function readBackfillFrame(
  bytes: Uint8Array,
  view: DataView,
  at: number,
): (Backfill & { readonly publishedMs: number; readonly published: PublishFrame | undefined }) | undefined {
  const frame = readLeaderFrame(bytes, view, at, { trailerLength: 5, countMax: limits.frameMessagesMax })
  if (frame === undefined) return undefined
  const [partition = 0, from = 0, next = 0, missed = 0, publishedMs = 0] = frame.trailer
  if (![partition, from, next, missed].every(isCount) || !Number.isFinite(publishedMs)) return undefined
  const [queue, revision] = [logHeader.epoch(view, at), logHeader.seen(view, at)]
  return { queue, revision, partition, from, next, missed, publishedMs, published: frame.published }
}
