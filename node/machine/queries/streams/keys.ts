/** Read-only views of streams that track keys: the messages of one key, compacted streams, and stores. */
import type { StoreKeys, StreamCursor } from '../../../../wire/model/stream.ts'
import type { StreamSegment } from '../../base/segment.ts'
import type { Stream } from '../../state/state.ts'
import type { CompactedMessages, CompactedRow } from '../../stream/compacted.ts'
import type { StreamRun } from '../../stream/tail.ts'
import type { PlannedRun, ReadPlan, Wanted } from './streams.ts'

/** The most rows that one query may scan, and the most keys in one answer. */
const SCAN_ROWS_MAX = 32_768
const KEYS_MAX = 4_096

/** Returns the run in the tail, or the segment, that holds this offset. Undefined if no such message is stored. */
export function placeOf({ partitions }: Stream, offset: number): StreamRun | StreamSegment | undefined {
  const partition = partitions[0]!
  const { first, next, tail } = partition
  if (offset < first || offset >= next) return undefined
  return offset < tail.first ? partition.segmentAt(offset) : tail.run(tail.numberAt(offset))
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
  // The partition whose next message is the oldest comes first.
  const nextMsOf = (number: number) => partitions[number]!.latest!.rows.from(offsets[number]!).next().value?.timeMs ?? 0
  const unread = offsets.flatMap((offset, number) => (offset < (partitions[number]?.stable ?? 0) ? [number] : []))
  const partition = unread.reduce((first, each) => (nextMsOf(each) < nextMsOf(first) ? each : first), unread[0] ?? 0)
  const [from, snapshotEnd] = [offsets[partition] ?? 0, snapshotAt[partition] ?? 0]
  const { latest, stable } = partitions[partition]!
  // A reader of one key needs no tombstones if the key has a value now: that value supersedes any missed deletion.
  const needsTombstones = from > 0 && (key === undefined || latest!.get(key) === undefined)
  if (needsTombstones && latest!.completeFrom > Math.max(from, snapshotEnd))
    return { offsets, isIncomplete: true, runs: [] }
  const wanted = { partition, offset: from, end: Math.max(from, stable) }
  const { runs, end } = planRows(stream, wanted, bytesMax, countMax, (row) => {
    const isOutdated = row.replacedBy < snapshotEnd || (row.isTombstone && row.offset < snapshotEnd)
    if (isOutdated || (key === undefined ? !row.key.startsWith(prefix) : row.key !== key)) return undefined
    return partitions[partition]!.isAborted(row.offset) ? undefined : row.isTombstone ? 'tombstone' : 'message'
  })
  const isAtEnd = end === wanted.end && unread.length <= 1
  return { offsets: offsets.with(partition, runs[0]?.offset ?? end), searched: { partition, end, isAtEnd }, runs }
}

/**
 * Plans a read of a range of a compacted partition. `readAs` says whether a row is read as a message, read as a
 * tombstone, or skipped. The read may stop early at a limit, so the result is complete only below its `end`.
 */
export function planRows(
  { partitions }: Stream,
  wanted: Wanted,
  bytesMax: number,
  countMax: number,
  readAs: (row: CompactedRow) => 'message' | 'tombstone' | undefined,
): { readonly runs: readonly PlannedRun[]; readonly end: number } {
  const { partition } = wanted
  const { rows, first } = partitions[partition]!.latest!
  const runs: PlannedRun[] = []
  let [bytes, scanned] = [0, 0]
  for (const row of rows.from(Math.max(first, wanted.offset))) {
    const { offset, index, position, key, wallMs } = row
    if (offset >= wanted.end) break
    if (bytes >= bytesMax || runs.length >= countMax || ++scanned > SCAN_ROWS_MAX) return { runs, end: offset }
    const form = readAs(row)
    if (form === undefined) continue
    runs.push({
      partition,
      offset,
      count: 1,
      index,
      position,
      ...(form === 'tombstone' && { tombstone: { key, wallMs } }),
    })
    bytes += row.bytes
  }
  return { runs, end: wanted.end }
}

/** For each partition, the first offset from which all rows were stored at this time or later. */
export function compactedOffsetsAtTime({ partitions }: Stream, wallMs: number): number[] {
  return partitions.map(({ latest, next }) => latest!.rows.find((row) => row.wallMs < wallMs)?.offset ?? next)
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
