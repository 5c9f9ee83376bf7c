/**
 * The encoding of Kafka batches and Redis pipelines in machine version 5. That version has no frame kinds for them, and
 * no extended headers. It encodes both as transactions, with a magic number in place of the count of deliveries:
 *
 *     batch:    u32 2^30     | the batch's header (batch.ts)
 *     pipeline: u32 2^30 + 1 | u32 bytes of the rest | the pipeline's transactions (pipeline.ts)
 *
 * Nothing writes this form. All later versions read it, since it is in stored logs and backups.
 */
import { FrameKind } from '../frame.ts'
import { BATCH_HEADER_BYTES } from './batch.ts'
import type { PublishKind } from './publish-header.ts'

export const BATCH_MARK = 2 ** 30
export const PIPELINE_MARK = 2 ** 30 + 1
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
