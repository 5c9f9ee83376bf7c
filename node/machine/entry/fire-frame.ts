/**
 * A fire frame is the leader's proposal to run a schedule, and carries the message to publish. A frame without a
 * message only moves the schedule's due time. leader-frame.ts has the general layout.
 *
 *     trailer   f64 dueMs | f64 nextMs | f64 scheduledForMs
 *
 * The header's fields are reused: `session` holds the schedule's id, `epoch` the schedule's revision, and `sequence`
 * the number of the run. `seen` is 1 for a skipped run, which has no message.
 */
import { FrameKind, logHeader } from '../../../wire/frame.ts'
import { type PublishFrame, PublishFrameBuilder } from '../../../wire/frames/publish.ts'
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import { encodeLeaderFrame, readLeaderFrame } from './leader-frame.ts'

/**
 * The leader's proposal to run a schedule, or to change its due time. It takes effect only if `id`, `revision`, `run`
 * and `dueMs` still match the schedule.
 */
export interface Firing {
  readonly id: number
  readonly revision: number
  readonly run: number
  readonly dueMs: number
  /** The schedule's next due time once this frame is applied. */
  readonly nextMs: number
  /**
   * The time for which the published run was scheduled. It is later than `dueMs` if missed runs are skipped. If the
   * frame only reschedules, this is the time from which the leader computed `nextMs`.
   */
  readonly scheduledForMs: number
  /** The run would reach no queue, so the frame has no message. */
  readonly isSkipped?: boolean
}

export interface FiredMessage {
  readonly destination: string
  readonly bytes: Uint8Array
  readonly attributes: MessageAttributes
}

export function encodeFireFrame(group: number, firing: Firing, message?: FiredMessage): Uint8Array {
  const stamp = {
    group,
    session: firing.id,
    epoch: firing.revision,
    sequence: firing.run,
    seen: firing.isSkipped ? 1 : 0,
  }
  const builder = new PublishFrameBuilder()
  if (message !== undefined) builder.add(message.destination, message.bytes, message.attributes)
  return encodeLeaderFrame(FrameKind.fire, stamp, builder, [firing.dueMs, firing.nextMs, firing.scheduledForMs])
}

/** Returns undefined if the frame at byte offset `at` is malformed, and never throws. */
export function readFireFrame(
  bytes: Uint8Array,
  view: DataView,
  at: number,
): (Firing & { readonly published: PublishFrame | undefined }) | undefined {
  const frame = readLeaderFrame(bytes, view, at, { trailerLength: 3, countMax: 1 })
  if (frame === undefined) return undefined
  const [dueMs = 0, nextMs = 0, scheduledForMs = 0] = frame.trailer
  return {
    id: logHeader.session(view, at),
    revision: logHeader.epoch(view, at),
    run: logHeader.sequence(view, at),
    dueMs,
    nextMs,
    scheduledForMs,
    isSkipped: logHeader.seen(view, at) === 1,
    published: frame.published,
  }
}
