/**
 * The encoding of Kafka batches and Redis pipelines in machine version 5. That version has no frame kinds for them, and
 * no extended headers. It encodes both as transactions, with a magic number in place of the count of deliveries:
 *
 *     batch:    u32 2^30     | the batch's header (batch.ts)
 *     pipeline: u32 2^30 + 1 | u32 bytes of the rest | the pipeline's transactions (pipeline.ts)
 *
 * The rest of the code builds only the present form. The gateway converts each frame while version 5 or an earlier one
 * is in force, since nodes of release 0.3.0 may have to apply it. All later versions still read the old form: it is in
 * stored logs and backups, and a frame that was converted just before an upgrade may reach the log after it.
 */
import { FrameKind, LOG_HEADER_BYTES, logHeader, readFrameStamp, viewOf } from '../frame.ts'
import { AttributeReader, attributeBitsIn } from '../message/attributes.ts'
import { BATCH_HEADER_BYTES } from './batch.ts'
import { hasValidHeader, type PublishKind, publishHeader, ROW_BYTES, writePublishHeader } from './publish-header.ts'

const BATCH_MARK = 2 ** 30
const PIPELINE_MARK = 2 ** 30 + 1
const WORD_BYTES = 4

/**
 * The byte range of a frame's *section*, the extra data that precedes the messages. Depending on `kind`, the section
 * has a transaction's acks (`publish`), a Kafka batch's header, Redis operations or a flow's job tree.
 */
export interface Section {
  readonly kind: PublishKind
  readonly start: number
  readonly end: number
}

/**
 * Machine version 5 encodes a Kafka batch or a Redis pipeline as a transaction, with a magic number in place of the
 * count of deliveries. If there is such a number at `at`, returns the frame's real kind and the byte range of its
 * section. Returns undefined for a real transaction. In a malformed frame the range may be out of bounds. Never throws.
 */
export function markedSection(view: DataView, at: number): Section | undefined {
  if (at + 2 * WORD_BYTES > view.byteLength) return undefined
  const mark = view.getUint32(at, true)
  const start = at + WORD_BYTES
  if (mark === BATCH_MARK) return { kind: FrameKind.batch, start, end: start + BATCH_HEADER_BYTES }
  if (mark !== PIPELINE_MARK) return undefined
  return { kind: FrameKind.pipeline, start: start + WORD_BYTES, end: start + WORD_BYTES + view.getUint32(start, true) }
}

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
