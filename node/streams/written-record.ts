/**
 * Finds a record that was written before a restart. After a crash, the replay repeats the seals since the last
 * checkpoint. If the log has lost a range in the meantime, the segment file has the only copy.
 */
import { joinParts } from '../../wire/collections/byte-parts.ts'
import { PAGE_BYTES, type Seal } from '../machine/index.ts'
import type { StreamFiles } from '../storage/stream-files.ts'
import { checkPages, PAYLOAD_BYTES, pageBytes, readPage } from './page.ts'
import { RecordReader } from './record.ts'

/**
 * Reads back the record that a seal has written to the segment file. `number` selects one of the seal's ranges. Returns
 * `'torn'` if the file has an incomplete or different record there, and undefined if all pages of the record are
 * damaged or missing.
 */
export async function writtenRecord(
  files: Pick<StreamFiles, 'read'>,
  { before, ranges }: Seal,
  number: number,
): Promise<Uint8Array | 'torn' | undefined> {
  const [start, end] = [ranges.oldest(number).recordBytes, ranges.oldest(number + 1).recordBytes]
  const skipped = Math.floor(start / PAYLOAD_BYTES)
  const [first, count] = [before.pages + skipped, Math.ceil(end / PAYLOAD_BYTES) - skipped]
  const bytes = await files.read(before.name, first * PAGE_BYTES, count * PAGE_BYTES)
  const isIntact = checkPages(before.name, first, count, bytes)
  if (isIntact.includes(false)) return isIntact.includes(true) ? 'torn' : undefined
  const pages = isIntact.map((_, i) => readPage(pageBytes(bytes, i)))
  const at = start % PAYLOAD_BYTES
  const record = joinParts(pages.map(({ payload }) => payload)).subarray(at, at + end - start)
  // Check that the record is the expected one. If `meshmq repair` has truncated the log, the pages may hold other
  // messages that were sealed before the repair.
  const range = ranges.range(number)
  const next = range.offset + range.count
  const reader = new RecordReader(record)
  if (reader.missingBytes > 0 || reader.length !== end - start || reader.next !== next) return 'torn'
  const isContinued = pages.slice(1).every(({ offset, wallMs }) => offset === next && wallMs === range.wallMs)
  return isContinued && reader.read().wallMs === range.wallMs ? record : 'torn'
}
