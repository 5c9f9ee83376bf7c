/** Stores messages in streams, at once or when they are due, and removes them by the stream's retention. */

import type { PublishFrame } from '../../../wire/frames/publish.ts'
import { limits } from '../../../wire/limits.ts'
import type { CommonAttributes } from '../../../wire/message/attributes.ts'
import { readKeyWrite } from '../../../wire/model/stream.ts'
import { partitionPoint } from '../base/binary-search.ts'
import { AGE_CHECK_MS_MIN } from '../base/constants.ts'
import { messagePosition } from '../entry/entry.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Rejection } from '../state/outcomes.ts'
import type { State, Stream, StreamDelay } from '../state/state.ts'
import type { DelayedRun } from '../stream/delayed-runs.ts'
import { type Envelope, envelopeOf } from '../stream/envelope.ts'
import type { Partition } from '../stream/partition.ts'
import { partitionOf } from '../stream/partitioner.ts'
import { type LoggedRun, MARKER, RUN_BYTES_MAX } from '../stream/tail.ts'
import { compact, compactionKeyOf, expireCompacted, putCompacted } from './compaction.ts'
import { markDirty } from './dispatch.ts'
import { sealIfDue } from './sealing.ts'
import { recordUnmatchedInPartition } from './unmatched.ts'

export const tooManyDelayed: Rejection = {
  code: 'QueueFull',
  message: `the streams hold ${limits.delayedBatchesMax} batches of delayed messages already`,
}

/** How many more delayed messages each of the streams can take, if each message becomes a run. */
export function capacityInStreams(state: State, streams: readonly Stream[]): number {
  return Math.floor((limits.delayedBatchesMax - state.streamTotals.delayedRuns) / streams.length)
}

/** The number of the partition that takes message `i`. */
export function partitionFor({ partitions }: Stream, published: PublishFrame, i: number): number {
  return partitions.length === 1 ? 0 : partitionOf(published.keyOf(i), published.session, partitions.length)
}

/** When delayed messages are due, and by which clock. */
export interface DueTime {
  readonly clock: keyof Stream['delays']
  readonly atMs: number
}

/** Stores messages with the same envelope in all of the streams. Returns the number of runs in all streams together. */
export function storeInStreams(
  context: ApplyContext,
  streams: readonly Stream[],
  published: PublishFrame,
  first: number,
  count: number,
  due: DueTime | undefined,
  attributes: CommonAttributes | undefined,
): number {
  const envelope = envelopeOf(published, first)
  let runs = 0
  for (let from = first, end = first + count; from < end; runs += streams.length) {
    const run = runAt(context, published, from, end - from, envelope)
    for (const stream of streams) {
      const partition = partitionFor(stream, published, from)
      if (due === undefined)
        appendRun(context, stream, partition, run, attributes?.stream === stream.name ? attributes : {})
      else delay(context.state, stream, due.clock, { ...run, partition, dueMs: due.atMs, slot: -1 })
    }
    from += run.count
  }
  return runs
}

/** Splits messages of the current frame that have the same destination into runs. */
export function runsOf(
  context: ApplyContext,
  frame: PublishFrame,
  first: number,
  count: number,
  isOneByOne: boolean,
): LoggedRun[] {
  const runs: LoggedRun[] = []
  for (let i = first, last = first + count; i < last; i += runs.at(-1)!.count) {
    const end = isOneByOne ? i + 1 : frame.orderedEnd(i, Math.min(last, i + limits.frameMessagesMax))
    const envelope = frame.isOrdered || i === first ? envelopeOf(frame, i) : runs[0]!.envelope
    runs.push(runAt(context, frame, i, end - i, envelope))
  }
  return runs
}

/** Returns a run with as many of these messages of the current frame as fit into one. */
function runAt(
  { index, frame }: ApplyContext,
  published: PublishFrame,
  first: number,
  most: number,
  envelope: Envelope,
): LoggedRun {
  const count = countThatFits(published, first, most)
  return { index, position: messagePosition(frame, first), count, bytes: published.size(first, count), envelope }
}

function countThatFits(published: PublishFrame, first: number, count: number): number {
  if (published.size(first, count) <= RUN_BYTES_MAX) return count
  return partitionPoint(count, (more) => published.size(first, more + 1) <= RUN_BYTES_MAX) || 1
}

/** What only an append or a batch says about its messages. */
export interface AppendOptions extends Pick<CommonAttributes, 'keyWrite' | 'ttlMs'> {
  readonly timestampMs?: number | undefined
  /** The message says that its key is deleted, and is kept as its tombstone. */
  readonly isTombstone?: boolean
  /** That of the first message in the keyspace. */
  readonly id?: bigint
}

export function appendRun(
  context: ApplyContext,
  stream: Stream,
  number: number,
  run: LoggedRun,
  options: AppendOptions = {},
): void {
  if (stream.latest !== undefined) return appendCompacted(context, stream, stream.partitions[number]!, run, options)
  const { state } = context
  const partition = stream.partitions[number]!
  const key = stream.keys && run.envelope.key
  const previous = key === undefined ? undefined : stream.keys!.get(key)
  state.streamTotals.count(partition, -1)
  const hasIds = partition.lastId !== undefined || options.id !== undefined
  const stored = hasIds ? partition.withIds(run, options.id ?? partition.nextId(state.wallMs)) : run
  partition.append(stored, state.timeMs, state.wallMs, previous, options.timestampMs)
  if (key !== undefined) stream.keys!.set(key, partition.next - 1)
  const first = firstKeptBySize(stream, partition)
  const { tail } = partition
  const losesNewMessages =
    stream.groups.size > 0 && first > tail.first && tail.run(tail.numberAt(first - 1)).timeMs === state.timeMs
  if (losesNewMessages) recordUnmatchedInPartition(context, stream, number)
  partition.trim(first)
  state.streamTotals.count(partition, 1)
  sealIfDue(context, stream, number)
  state.timers.setNoLater(stream.ageCheck, state.timeMs + Math.max(stream.retention.ageMs, AGE_CHECK_MS_MIN))
  context.markChanged(stream)
}

/** Ends the producer's transaction in the partition. Returns the work that it did. */
export function appendMarker(
  context: ApplyContext,
  stream: Stream,
  number: number,
  producer: number,
  isCommitted: boolean,
): number {
  const { streamTotals } = context.state
  const partition = stream.partitions[number]!
  const { latest } = partition
  streamTotals.count(partition, -1)
  if (context.state.rules.countsConfirmedMessages)
    partition.transactions.recordGaps(producer, isCommitted, partition.next, streamTotals.gapSpans)
  const work = partition.transactions.end(producer, isCommitted)
  partition.forgetAborted(latest === undefined ? partition.first : (latest.oldestPending?.offset ?? partition.next))
  streamTotals.count(partition, 1)
  if (latest === undefined) {
    appendRun(context, stream, number, MARKER, { timestampMs: 0 })
    return work
  }
  partition.takeOffset()
  return work + compact(context, stream, partition)
}

/** Such a stream gets its messages one by one, unless it was bound to their topic while they were in a transaction. */
function appendCompacted(
  context: ApplyContext,
  stream: Stream,
  partition: Partition,
  { index, position, count, bytes, envelope }: LoggedRun,
  {
    keyWrite = 0,
    ttlMs = Number.POSITIVE_INFINITY,
    timestampMs = context.state.wallMs,
    isTombstone = false,
  }: AppendOptions,
): void {
  const key = compactionKeyOf(envelope)
  const { kind } = readKeyWrite(keyWrite)
  const keptMs = kind === 'update' ? partition.latest!.get(key)?.expiresMs : undefined
  const expiresMs = keptMs ?? context.state.timeMs + (stream.isCompacted ? Number.POSITIVE_INFINITY : ttlMs)
  const place = { index, position: position + count - 1, bytes: Math.ceil(bytes / count) + key.length }
  const value = kind === 'delete' ? undefined : { ...place, isTombstone, timestampMs, expiresMs }
  putCompacted(context, stream, partition, key, value)
}

export function delay(state: State, stream: Stream, clock: DueTime['clock'], run: DelayedRun): void {
  const { runs, timer } = stream.delays[clock]
  runs.put(run)
  countDelayed(state, stream, run, 1)
  timersOf(state, clock).setNoLater(timer, run.dueMs)
}

function countDelayed({ streamTotals }: State, stream: Stream, run: DelayedRun, sign: 1 | -1): void {
  stream.delayed += sign * run.count
  stream.delayedSums[run.envelope.key === undefined ? 'keyless' : 'keyed'].add(run, sign)
  streamTotals.delayedRuns += sign
  streamTotals.delayedBytes += sign * run.bytes
}

/** Appends up to `most` delayed runs that are due. Returns their number. */
export function appendDue(context: ApplyContext, stream: Stream, clock: DueTime['clock'], most: number): number {
  const { state } = context
  const { runs, timer }: StreamDelay = stream.delays[clock]
  const nowMs = clock === 'wall' ? state.clockMs : state.timeMs
  // Values that have expired by now go first, whichever timer is the earlier one.
  let appended = stream.latest === undefined ? 0 : expireCompacted(context, stream, most)
  const marking = [...stream.groups].filter(({ cursor }) => cursor.removedDelayed.size > 0)
  for (let run = runs.first; run !== undefined && run.dueMs <= nowMs && appended < most; run = runs.first) {
    runs.remove(run)
    countDelayed(state, stream, run, -1)
    for (const { cursor } of marking) cursor.markDue(run, stream.partitions[run.partition]!.next)
    appendRun(context, stream, run.partition, run)
    // A look-up in sixteen groups costs about as much as an append.
    appended += 1 + (marking.length >> 4)
  }
  if (runs.first === undefined) timersOf(state, clock).stop(timer)
  else timersOf(state, clock).set(timer, runs.first.dueMs)
  return appended
}

export function timersOf(state: State, clock: DueTime['clock']): State['timers'] {
  return clock === 'wall' ? state.clockTimers : state.timers
}

/** Removes all messages that the retention does not keep, and plans the next check. Returns the work that it did. */
export function applyRetention(state: State, stream: Stream): number {
  if (stream.isCompacted) state.timers.setNoLater(stream.ageCheck, state.timeMs)
  if (stream.latest !== undefined) return 1
  const { ageMs } = stream.retention
  let oldestMs = Number.POSITIVE_INFINITY
  for (const partition of stream.partitions) {
    state.streamTotals.count(partition, -1)
    partition.trim(firstKeptBySize(stream, partition))
    const sinceMs = partition.grace?.sinceMs ?? 0
    if (state.timeMs - ageMs >= sinceMs) partition.trim(partition.offsetAfter(state.timeMs - ageMs))
    state.streamTotals.count(partition, 1)
    oldestMs = Math.min(oldestMs, Math.max(sinceMs, partition.oldest?.lastMs ?? oldestMs))
  }
  if (oldestMs + ageMs === Number.POSITIVE_INFINITY) state.timers.stop(stream.ageCheck)
  else state.timers.set(stream.ageCheck, Math.max(oldestMs + ageMs, state.timeMs + AGE_CHECK_MS_MIN))
  // The next messages of a group may be in the tail now.
  for (const { queue } of stream.groups) markDirty(state, queue)
  return stream.partitions.length + stream.groups.size
}

/** The lowest offset that the limits of count and bytes keep. */
function firstKeptBySize({ retention: { count, bytes } }: Stream, partition: Partition): number {
  const first = Math.max(partition.next - count, partition.bytes >= bytes ? partition.offsetKeeping(bytes) : 0)
  return first >= (partition.grace?.end ?? 0) ? first : 0
}
