/**
 * The fields that the header of a log frame has in the four kinds of frames with messages: publish frames, batches,
 * pipelines and flows (publish.ts).
 *
 *     tableBytes: bits 0 to 20: bytes of the topics | bits 21 to 30: attribute bits | bit 31: the frame is atomic
 *
 * Ten attribute bits are all that `tableBytes` can hold, and all of them are in use. So since machine version 6 a frame
 * may have an *extended header*: its version is 2, bits 21 to 30 are 0, and a u32 with the attribute bits follows the
 * header. Batches and pipelines are always written in this way. A publish frame has an extended header only if it has
 * an attribute whose bit does not fit into `tableBytes`, so other messages do not pay for new attributes, and older
 * nodes can read them. In the extended header of a batch, bit 21 marks a stored batch (batch.ts).
 */
import { FrameKind, type FrameStamp, LOG_FRAME_VERSION, LOG_HEADER_BYTES, logHeader, writeLogHeader } from '../frame.ts'
import { limits } from '../limits.ts'

export type PublishKind =
  typeof FrameKind.publish | typeof FrameKind.batch | typeof FrameKind.pipeline | typeof FrameKind.flow

const EXTENDED_FRAME_VERSION = 2
/**
 * The bit of the header field `tableBytes` that marks a frame as applied in one step: a transaction, a Kafka batch, a
 * Redis pipeline or a flow. Such a frame has extra data before its messages, such as a transaction's acks.
 */
export const ATOMIC_BIT = 2 ** 31

const EXTENDED_HEADER_BYTES = LOG_HEADER_BYTES + 4
/** The exclusive upper limit on the bytes of a frame's topic table. The header stores that size in 21 bits. */
const TOPIC_BYTES_END = 2 ** 21
/** Attribute masks below this value fit into the header field `tableBytes`. Larger masks need an extended header. */
const INLINE_BITS_END = ATOMIC_BIT / TOPIC_BYTES_END
/** Marks a frame as a stored batch. This value goes into bits 21 to 30 of the header field `tableBytes`. */
const STORED_BATCH_BITS = 1

/** The sizes in bytes of the two fields that a frame has for each message: its topic number and its end offset. */
export const columns = { topic: 2, end: 4 } as const
export const ROW_BYTES = columns.topic + columns.end

interface PublishFields {
  readonly kind: PublishKind
  readonly count: number
  readonly topicBytes: number
  readonly attributeBits: number
  readonly isAtomic: boolean
  readonly isStoredBatch?: boolean
}

export function isPublishKind(kind: number | undefined): kind is PublishKind {
  return (
    kind === FrameKind.publish || kind === FrameKind.batch || kind === FrameKind.pipeline || kind === FrameKind.flow
  )
}

export function headerBytesOf(kind: PublishKind, attributeBits: number): number {
  return kind === FrameKind.publish && attributeBits < INLINE_BITS_END ? LOG_HEADER_BYTES : EXTENDED_HEADER_BYTES
}

/** Writes the header at the start of `view`, and returns its size. `length` is that of the whole frame. */
export function writePublishHeader(view: DataView, stamp: FrameStamp, fields: PublishFields, length: number): number {
  const { kind, count, topicBytes, attributeBits, isAtomic, isStoredBatch } = fields
  const bytes = headerBytesOf(kind, attributeBits)
  const inlineBits = bytes === LOG_HEADER_BYTES ? attributeBits : isStoredBatch ? STORED_BATCH_BITS : 0
  const tableBytes = (isAtomic ? ATOMIC_BIT : 0) + inlineBits * TOPIC_BYTES_END + topicBytes
  writeLogHeader(view, 0, { kind, ...stamp, count, tableBytes }, length)
  if (bytes === EXTENDED_HEADER_BYTES) {
    view.setUint8(1, EXTENDED_FRAME_VERSION)
    view.setUint32(LOG_HEADER_BYTES, attributeBits, true)
  }
  return bytes
}

/** Reads the header fields that are specific to frames with messages. Like `logHeader`, it copies no bytes. */
export const publishHeader = {
  isExtended: (view: DataView, at: number): boolean =>
    logHeader.version(view, at) === EXTENDED_FRAME_VERSION && isPublishKind(logHeader.kind(view, at)),
  isAtomic: (view: DataView, at: number): boolean => logHeader.tableBytes(view, at) >= ATOMIC_BIT,
  isStoredBatch: (view: DataView, at: number): boolean =>
    logHeader.kind(view, at) === FrameKind.batch && inlineBitsOf(view, at) === STORED_BATCH_BITS,
  topicsAt: (view: DataView, at: number): number =>
    at + (publishHeader.isExtended(view, at) ? EXTENDED_HEADER_BYTES : LOG_HEADER_BYTES),
  topicBytes: (view: DataView, at: number): number => logHeader.tableBytes(view, at) % TOPIC_BYTES_END,
  attributeBits: (view: DataView, at: number): number =>
    publishHeader.isExtended(view, at) ? view.getUint32(at + LOG_HEADER_BYTES, true) : inlineBitsOf(view, at),
  /**
   * The most messages that a frame with this header may have. For a transaction, this returns the higher limit of a
   * Redis pipeline. `readPublishFrame` checks the transaction's real limit.
   */
  countMax: (view: DataView, at: number): number => {
    if (!publishHeader.isAtomic(view, at)) return limits.frameMessagesMax
    const hasRecords = logHeader.kind(view, at) === FrameKind.batch && !publishHeader.isStoredBatch(view, at)
    return hasRecords ? limits.batchRecordsMax : limits.batchMessagesMax
  },
} as const

function inlineBitsOf(view: DataView, at: number): number {
  return Math.floor(logHeader.tableBytes(view, at) / TOPIC_BYTES_END) % INLINE_BITS_END
}

/**
 * Whether the frame of `length` bytes at `at` has a complete header whose fields agree with each other. The attribute
 * bits are not checked. Never throws.
 */
export function hasValidHeader(view: DataView, at: number, length: number): boolean {
  if (length < LOG_HEADER_BYTES || at + length > view.byteLength || logHeader.length(view, at) !== length) return false
  const count = logHeader.count(view, at)
  if (count === 0 || count > publishHeader.countMax(view, at)) return false
  const kind = logHeader.kind(view, at)
  if (!publishHeader.isExtended(view, at)) {
    return kind === FrameKind.publish && logHeader.version(view, at) === LOG_FRAME_VERSION
  }
  const mayBePlain = kind === FrameKind.publish
  const hasKnownBits = inlineBitsOf(view, at) === 0 || publishHeader.isStoredBatch(view, at)
  return length >= EXTENDED_HEADER_BYTES && hasKnownBits && (mayBePlain || publishHeader.isAtomic(view, at))
}
