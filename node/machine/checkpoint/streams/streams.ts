/** The streams in a checkpoint: their settings, bindings, partitions and segments, and their ranges in the log. */

import { isPlaceholder, isSegmentName } from '../../base/segment.ts'
import { delay, timersOf } from '../../delivery/streams.ts'
import { startOffloading } from '../../lifecycle/offloading.ts'
import { type State, Stream } from '../../state/state.ts'
import { partitionUsageOf, recountStream } from '../../state/usage/streams.ts'
import { OffsetList } from '../../stream/offset-list.ts'
import { Partition } from '../../stream/partition.ts'
import type { StreamRange } from '../../stream/tail.ts'
import { allOf, flag, integer, joined, real, since, streamById, streamByName, text, timer } from '../columns.ts'
import { ensure, present } from '../format/errors.ts'
import type { Restoration } from '../restore.ts'
import { type Found, flatMap, map } from '../snapshot-steps.ts'
import { type Sections, table } from '../table.ts'
import { rangeRows, readRanges, storedTimestamp, timestampOf } from './ranges.ts'

const CLOCKS = ['machine', 'wall'] as const

/** A placeholder producer id that marks the offsets of aborted transactions in the section `transactionSpans`. */
const ABORTED = -1
/** A placeholder producer id for the offsets that do not count as lag: transaction markers and aborted messages. */
const GAP = -2
/**
 * A placeholder producer id for old transaction markers and aborted messages whose exact offsets are no longer tracked.
 * They are stored as one consecutive range, which preserves their count and their last offset.
 */
const FORGOTTEN = -3
/** A placeholder producer id that marks the offsets of individually deleted messages. */
const ERASED = -4

interface PartitionRow {
  readonly stream: Stream
  readonly partition: number
}

export function inPartitions<R>(
  state: State,
  rowsOf: (partition: Partition, at: PartitionRow) => Found<R> | undefined,
): Found<R> {
  return flatMap(state.streams.values(), (stream) =>
    flatMap(stream.partitions, (partition, number) => rowsOf(partition, { stream, partition: number })),
  )
}

export function partitionAt({ stream, partition }: PartitionRow): Partition {
  return present(stream.partitions[partition], 'partition')
}

export const streamSections = {
  streams: table({
    columns: {
      name: text,
      creator: text,
      id: integer,
      epoch: integer,
      origin: since(6, text, ''),
      ...allOf(['ageMs', 'bytes', 'count'], real),
      segmentBytes: integer,
      ...allOf(['ageCheck', 'machineDelay', 'wallDelay'], timer),
      refusesStoredUntilMs: since(6, real, 0),
      offload: since(6, flag, false),
      deletedSources: since(7, joined('\0'), []),
      usedBy: since(10, integer, 0),
    },
    rows: ({ state }) =>
      map(state.streams.values(), (stream) => {
        const { name, creator, id, epoch, retention, segmentBytes, ageCheck, delays, refusesStoredUntilMs } = stream
        const timers = { ageCheck, machineDelay: delays.machine.timer, wallDelay: delays.wall.timer }
        return {
          name,
          creator,
          id,
          epoch,
          origin: stream.origin,
          segmentBytes,
          ...retention,
          ...timers,
          refusesStoredUntilMs,
          offload: stream.offload,
          deletedSources: stream.deletedSources,
          usedBy: stream.usedBy,
        }
      }),
    restore({ name, creator, id, ageMs, bytes, count, ageCheck, machineDelay, wallDelay, ...fields }, into) {
      const { state, streams } = into
      ensure(
        !state.streams.has(name) && !state.queues.has(name) && !streams.has(id),
        `the stream '${name}' is there twice`,
      )
      const stream = Object.assign(new Stream(id, name, creator, { ageMs, bytes, count }), fields)
      state.timers.setNoLater(stream.ageCheck, ageCheck)
      into.delayTimers.set(stream, { machine: machineDelay, wall: wallDelay })
      streams.set(id, stream)
      state.streams.set(name, stream)
      if (stream.offload) startOffloading(state, stream)
      state.users.queues.add(creator, 1)
    },
  }),
  streamBindings: table({
    columns: { pattern: text, stream: streamById, boundMs: since(7, real, 0) },
    rows: ({ state }) =>
      flatMap(state.streams.values(), (stream) =>
        map([...stream.bindings.keys()].sort(), (pattern) => ({
          pattern,
          stream,
          boundMs: stream.bindings.get(pattern)!,
        })),
      ),
    restore({ pattern, stream, boundMs }, { state }) {
      stream.bindings.set(pattern, boundMs)
      state.streamBindings.add(pattern, stream)
    },
  }),
  partitions: table({
    columns: { stream: streamById, tailFirst: integer, first: integer },
    rows: ({ state }) =>
      inPartitions(state, ({ tail, first }, { stream }) => [{ stream, tailFirst: tail.first, first }]),
    restore: ({ stream, tailFirst, first }) => stream.partitions.push(new Partition(tailFirst, first)),
  }),
  retentionGrace: table({
    columns: { stream: streamByName, partition: integer, sinceMs: real, end: integer },
    rows: ({ state }) => inPartitions(state, ({ grace }, at) => grace && [{ ...grace, ...at }]),
    restore({ sinceMs, end, ...at }) {
      partitionAt(at).grace = { sinceMs, end }
    },
  }),
  segments: table({
    columns: {
      name: text,
      stream: streamById,
      partition: integer,
      ...allOf(['epoch', 'index', 'first', 'next', 'pages', 'bytes'], integer),
      ...allOf(['firstMs', 'lastMs', 'firstWallMs', 'lastWallMs', 'timestampMs'], real),
      expansionBytes: since(6, integer, 0),
      messages: since(6, real, Number.POSITIVE_INFINITY),
      growthBytes: since(6, integer, 0),
      objectKey: since(6, text, ''),
      objectBytes: since(6, integer, 0),
      isLost: since(6, flag, false),
      isDamaged: since(7, flag, false),
      hasAcceptedLoss: since(7, flag, false),
    },
    rows: ({ state, references }) =>
      inPartitions(state, ({ segments }, at) =>
        map(segments, (segment) => {
          references.segments.push(segment)
          // Copy field by field. Object spread is several times slower, and the state machine waits for the snapshot.
          return {
            stream: at.stream,
            partition: at.partition,
            name: segment.name,
            epoch: segment.epoch,
            index: segment.index,
            first: segment.first,
            next: segment.next,
            pages: segment.pages,
            bytes: segment.bytes,
            firstMs: segment.firstMs,
            lastMs: segment.lastMs,
            firstWallMs: segment.firstWallMs,
            lastWallMs: segment.lastWallMs,
            timestampMs: segment.timestampMs,
            expansionBytes: segment.expansionBytes ?? 0,
            messages: segment.messages ?? Number.POSITIVE_INFINITY,
            growthBytes: segment.growthBytes ?? 0,
            objectKey: segment.object?.key ?? '',
            objectBytes: segment.object?.bytes ?? 0,
            isLost: segment.object?.isLost ?? false,
            isDamaged: segment.object?.isDamaged ?? false,
            hasAcceptedLoss: segment.hasAcceptedLoss ?? false,
          }
        }),
      ),
    restore(row, { references, state }) {
      const {
        stream,
        partition: number,
        expansionBytes,
        growthBytes,
        messages,
        objectKey,
        objectBytes,
        isLost,
        isDamaged,
        hasAcceptedLoss,
        ...columns
      } = row
      const segment = {
        ...columns,
        ...(hasAcceptedLoss && { hasAcceptedLoss }),
        ...(expansionBytes > 0 && { expansionBytes }),
        ...(growthBytes > 0 && { growthBytes }),
        ...(Number.isFinite(messages) && { messages }),
      }
      const partition = partitionAt({ stream, partition: number })
      const { name, first, next } = segment
      const isInPlace = first === (partition.segments.at(-1)?.next ?? first) && first < next && next <= partition.next
      ensure(isSegmentName(name) && isInPlace, 'a segment of a stream is invalid')
      partition.putSegment(segment)
      if (isPlaceholder(segment)) partition.unmigrated = new OffsetList()
      ensure(objectKey === '' || stream.offload, 'a stream without offloading has an object')
      const object = { key: objectKey, bytes: objectBytes, isLost, ...(isDamaged && { isDamaged }) }
      references.segments.push(objectKey === '' ? segment : partition.setObject(state.bucket, segment, object))
    },
  }),
  streamRanges: {
    snapshot: ({ state, references }) =>
      inPartitions(state, (partition, at) => {
        const tail = partition.tail.oldest()
        return [rangeRows([at.stream.id, at.partition], tail.ranges, (row) => tail.range(row), timesOf, references)]
      }),
    restore(from, rows, into) {
      const partition = partitionAt({ stream: streamById.read(from, into), partition: from.integer() })
      for (const range of readRanges(from, rows, into)) {
        const [timeMs, wallMs, back, own] = [from.number(), from.number(), from.integer(), from.number()]
        partition.append(
          range,
          timeMs,
          wallMs,
          back === 0 ? undefined : partition.next - back,
          timestampOf(own, wallMs),
        )
      }
    },
  },
  partitionUsage: table({
    columns: { stream: streamById, partition: integer, quotaOwner: text, end: integer, bytes: integer },
    rows: ({ state }) =>
      inPartitions(
        state,
        ({ usage }, at) =>
          usage &&
          flatMap(usage.quotaOwners, ({ quotaOwner, ends, sizes }) =>
            ends.map((end, i) => ({ ...at, quotaOwner, end, bytes: sizes[i]! })),
          ),
      ),
    restore({ quotaOwner, end, bytes, ...at }, { state }) {
      const partition = partitionAt(at)
      ensure(partition.first < end && end <= partition.next, 'counted messages are not in their partition')
      partitionUsageOf(state, partition).addSpan(quotaOwner, end, bytes)
    },
  }),
  delayedStreamRanges: {
    snapshot: ({ state, references }) =>
      flatMap(state.streams.values(), ({ id, delays }) =>
        CLOCKS.map((clock, number) => {
          const ranges = delays[clock].ranges.toArray()
          return rangeRows(
            [id, number],
            ranges.length,
            (row) => ranges[row]!,
            (range) => [range.dueMs, range.partition],
            references,
          )
        }),
      ),
    restore(from, rows, into) {
      const [stream, clock] = [streamById.read(from, into), present(CLOCKS[from.integer()], 'clock')]
      for (const range of readRanges(from, rows, into)) {
        const [dueMs, partition] = [from.number(), from.integer()]
        present(stream.partitions[partition], 'partition')
        delay(into.state, stream, clock, { ...range, dueMs, partition, slot: -1 })
      }
    },
  },
  transactionSpans: table({
    columns: { stream: streamById, partition: integer, producer: real, first: integer, end: integer },
    rows: ({ state }) =>
      inPartitions(state, (partition, at) =>
        flatMap(spansOf(partition), ([producer, spans]) =>
          map(spans, ([first, end]) => ({ ...at, producer, first, end })),
        ),
      ),
    restore({ producer, first, end, ...at }) {
      const partition = partitionAt(at)
      ensure(first < end && end <= partition.next, 'a transaction is not in its partition')
      if (producer === ERASED) return partition.recordErased(first, end)
      const { transactions } = partition
      if (producer === ABORTED) transactions.aborted.push([first, end])
      else if (producer === GAP) transactions.gaps.add(first, end)
      else if (producer === FORGOTTEN) transactions.forgotten = { count: end - first, end }
      else transactions.add(producer, first, end)
    },
  }),
} satisfies Sections

/**
 * Returns the numbers that a checkpoint stores with a range: its three times, and the distance in offsets to the
 * previous message with the same key (0 if there is none).
 */
function timesOf(range: StreamRange): number[] {
  return [
    range.timeMs,
    range.wallMs,
    range.previous === undefined ? 0 : range.offset - range.previous,
    storedTimestamp(range),
  ]
}

function* spansOf(partition: Partition): Iterable<readonly [producer: number, Iterable<readonly [number, number]>]> {
  if (partition.openSpans + partition.abortedSpans + partition.gapSpans > 0) {
    const { open, aborted, gaps, forgotten } = partition.transactions
    yield* open
    yield [ABORTED, aborted]
    yield [GAP, gaps.spans]
    if (forgotten.count > 0) yield [FORGOTTEN, [[forgotten.end - forgotten.count, forgotten.end]]]
  }
  if (partition.erased !== undefined) yield [ERASED, partition.erased.spans]
}

export function finishStreams({ state, delayTimers, values }: Restoration): void {
  ensure(values.isEmpty, 'a Redis value has no key')
  for (const [stream, times] of delayTimers) {
    ensure(stream.partitions.length > 0, `the stream '${stream.name}' has no partition`)
    state.streamTotals.partitions += stream.partitions.length
    recountStream(state, stream)
    for (const partition of stream.partitions) {
      const { first, next, segments, tail } = partition
      const isWhole = (segments.at(-1)?.next ?? tail.first) === tail.first
      ensure(isWhole && first >= (segments[0] ?? tail).first && first <= next, 'a partition lacks messages')
      state.streamTotals.count(partition, 1)
      state.streamTotals.countCompacted(stream, partition.compacted, 1)
    }
    // Restore the stored time of each delay timer, and do not recompute it from the messages. The two differ if more
    // messages were due than one log entry could append.
    for (const clock of CLOCKS) {
      const { ranges, timer } = stream.delays[clock]
      if (ranges.size > 0) timersOf(state, clock).set(timer, times[clock])
    }
  }
}
