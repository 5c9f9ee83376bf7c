/** Read-only views of streams that keep their keys: the messages of one key, and those of the retention 'latest'. */
import { OLDEST_OFFSET, type StoreKeys, type StreamCursor } from '../../../wire/model/stream.ts'
import type { Segment } from '../base/segment.ts'
import type { Stream } from '../state/state.ts'
import { isTombstone, type Latest, type LatestMessage } from '../stream/latest.ts'
import type { StreamRun } from '../stream/tail.ts'
import type { PlannedRun, ReadPlan } from './streams.ts'

/** The rows that one query may pass over, and the keys that one answer may have. */
const SCAN_ROWS_MAX = 32_768
const KEYS_MAX = 4_096

/** Where the message at this offset is. Undefined: the retention has removed it. */
export function placeOf({ partitions }: Stream, offset: number): StreamRun | Segment | undefined {
  const partition = partitions[0]!
  const { first, next, tail } = partition
  if (offset < first || offset >= next) return undefined
  return offset < tail.first ? partition.segmentAt(offset) : tail.run(tail.numberAt(offset))
}

/**
 * The plan begins at its first message. Without one, it begins where the search has ended. It does not stop at the
 * cursor's `ends`, since the reader would then miss a key whose message is replaced meanwhile.
 */
export function planLatest(stream: Stream, cursor: StreamCursor, bytesMax: number, countMax: number): ReadPlan {
  const latest = stream.latest!
  const { key, prefix = '', snapshotAt = 0 } = cursor
  const from = cursor.offsets[0] === OLDEST_OFFSET ? 0 : (cursor.offsets[0] ?? 0)
  const planUpTo = (end: number, isAtEnd: boolean) => ({
    offsets: [runs[0]?.offset ?? end],
    searched: { end, isAtEnd },
    runs,
  })
  // The present value of a key makes up for any deletion of it.
  const needsTombstones = from > 0 && (key === undefined || latest.get(key) === undefined)
  if (needsTombstones && latest.completeFrom > Math.max(from, snapshotAt))
    return { offsets: [from], isIncomplete: true, runs: [] }
  const runs: PlannedRun[] = []
  let [bytes, scanned] = [0, 0]
  for (const row of latest.rows.from(from)) {
    const { offset, index, position, wallMs } = row
    if (bytes >= bytesMax || runs.length >= countMax || ++scanned > SCAN_ROWS_MAX) return planUpTo(offset, false)
    const isOutdated = row.replacedBy < snapshotAt || (isTombstone(row) && offset < snapshotAt)
    if (isOutdated || (key === undefined ? !row.key.startsWith(prefix) : row.key !== key)) continue
    const tombstone = isTombstone(row) && { tombstone: { key: row.key, wallMs } }
    runs.push({ partition: 0, offset, count: 1, index, position, ...tombstone })
    bytes += row.bytes
  }
  return planUpTo(Math.max(from, stream.partitions[0]!.next), true)
}

/** The first offset from which all rows were stored at this time or later. */
export function latestOffsetAtTime({ latest, partitions }: Stream, wallMs: number): number {
  return latest!.rows.find((row) => row.wallMs < wallMs)?.offset ?? partitions[0]!.next
}

/** What the readers of a store may ask. */
export interface StoreView {
  get(key: string): LatestMessage | undefined
  keys(prefix: string, from: number): StoreKeys
}

export function storeViewOf(latest: Latest): StoreView {
  return { get: (key) => latest.get(key), keys: (prefix, from) => keysFrom(latest, prefix, from) }
}

/** Lists keys in the order of their last writes. So a key that is written meanwhile comes again, and none is left out. */
function keysFrom({ rows }: Latest, prefix: string, from: number): StoreKeys {
  const keys: string[] = []
  let scanned = 0
  for (const row of rows.from(from)) {
    if (++scanned > SCAN_ROWS_MAX || keys.length === KEYS_MAX) return { keys, next: row.offset }
    const isValue = row.replacedBy === Number.POSITIVE_INFINITY && !isTombstone(row)
    if (isValue && row.key.startsWith(prefix)) keys.push(row.key)
  }
  return { keys }
}
