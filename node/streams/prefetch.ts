/**
 * Downloads segments in parallel for a reader of several partitions, which would otherwise wait for each download in
 * turn.
 */
import type { Machine, SealedRange } from '../machine/index.ts'
import type { SegmentReader } from './segment-reader.ts'

/**
 * Starts the download from the bucket that a stream reader's next read needs (`SegmentReader.prefetch`). If the read
 * has to wait for the download, the reader's other partitions are prefetched too. `offsetsOf` returns the reader's
 * offset in each partition.
 */
export function prefetchPartitions(
  { reader, machine }: { readonly reader: Pick<SegmentReader, 'prefetch'>; readonly machine: Pick<Machine, 'bucket'> },
  next: Pick<SealedRange, 'segment' | 'offset' | 'partition'>,
  bytes: number,
  offsetsOf: () => readonly number[],
): Promise<void> | undefined {
  const pending = next.segment.object && reader.prefetch(next.segment, next.offset, bytes)
  if (pending === undefined) return undefined
  const offsets = offsetsOf()
  for (let i = 1; i < offsets.length; i++) {
    const partition = (next.partition + i) % offsets.length
    const segment = machine.bucket.segmentAt(next.segment.name, offsets[partition]!, partition)
    if (segment !== undefined) void reader.prefetch(segment, offsets[partition]!, bytes, 'ifRoom')
  }
  return pending
}
