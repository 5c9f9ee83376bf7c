/**
 * Fire frames: the leader's proposal to run a schedule, or only to move its due time. The message is in the frame, since
 * queues refer to bodies in the log.
 *
 *     a publish frame with one message, or a header with the count 0 | f64 dueMs | f64 nextMs | f64 scheduledForMs
 *
 * In the header, the session is the schedule's generated id, the epoch its revision, and the sequence the number of the
 * run. So the message is read, and has an id, like any other. `seen` is 1 for a skipped run, which has no message.
 */
import { FrameKind, LOG_HEADER_BYTES, logHeader, viewOf, writeLogHeader } from '../../../wire/frame.ts'
import { PublishFrame, PublishFrameBuilder } from '../../../wire/frames/publish.ts'
import { limits } from '../../../wire/limits.ts'
import { ATTRIBUTE_BITS, type MessageAttributes } from '../../../wire/message/attributes.ts'
import { DESTINATION_BYTES_MAX } from '../../../wire/model/destination.ts'

const TRAILER_BYTES = 24
/** The lower 21 bits of `tableBytes` are the size of the topics, and the next ones flag attributes. */
const TABLE_BYTES_END = 2 ** 21 * (ATTRIBUTE_BITS + 1)

/** The frame takes effect only if the first four fields still match the schedule. */
export interface Firing {
  readonly id: number
  readonly revision: number
  readonly run: number
  readonly dueMs: number
  /** The due time after this frame. */
  readonly nextMs: number
  /**
   * The due time that the message is for. It is later than `dueMs` if missed runs are left out. In a frame that only
   * moves the due time: the time from which `nextMs` was counted.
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
  const published = builder.finish(stamp)
  const frame = new Uint8Array(published.length + TRAILER_BYTES)
  const view = viewOf(frame)
  frame.set(published)
  const tableBytes = logHeader.tableBytes(view, 0)
  writeLogHeader(view, 0, { kind: FrameKind.fire, ...stamp, count: builder.count, tableBytes }, frame.length)
  for (const [i, ms] of [firing.dueMs, firing.nextMs, firing.scheduledForMs].entries()) {
    view.setFloat64(published.length + 8 * i, ms, true)
  }
  return frame
}

/** Returns undefined if the frame is malformed. Never throws. */
export function readFireFrame(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  length: number,
): (Firing & { readonly published: PublishFrame | undefined }) | undefined {
  const end = at + length - TRAILER_BYTES
  const count = logHeader.count(view, at)
  if (end < at + LOG_HEADER_BYTES || count > 1 || logHeader.tableBytes(view, at) >= TABLE_BYTES_END) return undefined
  const published = count === 0 ? undefined : new PublishFrame(bytes, view, at)
  if (published?.isValid(end, DESTINATION_BYTES_MAX, limits.messageBytesMax, limits.ttlMsMax) === false)
    return undefined
  return {
    id: logHeader.session(view, at),
    revision: logHeader.epoch(view, at),
    run: logHeader.sequence(view, at),
    dueMs: view.getFloat64(end, true),
    nextMs: view.getFloat64(end + 8, true),
    scheduledForMs: view.getFloat64(end + 16, true),
    isSkipped: logHeader.seen(view, at) === 1,
    published,
  }
}
