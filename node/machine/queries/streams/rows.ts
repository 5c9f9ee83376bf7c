/** Plans reads of the partitions that keep a row for each message: stores, and compacted streams before their migration. */
import { isLongName } from '../../../redis-keyspace/base/names.ts'
import type { Value } from '../../../redis-keyspace/values/value.ts'
import type { CompactedRow } from '../../stream/compacted.ts'
import { isHidden } from '../../stream/key-directory.ts'
import type { Partition } from '../../stream/partition.ts'

export const SCAN_ROWS_MAX = 32_768

/**
 * A part of a read plan: messages that are consecutive both in their partition and in the log. With a `count` of 0, it
 * only tells the reader to continue at `offset`.
 */
export interface PlannedRange {
  readonly partition: number
  readonly offset: number
  readonly count: number
  readonly index: number
  readonly position: number
  /** Set if the message is the tombstone of a key. Such a tombstone has no bytes in the log. */
  readonly tombstone?: { readonly key: string; readonly wallMs: number }
  /** Set if the message is a Redis string or hash that is held in memory. Such a value has no bytes in the log. */
  readonly resident?: { readonly key: string; readonly wallMs: number; readonly value: Value }
}

/** The offsets that a reader asks for in one partition, from `offset` (inclusive) to `end` (exclusive). */
export interface Wanted {
  readonly partition: number
  readonly offset: number
  readonly end: number
}

/**
 * Plans a read of a compacted partition, and returns the log positions of the messages. `readAs` decides whether a row
 * is read as a message, read as a tombstone, or skipped. The returned `end` is the offset that the plan has reached,
 * which is lower than `wanted.end` if a limit stopped it. `only` lists the rows to look at, if the caller knows them.
 */
export function planRows(
  source: Partition,
  wanted: Wanted,
  bytesMax: number,
  countMax: number,
  readAs: (row: CompactedRow) => 'message' | 'tombstone' | undefined,
  only?: readonly CompactedRow[],
): { readonly ranges: readonly PlannedRange[]; readonly end: number } {
  const { partition } = wanted
  const { rows, first } = source.compacted ?? { rows: source.unmigrated!, first: source.first }
  const ranges: PlannedRange[] = []
  let [bytes, scanned] = [0, 0]
  const from = Math.max(first, wanted.offset)
  for (const row of only?.filter(({ offset }) => offset >= from) ?? rows.from(from)) {
    const { offset, index, position, key, wallMs, value } = row
    if (offset >= wanted.end) break
    if (bytes >= bytesMax || ranges.length >= countMax || ++scanned > SCAN_ROWS_MAX) return { ranges, end: offset }
    const form = isHidden(value) || (row.index === 0 && isLongName(row.key)) ? undefined : readAs(row)
    if (form === undefined) continue
    ranges.push({
      partition,
      offset,
      count: 1,
      index,
      position,
      ...(form === 'tombstone' && { tombstone: { key, wallMs } }),
      ...(value !== undefined && { resident: { key, wallMs, value } }),
    })
    bytes += row.bytes
  }
  return { ranges, end: wanted.end }
}

/** Plans a read that includes replaced values and tombstones. A final empty item gives the offset to continue at. */
export function planAllRows(
  source: Partition,
  wanted: Wanted,
  bytesMax: number,
  countMax: number,
  withAborted: boolean,
): PlannedRange[] {
  const { ranges, end } = planRows(source, wanted, bytesMax, countMax, (row) => {
    if (!withAborted && source.isAborted(row.offset)) return undefined
    return row.isTombstone && row.index === 0 ? 'tombstone' : 'message'
  })
  return [...ranges, { partition: wanted.partition, offset: end, count: 0, index: 0, position: 0 }]
}
