/** Reads one object from the store, not from the cache, and verifies it. */
import { nextTurn } from '../../base/time-slice.ts'
import type { OffloadedSegment } from '../../machine/index.ts'
import type { BucketContext } from '../context.ts'
import { blocksOf, ObjectTable, tableBytesOf } from '../object-format.ts'

const REQUEST_BLOCKS = 32

/**
 * How much of an object a check reads. `ends` reads the table and the last block, which finds a missing, replaced or
 * truncated object. `checksums` reads all blocks without decompressing them, which finds any change since the upload.
 * `full` also decodes all blocks.
 */
export type Extent = 'ends' | 'checksums' | 'full'

/** Rejects with BucketError unless the object is intact. */
export async function verifyObject(
  { clock, store, signal }: BucketContext,
  segment: OffloadedSegment,
  extent: Extent,
): Promise<void> {
  const [{ key }, blocks, opened] = [segment.object, blocksOf(segment), store()]
  const table = new ObjectTable(segment, await opened.get(key, 0, tableBytesOf(segment), signal))
  for (let first = extent === 'ends' ? blocks - 1 : 0; first < blocks; first += REQUEST_BLOCKS) {
    const end = Math.min(blocks, first + REQUEST_BLOCKS)
    const [position, length] = table.range(first, end)
    const part = await opened.get(key, position, length, signal)
    for (let block = first; block < end; block++) {
      const stored = table.cut(block, part, position)
      if (extent === 'checksums') table.check(block, stored)
      else {
        table.decode(block, stored)
        await nextTurn(clock)
      }
    }
  }
}
