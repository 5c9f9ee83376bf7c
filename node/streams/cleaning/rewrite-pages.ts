/**
 * Builds the pages of a rewritten segment from the segments that it replaces. The leader uses the same functions to
 * compute the new segment's size. All nodes must write the same bytes, so any change to the output needs a new machine
 * version.
 */
import type { Clock } from '../../../raft/index.ts'
import { releaseBuffer } from '../../../wire/collections/buffer-pool.ts'
import { MeshError } from '../../../wire/errors.ts'
import { viewOf } from '../../../wire/frame.ts'
import { nextTurn, runInTimeSlices } from '../../base/time-slice.ts'
import { pagesFor, type Rewrite, type StreamSegment } from '../../machine/index.ts'
import { cleanBatch } from '../../record-batches/cleaned-batch.ts'
import { Field } from '../../record-batches/format.ts'
import { type PageRange, PageWriter } from '../page.ts'
import { encodeGapEnd, encodeRecord, type StoredRange } from '../record.ts'
import type { SegmentReader } from '../segment-reader.ts'
import { Bitmap } from './bitmap.ts'

const READ_BYTES = 512 * 1024
const BUFFER_PAGES = 256

export interface SegmentSource {
  readonly clock: Pick<Clock, 'now' | 'defer'>
  readonly reader: Pick<SegmentReader, 'read'>
}

/** A rewritten segment has another size than the log says, which is a bug. */
export class WrongSizeError extends Error {
  override readonly name = 'WrongSizeError'
}

/**
 * Yields the segment's records from the offset `first` on, one list at a time. A list is valid only until the next list
 * is requested. Rejects with OffsetGone if messages are lost, and passes on the errors of `reader`.
 */
export async function* recordsOf(
  { clock, reader }: SegmentSource,
  segment: StreamSegment,
  first: number,
): AsyncGenerator<StoredRange[]> {
  for (let offset = Math.max(first, segment.first); offset < segment.next;) {
    const read = await reader.read(segment, offset, READ_BYTES, Number.POSITIVE_INFINITY)
    if ('lostUntil' in read)
      throw new MeshError('OffsetGone', `the offsets ${offset} to ${read.lostUntil - 1} are damaged on all nodes`)
    yield read.ranges.filter(({ isMarker }) => !isMarker)
    releaseBuffer(read.buffer)
    offset = read.ranges.at(-1)!.offset + read.ranges.at(-1)!.count
    await nextTurn(clock)
  }
}

export function messagesIn({ batch, count }: StoredRange): number {
  return batch === undefined ? count : viewOf(batch).getInt32(Field.count)
}

/**
 * Returns `range` without the messages that are marked in the bitmap `removed`. Bit number `first` stands for the
 * range's first message.
 */
export function* remainderOf(range: StoredRange, removed: Bitmap, first: number): Generator<undefined, StoredRange[]> {
  const kept: number[] = []
  const count = messagesIn(range)
  for (let i = 0; i < count; i++) if (!removed.has(first + i)) kept.push(i)
  if (kept.length === count) return [range]
  if (kept.length === 0) return []
  if (range.batch !== undefined) return [{ ...range, ...(yield* cleanBatch(range.batch, kept)) }]
  const parts: StoredRange[] = []
  for (let i = 0; i < kept.length; i++) {
    const from = kept[i]!
    while (kept[i + 1] === kept[i]! + 1) i++
    const messages = range.messages!.slice(from, kept[i]! + 1)
    parts.push({
      ...range,
      offset: range.offset + from,
      sequence: range.sequence + from,
      count: messages.length,
      messages,
    })
  }
  return parts
}

/** Yields the pages of the new segment in order. Rejects with WrongSizeError, or as `recordsOf` does. */
export async function* rewritePages(
  { sources, removals, segment }: Rewrite,
  from: SegmentSource,
): AsyncGenerator<PageRange> {
  const { first, next, pages, firstWallMs, lastWallMs, timestampMs } = segment
  const writer = new PageWriter(
    { ...segment, pages: 0, next: first, lastWallMs: firstWallMs, timestampMs: 0 },
    pages,
    BUFFER_PAGES,
  )
  let [recordBytes, messageBytes] = [0, 0]
  const write = (end: number, times: Pick<StoredRange, 'wallMs' | 'timestampMs'>, parts: readonly Uint8Array[]) => {
    const bytes = parts.reduce((sum, { length }) => sum + length, 0)
    recordBytes += bytes
    messageBytes += bytes - parts[0]!.length
    if (pagesFor(recordBytes) > pages) throw new WrongSizeError()
    writer.begin(end, times.wallMs, times.timestampMs)
    for (const part of parts) writer.put(part.length, part)
  }
  for (const [i, source] of sources.entries()) {
    const removed = Bitmap.decode(removals[i]!)
    let number = 0
    function* copy(ranges: readonly StoredRange[]): Generator<undefined> {
      for (const range of ranges) {
        for (const kept of yield* remainderOf(range, removed, number))
          write(kept.offset + kept.count, kept, encodeRecord(kept))
        number += messagesIn(range)
        yield
      }
    }
    for await (const ranges of recordsOf(from, source, first)) {
      await runInTimeSlices(from.clock, copy(ranges))
      yield* writer.drain()
    }
  }
  const times = { wallMs: lastWallMs, timestampMs }
  write(next, times, [encodeGapEnd(next, times)])
  if (pagesFor(recordBytes) < pages || messageBytes !== segment.bytes) throw new WrongSizeError()
  writer.finish()
  yield* writer.drain()
}
