/**
 * The layout of the frames in which the leader itself proposes messages: fire frames for schedules, and backfill frames
 * for stream groups. The frame contains the message bodies, because queues can refer only to bodies in the log.
 *
 *     the layout of a publish frame, with a different frame kind and possibly no message | f64[] trailer
 *
 * So these messages are read and identified like published messages. The header and the trailer describe the state that
 * the leader saw when it built the frame. The frame takes effect only if that state is unchanged.
 */
import { type FrameKind, type FrameStamp, LOG_HEADER_BYTES, logHeader, viewOf } from '../../../wire/frame.ts'
import { PublishFrame, type PublishFrameBuilder } from '../../../wire/frames/publish.ts'
import { publishHeader } from '../../../wire/frames/publish-header.ts'
import { limits } from '../../../wire/limits.ts'
import { DESTINATION_BYTES_MAX } from '../../../wire/model/destination.ts'

const NUMBER_BYTES = 8

export function encodeLeaderFrame(
  kind: FrameKind,
  stamp: FrameStamp,
  messages: PublishFrameBuilder,
  trailer: readonly number[],
): Uint8Array {
  const { length } = messages
  const frame = messages.finish(stamp, new Uint8Array(length + NUMBER_BYTES * trailer.length))
  const view = viewOf(frame)
  view.setUint8(0, kind)
  view.setUint32(4, frame.length, true)
  for (const [i, value] of trailer.entries()) view.setFloat64(length + NUMBER_BYTES * i, value, true)
  return frame
}

export interface LeaderFrame {
  /** A reader for the frame's messages. Undefined if the frame only moves a cursor or a due time, and has none. */
  readonly published: PublishFrame | undefined
  readonly trailer: readonly number[]
}

/** Decodes the messages and trailing numbers of a fire or backfill frame. Returns undefined if it is malformed. */
export function readLeaderFrame(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  { trailerLength, countMax }: { readonly trailerLength: number; readonly countMax: number },
): LeaderFrame | undefined {
  const end = at + logHeader.length(view, at) - NUMBER_BYTES * trailerLength
  const count = logHeader.count(view, at)
  const isKnown = count <= countMax && !publishHeader.isAtomic(view, at)
  if (end < at + LOG_HEADER_BYTES || !isKnown) return undefined
  const published = count === 0 ? undefined : new PublishFrame(bytes, view, at)
  if (published?.isValid(end, DESTINATION_BYTES_MAX, limits.messageBytesMax, limits.ttlMsMax) === false)
    return undefined
  const trailer: number[] = []
  for (let i = 0; i < trailerLength; i++) trailer.push(view.getFloat64(end + NUMBER_BYTES * i, true))
  return { published, trailer }
}

/** Reads the last number of a leader frame. In a backfill frame, it is the time when the messages were published. */
export function lastOfTrailer(view: DataView, at: number): number {
  return view.getFloat64(at + logHeader.length(view, at) - NUMBER_BYTES, true)
}
