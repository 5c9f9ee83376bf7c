/** Writes frames as machine version 5 had them, for the logs of that version. */
import { FrameKind, LOG_HEADER_BYTES, logHeader, readFrameStamp, viewOf } from '../../../wire/frame.ts'
import { BATCH_HEADER_BYTES } from '../../../wire/frames/batch.ts'
import { hasValidHeader, publishHeader, ROW_BYTES, writePublishHeader } from '../../../wire/frames/publish-header.ts'
import { BATCH_MARK, PIPELINE_MARK } from '../../../wire/frames/version-5.ts'
import { AttributeReader, attributeBitsIn } from '../../../wire/message/attributes.ts'

const WORD_BYTES = 4

/**
 * Converts a frame with an extended header, such as a Kafka batch, to the format of machine version 5. The result is
 * never longer than the input. Returns undefined if the frame is too malformed to convert, or uses something that
 * version 5 lacks: a flow, a stored batch or a newer attribute. Never throws.
 */
export function toVersion5(frame: Uint8Array): Uint8Array | undefined {
  const view = viewOf(frame)
  if (!hasValidHeader(view, 0, frame.length) || publishHeader.isStoredBatch(view, 0)) return undefined
  const kind = logHeader.kind(view, 0)
  const count = logHeader.count(view, 0)
  const topicsAt = publishHeader.topicsAt(view, 0)
  const topicBytes = publishHeader.topicBytes(view, 0)
  const attributeBits = publishHeader.attributeBits(view, 0)
  if (kind === FrameKind.flow || attributeBits > attributeBitsIn(5)) return undefined
  const sectionAt = new AttributeReader(frame, view, topicsAt + topicBytes + ROW_BYTES * count, count, attributeBits)
    .end
  if (sectionAt + (kind === FrameKind.publish ? 0 : WORD_BYTES) > frame.length) return undefined
  if (kind === FrameKind.batch && view.getUint32(sectionAt, true) !== BATCH_HEADER_BYTES) return undefined

  // Machine version 5 recognizes a Kafka batch or a Redis pipeline by a magic u32 at the start of the frame's section.
  // In a batch, the magic number replaces the section's length prefix. In a pipeline, it is inserted before the prefix.
  const markAt = LOG_HEADER_BYTES + sectionAt - topicsAt
  const restAt = markAt + (kind === FrameKind.pipeline ? WORD_BYTES : 0)
  const converted = new Uint8Array(restAt + frame.length - sectionAt)
  const convertedView = viewOf(converted)
  converted.set(frame.subarray(topicsAt, sectionAt), LOG_HEADER_BYTES)
  converted.set(frame.subarray(sectionAt), restAt)
  if (kind !== FrameKind.publish) {
    convertedView.setUint32(markAt, kind === FrameKind.batch ? BATCH_MARK : PIPELINE_MARK, true)
  }
  const isAtomic = publishHeader.isAtomic(view, 0)
  const fields = { kind: FrameKind.publish, count, topicBytes, attributeBits, isAtomic }
  writePublishHeader(convertedView, readFrameStamp(view, 0), fields, converted.length)
  return converted
}
