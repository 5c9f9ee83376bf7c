/**
 * Tells publishers where their messages were stored: at which stream offsets, or at which positions in the log. A
 * session may retain only a limited number of outcomes, so one outcome covers all consecutive messages of a frame that
 * got consecutive offsets in one partition.
 */

import type { PublishFrame } from '../../../wire/frames/publish.ts'
import { partitionFor } from '../delivery/streams.ts'
import { messagePosition } from '../entry/entry.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { FirstMessage } from '../state/dedup/ids.ts'
import type { Attachment } from '../state/effect.ts'
import { retainOutcome } from '../state/outcomes.ts'
import type { Route, Session, State, Stream } from '../state/state.ts'

/**
 * Tells the publisher at which offsets the stream has stored `count` messages of the frame, from message number `first`
 * on. Call it before the session's `lastSequence` includes these messages. The session must have capacity for an
 * outcome.
 */
export function reportOffsets(
  context: ApplyContext,
  session: Session,
  to: Attachment,
  stream: Stream,
  frame: PublishFrame,
  first: number,
  count: number,
): void {
  const partition = partitionFor(stream, frame, first)
  const offset = stream.partitions[partition]!.next - count
  const last = context.receipt
  const isContinued =
    last?.frame === context.frame &&
    last.stream === stream &&
    last.first + last.result.count === first &&
    last.result.partition === partition
  // If these messages directly follow those of the last outcome in the same partition, extend that outcome in place. It
  // has not been sent yet, since effects are performed after the entry.
  if (isContinued) last.result.count += count
  else {
    const result = { partition, offset, count }
    context.receipt = { frame: context.frame, stream, first, result }
    retainOutcome(context, session, to, { sequence: session.lastSequence + 1, result })
  }
}

/** If message `i` was just appended to a stream, returns its partition and offset, to be kept with its dedup id. */
export function appendedAt(
  { rules }: State,
  { target }: Route,
  frame: PublishFrame,
  i: number,
): FirstMessage['appended'] {
  if (target === undefined || !rules.keepsOffsets) return undefined
  const partition = partitionFor(target, frame, i)
  return { partition, offset: target.partitions[partition]!.next - 1 }
}

export function positionOf({ index, frame }: ApplyContext, message: number): { index: number; position: number } {
  return { index, position: messagePosition(frame, message) }
}
