/** Read-only views of streams that track keys: the messages of one key, compacted streams, and stores. */
import type { StoreKeys, StreamCursor } from '../../../../wire/model/stream.ts'
import type { StreamSegment } from '../../base/segment.ts'
import type { Stream } from '../../state/state.ts'
import type { CompactedMessages, CompactedRow } from '../../stream/compacted.ts'
import type { StreamRange } from '../../stream/tail.ts'
import type { PlannedRange, ReadPlan, Wanted } from './streams.ts'

/** The most messages of a compacted partition that one query may scan. `KEYS_MAX` is the most keys in one answer. */
const SCAN_ROWS_MAX = 32_768
const KEYS_MAX = 4_096

/** Returns the range in the tail, or the segment, that holds this offset. Undefined if no such message is stored. */
export function locationOf({ partitions }: Stream, offset: number): StreamRange | StreamSegment | undefined {
  const partition = partitions[0]!
  const { first, next, tail } = partition
  if (offset < first || offset >= next) return undefined
  return offset < tail.first ? partition.segmentAt(offset) : tail.range(tail.numberAt(offset))
}

/**
 * Plans the next read of a compacted stream or a store. The plan's offset is that of its first message, or, if it has
 * no message, the offset where the search ended. The plan ignores the cursor's `ends` as a bound. Otherwise the reader
 * would miss a key whose message is replaced while it reads.
 */
export function planCompactedRead(stream: Stream, cursor: StreamCursor, bytesMax: number, countMax: number): ReadPlan {
  const { partitions } = stream
  const { key, prefix = '', snapshotAt = [] } = cursor
  const length = cursor.ends?.length ?? Math.max(cursor.offsets.length, partitions.length)
  const offsets = Array.from({ length }, (_, number) => Math.max(0, cursor.offsets[number] ?? 0))
  // Read from the partition whose next unread message is the oldest.
  const nextMsOf = (number: number) =>
    partitions[number]!.compacted!.rows.from(offsets[number]!).next().value?.timeMs ?? 0
  const unread = offsets.flatMap((offset, number) => (offset < (partitions[number]?.stable ?? 0) ? [number] : []))
  const partition = unread.reduce((first, each) => (nextMsOf(each) < nextMsOf(first) ? each : first), unread[0] ?? 0)
  const [from, snapshotEnd] = [offsets[partition] ?? 0, snapshotAt[partition] ?? 0]
  const { compacted, stable } = partitions[partition]!
  // A reader of one key needs no tombstones if the key has a value now: that value supersedes any missed deletion.
  const needsTombstones = from > 0 && (key === undefined || compacted!.get(key) === undefined)
  if (needsTombstones && compacted!.completeFrom > Math.max(from, snapshotEnd))
    return { offsets, isIncomplete: true, ranges: [] }
  const wanted = { partition, offset: from, end: Math.max(from, stable) }
  const { ranges, end } = planRows(stream, wanted, bytesMax, countMax, (row) => {
    const isOutdated = row.replacedBy < snapshotEnd || (row.isTombstone && row.offset < snapshotEnd)
    if (isOutdated || (key === undefined ? !row.key.startsWith(prefix) : row.key !== key)) return undefined
    return partitions[partition]!.isAborted(row.offset) ? undefined : row.isTombstone ? 'tombstone' : 'message'
  })
  const isAtEnd = end === wanted.end && unread.length <= 1
  return { offsets: offsets.with(partition, ranges[0]?.offset ?? end), searched: { partition, end, isAtEnd }, ranges }
}

/**
 * Lists the log positions of the wanted messages of a compacted partition. `readAs` says whether each is read as a
 * message, read as a tombstone, or skipped. A limit may end the list early: it is complete only below `end`.
 */
export function planRows(
  { partitions }: Stream,
  wanted: Wanted,
  bytesMax: number,
  countMax: number,
  readAs: (row: CompactedRow) => 'message' | 'tombstone' | undefined,
): { readonly ranges: readonly PlannedRange[]; readonly end: number } {
  const { partition } = wanted
  const { rows, first } = partitions[partition]!.compacted!
  const ranges: PlannedRange[] = []
  let [bytes, scanned] = [0, 0]
  for (const row of rows.from(Math.max(first, wanted.offset))) {
    const { offset, index, position, key, wallMs } = row
    if (offset >= wanted.end) break
    if (bytes >= bytesMax || ranges.length >= countMax || ++scanned > SCAN_ROWS_MAX) return { ranges, end: offset }
    const form = readAs(row)
    if (form === undefined) continue
    ranges.push({
      partition,
      offset,
      count: 1,
      index,
      position,
      ...(form === 'tombstone' && { tombstone: { key, wallMs } }),
    })
    bytes += row.bytes
  }
  return { ranges, end: wanted.end }
}

/** For each partition, the first offset from which all rows were stored at this time or later. */
export function compactedOffsetsAtTime({ partitions }: Stream, wallMs: number): number[] {
  return partitions.map(({ compacted, next }) => compacted!.rows.find((row) => row.wallMs < wallMs)?.offset ?? next)
}

/**
 * Lists keys in the order of their last writes. So a key that is written during a listing appears again, and no key is
 * skipped.
 */
export function keysFrom({ rows }: CompactedMessages, prefix: string, from: number): StoreKeys {
  const keys: string[] = []
  let scanned = 0
  for (const row of rows.from(from)) {
    if (++scanned > SCAN_ROWS_MAX || keys.length === KEYS_MAX) return { keys, next: row.offset }
    const isValue = row.replacedBy === Number.POSITIVE_INFINITY && !row.isTombstone
    if (isValue && row.key.startsWith(prefix)) keys.push(row.key)
  }
  return { keys }
}
