/** Read-only views of streams: their statistics, and the places of the messages that a reader needs next. */
import {
  type OffsetRange,
  OLDEST_OFFSET,
  type PartitionStats,
  type StreamCursor,
  type StreamInfo,
} from '../../../wire/model/stream.ts'
import type { Segment } from '../base/segment.ts'
import type { Stream } from '../state/state.ts'
import type { Partition } from '../stream/partition.ts'
import type { StreamRun } from '../stream/tail.ts'

export function identityOf({ id, epoch }: Stream): string {
  return `${id}-${epoch}`
}

export function partitionStatsOf({ partitions, latest }: Stream): PartitionStats[] {
  if (latest === undefined) return partitions.map(({ first, next, bytes }) => ({ first, next, bytes }))
  const { next } = partitions[0]!
  return [{ first: latest.rows.first?.offset ?? next, next, bytes: latest.valueBytes, count: latest.values }]
}

export function streamInfoOf(stream: Stream): StreamInfo {
  const { name, retention, segmentBytes, bindings, partitions, delayed, keys, latest, maxKeys, maxBytes } = stream
  const oldestMs = Math.min(
    ...partitions.map(({ oldest }) => oldest?.firstWallMs ?? latest?.rows.first?.wallMs ?? Infinity),
  )
  return {
    stream: name,
    identity: identityOf(stream),
    retention: Object.fromEntries(Object.entries(retention).filter(([, limit]) => Number.isFinite(limit))),
    segmentBytes,
    bindings: [...bindings].sort(),
    partitions: partitionStatsOf(stream),
    ...(maxKeys > 0 && { keys: latest?.values ?? keys!.rows.size, maxKeys }),
    ...(latest && { maxBytes }),
    delayed,
    ...(Number.isFinite(oldestMs) && { oldestMs }),
  }
}

/** Messages with consecutive offsets, which are neighbours in the log. */
export interface PlannedRun {
  readonly partition: number
  readonly offset: number
  readonly count: number
  readonly index: number
  readonly position: number
  /** The message is the tombstone of a key, which is not in the log. */
  readonly tombstone?: { readonly key: string; readonly wallMs: number }
}

/** The messages of a segment from `offset` on and below `end`. */
export interface SealedRange {
  readonly partition: number
  readonly segment: Segment
  readonly offset: number
  readonly end: number
}

export interface ReadPlan {
  /** Where the read begins in each partition. */
  readonly offsets: readonly number[]
  /** Messages that the reader needs next and that retention has removed. There are no runs then. */
  readonly gap?: OffsetRange
  /** Tombstones that the reader has not seen are gone. There are no runs then. */
  readonly isIncomplete?: true
  /** Only with the retention 'latest': the runs are all that the reader needs below `end`. */
  readonly searched?: { readonly end: number; readonly isAtEnd: boolean }
  /** The next messages are in a segment. There are no runs then. */
  readonly sealed?: SealedRange
  readonly runs: readonly PlannedRun[]
}

/** The next message of a partition. */
interface Head {
  readonly partition: number
  offset: number
  readonly end: number
  /** In a segment, only the time is known, and that is an estimate. */
  run: Pick<StreamRun, 'timeMs' | 'index' | 'position'> & ({ readonly segment: Segment } | StreamRun)
}

/**
 * Lists the next runs of all partitions in the order in which they were stored, until they have `bytesMax` bytes or
 * `countMax` messages. The last run may exceed both. The list ends before the first sealed message.
 */
export function planRead({ partitions }: Stream, cursor: StreamCursor, bytesMax: number, countMax: number): ReadPlan {
  const { ends } = cursor
  // A replica that is behind may lack partitions that the reader knows.
  const length = ends?.length ?? Math.max(cursor.offsets.length, partitions.length)
  const offsets = Array.from({ length }, (_, number) => {
    const offset = cursor.offsets[number] ?? 0
    return offset === OLDEST_OFFSET ? Math.min(partitions[number]?.first ?? 0, ends?.[number] ?? Infinity) : offset
  })
  const heads: Head[] = []
  for (const [number, partition] of partitions.slice(0, length).entries()) {
    const offset = offsets[number]!
    const end = Math.min(partition.next, ends?.[number] ?? Infinity)
    if (offset >= end) continue
    if (offset < partition.first)
      return { offsets, gap: [number, offset, Math.min(partition.first, end) - offset], runs: [] }
    heads.push({ partition: number, offset, end, run: runAt(partition, offset) })
  }
  const runs: PlannedRun[] = []
  for (let bytes = 0, messages = 0; heads.length > 0 && bytes < bytesMax && messages < countMax; ) {
    const head = heads.reduce((first, each) => (isEarlier(each.run, first.run) ? each : first))
    const { partition, offset, end, run } = head
    if ('segment' in run) {
      const { segment } = run
      if (runs.length > 0) break
      return { offsets, sealed: { partition, segment, offset, end: Math.min(end, segment.next) }, runs }
    }
    const count = Math.min(end, run.offset + run.count) - offset
    runs.push({ partition, offset, count, index: run.index, position: run.position + offset - run.offset })
    bytes += run.bytes
    // The search for the earliest run counts too.
    messages += count + (heads.length >> 4)
    head.offset += count
    if (head.offset < end) head.run = runAt(partitions[partition]!, head.offset)
    else heads.splice(heads.indexOf(head), 1)
  }
  return { offsets, runs }
}

function runAt(partition: Partition, offset: number): Head['run'] {
  const { tail } = partition
  if (offset >= tail.first) return tail.run(tail.numberAt(offset))
  const segment = partition.segmentAt(offset)!
  const { first, next, firstMs, lastMs } = segment
  return { segment, timeMs: firstMs + ((lastMs - firstMs) * (offset - first)) / (next - first), index: 0, position: 0 }
}

function isEarlier(a: Head['run'], b: Head['run']): boolean {
  return (a.timeMs - b.timeMs || a.index - b.index || a.position - b.position) < 0
}
