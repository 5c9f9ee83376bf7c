/**
 * Builds replacements for a publish, transaction or command frame that the node has rejected. The sequence numbers of
 * that frame must still be used up, because the cluster applies a session's frames only without gaps.
 */
import { type FrameStamp, viewOf } from '../../wire/frame.ts'
import { PublishFrameBuilder, readPublishFrame } from '../../wire/frames/publish.ts'
import type { MessageAttributes } from '../../wire/message/attributes.ts'
import { encodeMessage } from '../../wire/message/message.ts'

/** Builds a placeholder frame that uses up one sequence number. Its message has no topic, so it is not stored. */
export function emptyFrame(stamp: FrameStamp): Uint8Array {
  return frameOf('', encodeMessage(null, undefined), stamp)
}

/**
 * Puts each message of a publish frame into a frame of its own, so that one bad message fails alone. Returns undefined
 * if the frame cannot be read.
 */
export function splitFrame(frame: Uint8Array, stamp: FrameStamp): Uint8Array[] | undefined {
  const whole = readPublishFrame(frame, viewOf(frame), 0, frame.length)
  if (whole === undefined) return undefined
  return Array.from({ length: whole.count }, (_, i) => {
    const topic = whole.topic(whole.topicNumber(i))
    return frameOf(topic, whole.message(i), { ...stamp, sequence: stamp.sequence + i }, whole.attributesOf(i))
  })
}

function frameOf(topic: string, message: Uint8Array, stamp: FrameStamp, attributes?: MessageAttributes): Uint8Array {
  const builder = new PublishFrameBuilder()
  builder.add(topic, message, attributes)
  return builder.finish(stamp)
}
