/** Read-only views of streams that track keys: the messages of one key, compacted streams, and stores. */

import type { StoreKeys, StreamCursor } from '../../../../wire/model/stream.ts'
import { isLongName } from '../../../redis-keyspace/base/names.ts'
import type { StreamSegment } from '../../base/segment.ts'
import type { Stream } from '../../state/state.ts'
import type { CompactedMessages, CompactedRow } from '../../stream/compacted.ts'
import { isHidden } from '../../stream/key-directory.ts'
import type { KeyRow } from '../../stream/key-offsets.ts'
import type { OffsetList } from '../../stream/offset-list.ts'
import type { StreamRange } from '../../stream/tail.ts'
import { planRows, SCAN_ROWS_MAX, type Wanted } from './rows.ts'
import { identityOf, planRanges, type ReadPlan, rangeAt } from './streams.ts'

const KEYS_MAX = 4_096

export function locationOf({ partitions }: Stream, offset: number): StreamRange | StreamSegment | undefined {
  const partition = partitions[0]!
  const { first, next, tail } = partition
  if (offset < first || offset >= next) return undefined
  return offset < tail.first ? partition.segmentAt(offset) : tail.range(tail.numberAt(offset))
}

/**
 * Plans the next read of a compacted stream or a store. The returned offset is that of the first planned message. If no
 * message was found, it is the offset where the search ended.
 *
 * The read may go beyond the cursor's end offsets (`ends`). If a key is written again during the read, its new message
 * lies beyond them, and the reader must not miss that key.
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
  const needsTombstones = from > 0 && (key === undefined || compacted!.getVisible(key) === undefined)
  if (needsTombstones && compacted!.completeFrom > Math.max(from, snapshotEnd))
    return { offsets, isIncomplete: true, ranges: [] }
  const all = { partition, offset: from, end: Math.max(from, stable) }
  const wanted =
    key !== undefined && stream.kind === 'store' ? narrowed(all, compacted!.newestOf(key), snapshotEnd) : all
  const only = stream.kind === 'store' ? indexedRows(compacted!, cursor, all, snapshotEnd) : undefined
  const readAs = (row: CompactedRow) => {
    const isOutdated = row.replacedBy < snapshotEnd || (row.isTombstone && row.offset < snapshotEnd)
    if (isOutdated || (key === undefined ? !row.key.startsWith(prefix) : row.key !== key)) return undefined
    return partitions[partition]!.isAborted(row.offset) ? undefined : row.isTombstone ? 'tombstone' : 'message'
  }
  const { ranges, end: reached } = planRows(partitions[partition]!, wanted, bytesMax, countMax, readAs, only)
  const end = reached === wanted.end ? all.end : reached
  const isAtEnd = end === all.end && unread.length <= 1
  return { offsets: offsets.with(partition, ranges[0]?.offset ?? end), searched: { partition, end, isAtEnd }, ranges }
}

/**
 * Finds the rows of the reader's key or prefix without a search of the other keys. Otherwise a burst with one write for
 * each of many watchers would take quadratic time. Undefined if the caller must search, or a search costs less.
 */
function indexedRows(
  messages: CompactedMessages,
  { key, prefix = '' }: StreamCursor,
  { offset, end }: Wanted,
  snapshotEnd: number,
): CompactedRow[] | undefined {
  const most = Math.min(KEYS_MAX, end - offset)
  const row = key === undefined ? undefined : messages.newestOf(key)
  const newest = key === undefined ? messages.newestWithPrefix(prefix, most) : row ? [row] : []
  // Older rows are outdated, unless their key was written again after the reader began.
  return newest && messages.withReplaced(newest, Math.max(offset + 1, snapshotEnd), most)
}

/** Leaves out the offsets at which the reader of one key can find nothing, given the key's newest row. */
function narrowed({ partition, offset, end }: Wanted, newest: CompactedRow | undefined, snapshotEnd: number): Wanted {
  if (newest === undefined || newest.offset < offset) return { partition, offset: end, end }
  // The key's older rows are outdated, if it was last written before the reader began.
  return {
    partition,
    offset: newest.offset < snapshotEnd ? newest.offset : offset,
    end: Math.min(end, newest.offset + 1),
  }
}

/**
 * Plans the next read of a compacted stream that is stored in segment files. The plan includes overwritten messages,
 * because the state cannot tell which they are. It also covers all closed segments beyond the cursor's `ends`, since
 * they may hold a key's newer value.
 */
export function planCleanedRead(stream: Stream, cursor: StreamCursor, bytesMax: number, countMax: number): ReadPlan {
  const { partitions } = stream
  const length = cursor.ends?.length ?? Math.max(cursor.offsets.length, partitions.length)
  const offsets = Array.from({ length }, (_, number) =>
    Math.max(partitions[number]?.first ?? 0, cursor.offsets[number] ?? 0),
  )
  const ends = offsets.map(() => 0)
  let oldest = { partition: 0, timeMs: Number.POSITIVE_INFINITY }
  for (const [number, each] of partitions.slice(0, length).entries()) {
    const { closedTo, completeFrom } = each.cleaning!
    const from = cursor.offsets[number] ?? 0
    const needsFrom = Math.max(from, cursor.snapshotAt?.[number] ?? 0, cursor.deletionsFrom?.[number] ?? 0)
    const isTrimmed = cursor.keepsTombstones ? each.missedFrom(from) > 0 : from > 0 && each.missedFrom(needsFrom) > 0
    if (isTrimmed || (from > 0 && completeFrom > needsFrom)) return { offsets, isIncomplete: true, ranges: [] }
    ends[number] = Math.min(each.stable, Math.max(closedTo, cursor.ends?.[number] ?? each.stable))
    if (offsets[number]! >= ends[number]) continue
    const { timeMs } = rangeAt(each, offsets[number]!)
    if (timeMs < oldest.timeMs) oldest = { partition: number, timeMs }
  }
  const { partition, timeMs } = oldest
  const wanted = Number.isFinite(timeMs) ? [{ partition, offset: offsets[partition]!, end: ends[partition]! }] : []
  return { offsets, cleaned: { partition, ends }, ...planRanges(stream, wanted, bytesMax, countMax) }
}

/** Returns, for each partition, the offset of the first message that was stored at or after `wallMs`. */
export function compactedOffsetsAtTime({ partitions }: Stream, wallMs: number): number[] {
  return partitions.map(({ compacted, next }) => compacted!.rows.find((row) => row.wallMs < wallMs)?.offset ?? next)
}

/** Tells which keys were written from an offset on. It is valid only until the next log entry is applied. */
export interface WrittenKeys {
  readonly identity: string
  readonly isStore: boolean
  readonly rows: Pick<OffsetList<KeyRow>, 'from'>
  /** The offset up to which readers can read. */
  readonly end: number
  /** Whether `rows` has a row for each key that has changed for readers from this offset on. */
  isCompleteFrom(offset: number): boolean
}

/** Undefined unless the stream is a store or has `keys`. */
export function writtenKeysOf(stream: Stream): WrittenKeys | undefined {
  const { kind, compacted, keys, partitions } = stream
  const isStore = kind === 'store'
  const rows = (isStore ? compacted : keys)?.rows
  if (rows === undefined || partitions.length > 1) return undefined
  const { first, stable, next } = partitions[0]!
  const completeFrom = isStore ? compacted!.completeFrom : first
  return {
    identity: identityOf(stream),
    isStore,
    rows,
    end: stable,
    isCompleteFrom: (offset) => offset >= completeFrom && stable === next,
  }
}

/** A live view of the values of a store. */
export class StoreView {
  readonly #messages: CompactedMessages

  constructor(messages: CompactedMessages) {
    this.#messages = messages
  }

  /** The values, replaced values and tombstones, by offset. The object is the same for as long as the store is. */
  get rows(): Pick<OffsetList<CompactedRow>, 'from' | 'size'> {
    return this.#messages.rows
  }

  get(key: string): CompactedRow | undefined {
    return this.#messages.getVisible(key)
  }

  /**
   * Lists keys in the order of their last writes. So a key that is written during a listing appears again, and no key
   * is skipped.
   */
  keys(prefix: string, from: number): StoreKeys {
    const keys: string[] = []
    let scanned = 0
    const newest = this.#messages.newestWithPrefix(prefix, KEYS_MAX)
    for (const row of newest?.filter(({ offset }) => offset >= from) ?? this.rows.from(from)) {
      if (++scanned > SCAN_ROWS_MAX || keys.length === KEYS_MAX) return { keys, next: row.offset }
      const isValue =
        row.replacedBy === Number.POSITIVE_INFINITY &&
        !row.isTombstone &&
        !isHidden(row.value) &&
        !(row.index === 0 && isLongName(row.key))
      if (isValue && row.key.startsWith(prefix)) keys.push(row.key)
    }
    return { keys }
  }
}
