/** Read-only views of streams: their statistics, and the places of the messages that a reader needs next. */
import { type OffsetRange, OLDEST_OFFSET, type StreamCursor, type StreamInfo } from '../../../wire/model/stream.ts'
import type { Stream } from '../state/state.ts'
import type { StreamRun } from '../stream/partition.ts'

export function identityOf({ id, epoch }: Stream): string {
  return `${id}-${epoch}`
}

export function streamInfoOf(stream: Stream, timeMs?: number): StreamInfo {
  const { name, retention, bindings, partitions, delayed } = stream
  const oldestMs = Math.min(...partitions.filter(({ runs }) => runs > 0).map((partition) => partition.run(0).wallMs))
  return {
    stream: name,
    identity: identityOf(stream),
    retention: Object.fromEntries(Object.entries(retention).filter(([, limit]) => Number.isFinite(limit))),
    bindings: [...bindings].sort(),
    partitions: partitions.map(({ first, next, bytes }) => ({ first, next, bytes })),
    delayed,
    ...(Number.isFinite(oldestMs) && { oldestMs }),
    ...(timeMs !== undefined && { offsetsAtTime: partitions.map((partition) => partition.offsetAtTime(timeMs)) }),
  }
}

/** Messages with consecutive offsets, which are neighbours in the log. */
export interface PlannedRun {
  readonly partition: number
  readonly offset: number
  readonly count: number
  readonly index: number
  readonly position: number
}

export interface ReadPlan {
  /** Where the read begins in each partition. */
  readonly offsets: readonly number[]
  /** Messages that the reader needs next and that retention has removed. There are no runs then. */
  readonly gap?: OffsetRange
  readonly runs: readonly PlannedRun[]
}

/**
 * Lists the next runs of all partitions in the order in which they were stored, until they have `bytesMax` bytes or
 * `countMax` messages. The last run may exceed both.
 */
export function planRead({ partitions }: Stream, cursor: StreamCursor, bytesMax: number, countMax: number): ReadPlan {
  const { ends } = cursor
  // A replica that is behind may lack partitions that the reader knows.
  const length = ends?.length ?? Math.max(cursor.offsets.length, partitions.length)
  const offsets = Array.from({ length }, (_, number) => {
    const offset = cursor.offsets[number] ?? 0
    return offset === OLDEST_OFFSET ? Math.min(partitions[number]?.first ?? 0, ends?.[number] ?? Infinity) : offset
  })
  const heads: { readonly partition: number; offset: number; readonly end: number; run: StreamRun }[] = []
  for (const [number, partition] of partitions.slice(0, length).entries()) {
    const offset = offsets[number]!
    const end = Math.min(partition.next, ends?.[number] ?? Infinity)
    if (offset >= end) continue
    if (offset < partition.first)
      return { offsets, gap: [number, offset, Math.min(partition.first, end) - offset], runs: [] }
    heads.push({ partition: number, offset, end, run: partition.runAt(offset) })
  }
  const runs: PlannedRun[] = []
  for (let bytes = 0, messages = 0; heads.length > 0 && bytes < bytesMax && messages < countMax; ) {
    const head = heads.reduce((first, each) => (isEarlier(each.run, first.run) ? each : first))
    const { partition, offset, end, run } = head
    const count = Math.min(end, run.offset + run.count) - offset
    runs.push({ partition, offset, count, index: run.index, position: run.position + offset - run.offset })
    bytes += run.bytes
    // The search for the earliest run counts too.
    messages += count + (heads.length >> 4)
    head.offset += count
    if (head.offset < end) head.run = partitions[partition]!.runAt(head.offset)
    else heads.splice(heads.indexOf(head), 1)
  }
  return { offsets, runs }
}

function isEarlier(a: StreamRun, b: StreamRun): boolean {
  return (a.timeMs - b.timeMs || a.index - b.index || a.position - b.position) < 0
}
