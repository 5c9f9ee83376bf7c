/** Reads from a segment, and turns the stored batches (ADR 43) among its records into ranges of single messages. */
import { limits } from '../../wire/limits.ts'
import { decodedBytesOf, isInSpans, type SealedRange, type StreamSegment, spanAround } from '../machine/index.ts'
import { decodeBatch } from '../record-batches/stored-batch.ts'
import { gapBetween, type StoredRange } from './record.ts'
import type { SegmentRead, SegmentReader } from './segment-reader.ts'

export interface DecodedRead {
  readonly segment: StreamSegment
  readonly offset: number
  /** `bytesMax` and `countMax` limit the messages after decoding. The result always has at least one range. */
  readonly bytesMax: number
  readonly countMax: number
  /** Whether to leave a stored batch as it is, because the caller skips it or passes it on whole. */
  readonly keepsBatch?: (range: StoredRange) => boolean
  /**
   * Set if the caller expects to use most stored batches without decoding them, so that the read's limits need not
   * allow for their decoded size.
   */
  readonly prefersBatches?: boolean
}

/**
 * Like `SegmentReader.read`, but decodes stored Kafka batches into ranges of messages. Consecutive messages with the
 * same key form one range. A batch's messages before `offset` are left out, and the result may end inside a batch.
 */
export async function readDecoded(reader: Pick<SegmentReader, 'read'>, wanted: DecodedRead): Promise<SegmentRead> {
  const { segment, offset, bytesMax, countMax, prefersBatches = false } = wanted
  const read = await (segment.expansionBytes === undefined
    ? reader.read(segment, offset, bytesMax, countMax)
    : prefersBatches
      ? reader.read(segment, offset, bytesMax, Number.POSITIVE_INFINITY)
      : reader.read(segment, offset, Math.ceil((bytesMax * segment.bytes) / decodedBytesOf(segment)), countMax))
  const hasBatches = 'ranges' in read && read.ranges.some(({ batch }) => batch !== undefined)
  return hasBatches ? { ...read, ranges: decodeRanges(read.ranges, wanted) } : read
}

/** Whether all offsets of the range are to be skipped, as for a batch of an aborted transaction. */
export function isSkippedWhole({ offset, count }: StoredRange, skipped: SealedRange['skipped']): boolean {
  return isInSpans(skipped, offset) && spanAround(skipped, offset)[1] >= offset + count
}

function decodeRanges(
  stored: readonly StoredRange[],
  { offset, bytesMax, countMax, keepsBatch }: DecodedRead,
): StoredRange[] {
  const ranges: StoredRange[] = []
  let [bytes, count] = [0, 0]
  const isFull = () => bytes >= bytesMax || count >= countMax
  for (const range of stored) {
    if (isFull()) break
    if (range.batch === undefined || keepsBatch?.(range) === true) {
      ranges.push(range)
      bytes += range.batch?.length ?? range.messages!.reduce((sum, { length }) => sum + length, 0)
      count += range.batch === undefined && !range.isMarker ? range.count : 1
      continue
    }
    const batch = decodeBatch(range.batch)
    let last: OpenRange | undefined
    let next = Math.max(0, offset - range.offset)
    const removed = range.count - batch.count
    for (let number = Math.max(0, next - removed); number < batch.count && !isFull(); number++) {
      const i = removed === 0 ? number : batch.offsetDelta(number)
      if (i < next) continue
      if (i > next) {
        ranges.push(gapBetween(range.offset + next, range.offset + i, range))
        last = undefined
      }
      next = i + 1
      const { message, key } = batch.message(number)
      if (last === undefined || last.envelope.key !== key || last.count === limits.frameMessagesMax) {
        last = emptyRangeAt(range, i, key)
        ranges.push(last)
      }
      last.messages.push(message)
      last.count++
      bytes += message.length
      count++
    }
  }
  return ranges
}

interface OpenRange extends StoredRange {
  count: number
  readonly messages: Uint8Array[]
}

/** Creates an empty range, to which the caller adds the records of a stored batch from record `i` on. */
function emptyRangeAt(batch: StoredRange, i: number, key: string | undefined): OpenRange {
  const { session, publishedMs, wallMs, timestampMs } = batch
  const { topic, exchange, priority, idBase } = batch.envelope
  return {
    offset: batch.offset + i,
    count: 0,
    session,
    sequence: batch.sequence + i,
    publishedMs,
    wallMs,
    timestampMs,
    isMarker: false,
    envelope: { topic, exchange, key, priority, idBase },
    previous: undefined,
    messages: [],
    batch: undefined,
  }
}
