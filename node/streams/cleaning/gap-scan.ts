/** Reads the rewritten segments of a partition that is no longer compacted, to build its gap index (ADR 50). */
import { releaseBuffer } from '../../../wire/collections/buffer-pool.ts'
import { MeshError } from '../../../wire/errors.ts'
import { runInTimeSlices } from '../../base/time-slice.ts'
import { type CleanerStep, type CleaningView, GAP_LENGTHS_MAX } from '../../machine/index.ts'
import { decodeBatch } from '../../record-batches/stored-batch.ts'
import type { StoredRange } from '../record.ts'
import { messagesIn, type SegmentSource } from './rewrite-pages.ts'

const READ_BYTES = 512 * 1024
/** The limit on the total size of all partitions' indexes of offset gaps, in blocks of up to 128 gaps. */
const ALL_BLOCKS_MAX = 160_000

/** Yields the commands that index the partition's offset gaps. Each must be applied before the next is requested. */
export async function* gapIndexSteps(
  from: SegmentSource,
  view: CleaningView,
  { lengthsMax = GAP_LENGTHS_MAX, blocksMax = ALL_BLOCKS_MAX } = {},
): AsyncGenerator<CleanerStep> {
  while (view.partition.unindexed !== undefined) {
    if (view.allGapBlocks >= blocksMax)
      throw new MeshError('LimitExceeded', 'the topics that are no longer compacted have too many gaps to index')
    const [first, end] = view.partition.unindexed
    const lengths = await scan(from, view, first, end, lengthsMax)
    yield { type: 'indexGaps', first, lengths }
  }
}

/**
 * Run-length encodes a segment's offsets from `first` on: returns up to `most` lengths, alternating between gaps and
 * messages. Lost messages count as present, so that their readers learn of the loss.
 */
async function scan(
  { clock, reader }: SegmentSource,
  { partition }: CleaningView,
  first: number,
  unindexedEnd: number,
  most: number,
): Promise<number[]> {
  const segment = partition.segmentAt(first)!
  const end = Math.min(unindexedEnd, segment.next)
  const lengths = [0]
  let next = first
  function extend(to: number, kind: 'gap' | 'messages'): void {
    const count = Math.min(to, end) - next
    if (count <= 0) return
    if (lengths.length % 2 === Number(kind === 'gap')) lengths[lengths.length - 1]! += count
    else lengths.push(count)
    next += count
  }
  function* examine(ranges: readonly StoredRange[]): Generator<undefined> {
    for (const range of ranges) {
      if (lengths.length > most) return
      const { offset, count } = range
      // Use the range's last offset to check whether its transaction was aborted, since retention may have removed the
      // range's first offsets.
      if (range.isMarker || partition.isAborted(offset + count - 1)) extend(offset + count, 'gap')
      else if (messagesIn(range) === count) extend(offset + count, 'messages')
      else {
        const batch = decodeBatch(range.batch!)
        for (let number = 0; number < batch.count; number++) {
          const at = offset + batch.offsetDelta(number)
          extend(at, 'gap')
          extend(at + 1, 'messages')
        }
        extend(offset + count, 'gap')
      }
      yield
    }
  }
  while (next < end && lengths.length <= most) {
    const read = await reader.read(segment, next, READ_BYTES, Number.POSITIVE_INFINITY)
    if ('lostUntil' in read) extend(read.lostUntil, 'messages')
    else {
      await runInTimeSlices(clock, examine(read.ranges))
      releaseBuffer(read.buffer)
    }
  }
  return lengths.slice(0, most)
}
