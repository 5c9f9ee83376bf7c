/** Stores messages in streams, at once or when they are due, and removes them by the stream's retention. */

import type { StoredBatchSize } from '../../../wire/frames/batch.ts'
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
import { withQuotaOwner } from '../state/usage/quota-owners.ts'
import { countAppended, countDelayedUsage, recountKeys } from '../state/usage/streams.ts'
import type { ConfirmedIds } from '../stream/confirmed-ids.ts'
import type { DelayedRange } from '../stream/delayed-ranges.ts'
import { type Envelope, envelopeOf } from '../stream/envelope.ts'
import type { Partition } from '../stream/partition.ts'
import { partitionOf } from '../stream/partitioner.ts'
import { type LoggedRange, MARKER, RANGE_BYTES_MAX } from '../stream/tail.ts'
import { compact, compactionKeyOf, expireCompacted, putCompacted } from './compaction.ts'
import { markDirty } from './dispatch.ts'
import { sealIfDue } from './sealing.ts'
import { recordUnmatched, recordUnmatchedInPartition } from './unmatched.ts'

export const tooManyDelayed: Rejection = {
  code: 'QueueFull',
  message: `the streams hold ${limits.delayedBatchesMax} batches of delayed messages already`,
}

/** How many more delayed messages can be sent to all of these streams, if each message needs its own batch. */
export function capacityInStreams(state: State, streams: readonly Stream[]): number {
  return Math.floor((limits.delayedBatchesMax - state.streamTotals.delayedRanges) / streams.length)
}

export function partitionFor({ name, partitions }: Stream, published: PublishFrame, i: number): number {
  if (partitions.length === 1) return 0
  const named = published.partitionIn(name, i)
  return named !== undefined
    ? named % partitions.length
    : partitionOf(published.keyOf(i), published.session, partitions.length)
}

export interface DueTime {
  readonly clock: keyof Stream['delays']
  readonly atMs: number
}

/**
 * Appends messages that share their topic, key and priority to all of the streams, or holds them until `due`. Returns
 * the number of ranges in all streams together.
 */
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
  let ranges = 0
  for (let from = first, end = first + count; from < end; ranges += streams.length) {
    const range = rangeAt(context, published, from, end - from, envelope)
    for (const stream of streams) {
      const partition = partitionFor(stream, published, from)
      if (due === undefined)
        appendRange(context, stream, partition, range, attributes?.stream === stream.name ? attributes : {})
      else delay(context.state, stream, due.clock, { ...range, partition, dueMs: due.atMs, slot: -1 })
    }
    from += range.count
  }
  return ranges
}

/** Splits published messages into ranges of equal key and priority. With `isOneByOne`, each range has one message. */
export function rangesOf(
  context: ApplyContext,
  frame: PublishFrame,
  first: number,
  count: number,
  isOneByOne: boolean,
): LoggedRange[] {
  const ranges: LoggedRange[] = []
  for (let i = first, last = first + count; i < last; i += ranges.at(-1)!.count) {
    const end = isOneByOne ? i + 1 : frame.orderedEnd(i, Math.min(last, i + limits.frameMessagesMax))
    const envelope = frame.isOrdered || i === first ? envelopeOf(frame, i) : ranges[0]!.envelope
    ranges.push(rangeAt(context, frame, i, end - i, envelope))
  }
  return ranges
}

export function storedBatchRange(
  { state, index, frame }: ApplyContext,
  published: PublishFrame,
  { count, decodedBytes }: StoredBatchSize,
): LoggedRange {
  const envelope = { ...envelopeOf(published, 0), decodedBytes }
  return withQuotaOwner(state, {
    index,
    position: messagePosition(frame, 0),
    count,
    bytes: published.size(0),
    envelope,
  })
}

/** Returns a log reference to up to `most` published messages from `first` on, within the size limit of a batch. */
function rangeAt(
  { state, index, frame }: ApplyContext,
  published: PublishFrame,
  first: number,
  most: number,
  envelope: Envelope,
): LoggedRange {
  const count = countThatFits(published, first, most)
  const bytes = published.size(first, count)
  return withQuotaOwner(state, { index, position: messagePosition(frame, first), count, bytes, envelope })
}

function countThatFits(published: PublishFrame, first: number, count: number): number {
  if (published.size(first, count) <= RANGE_BYTES_MAX) return count
  return partitionPoint(count, (more) => published.size(first, more + 1) <= RANGE_BYTES_MAX) || 1
}

/** Options that only a direct append to a stream, a Kafka batch, a Redis XADD or a dead letter can set. */
export interface AppendOptions extends Pick<CommonAttributes, 'keyWrite' | 'ttlMs'> {
  readonly timestampMs?: number | undefined
  /** The message is a Kafka tombstone: it deletes its key, and is itself kept for readers. */
  readonly isTombstone?: boolean
  /** The Redis stream id of the first message. */
  readonly id?: bigint
  readonly isDeadLetter?: boolean
}

export function appendRange(
  context: ApplyContext,
  stream: Stream,
  number: number,
  range: LoggedRange,
  options: AppendOptions = {},
): void {
  if (stream.compacted !== undefined)
    return appendCompacted(context, stream, stream.partitions[number]!, range, options)
  const { state } = context
  const partition = stream.partitions[number]!
  const key = stream.keys && range.envelope.key
  const previous = key === undefined ? undefined : stream.keys!.get(key)
  state.streamTotals.count(partition, -1)
  const hasIds = partition.lastId !== undefined || options.id !== undefined
  const stored = hasIds ? partition.withIds(range, options.id ?? partition.nextId(state.wallMs)) : range
  partition.append(stored, state.timeMs, state.wallMs, previous, options.timestampMs)
  if (range.quotaOwner !== undefined) countAppended(context, partition, range, options.isDeadLetter)
  if (key !== undefined) stream.keys!.set(key, partition.next - 1)
  const first = firstKeptBySize(stream, partition)
  const { tail } = partition
  const losesNewMessages =
    stream.groups.size > 0 && first > tail.first && tail.range(tail.numberAt(first - 1)).timeMs === state.timeMs
  if (losesNewMessages) recordUnmatchedInPartition(context, stream, number)
  partition.trim(first)
  state.streamTotals.count(partition, 1)
  if (stream.keys !== undefined) recountKeys(state, stream)
  sealIfDue(context, stream, number)
  state.timers.setNoLater(stream.ageCheck, state.timeMs + Math.max(stream.effectiveRetention.ageMs, AGE_CHECK_MS_MIN))
  context.markChanged(stream)
}

/**
 * Returns the partition's tracker of Redis entry ids, or undefined if Redis cannot read the partition. A Kafka
 * transaction must update the tracker when it appends a batch or a marker.
 */
export function confirmedIdsOf({ rules }: State, stream: Stream, number: number): ConfirmedIds | undefined {
  const isTracked =
    rules.countsConfirmedMessages && number === 0 && stream.kind !== 'store' && stream.kind !== 'compacted'
  return isTracked ? stream.partitions[0]!.trackConfirmedIds() : undefined
}

/** Appends the marker that ends the producer's Kafka transaction in a partition. Returns the amount of work done. */
export function appendMarker(
  context: ApplyContext,
  stream: Stream,
  number: number,
  producer: number,
  isCommitted: boolean,
): number {
  const { streamTotals, rules } = context.state
  const partition = stream.partitions[number]!
  const { compacted } = partition
  streamTotals.count(partition, -1)
  if (rules.countsConfirmedMessages)
    partition.transactions.recordGaps(producer, isCommitted, partition.next, streamTotals.gapSpans)
  const work = partition.transactions.end(producer, isCommitted)
  partition.forgetAborted(
    compacted === undefined ? partition.first : (compacted.oldestPending?.offset ?? partition.next),
  )
  streamTotals.count(partition, 1)
  if (compacted === undefined) {
    const idWork = confirmedIdsOf(context.state, stream, number)?.end(producer, isCommitted) ?? 0
    appendRange(context, stream, number, MARKER, { timestampMs: 0 })
    return work + idWork
  }
  partition.takeOffset()
  return work + compact(context, stream, partition)
}

/**
 * Appends a message to a compacted stream or a store. The range normally has one message. It can have several if the
 * stream was bound to the topic during an open Kafka transaction. They all have the same key, so only the last is kept.
 */
function appendCompacted(
  context: ApplyContext,
  stream: Stream,
  partition: Partition,
  { index, position, count, bytes, envelope, quotaOwner }: LoggedRange,
  {
    keyWrite = 0,
    ttlMs = Number.POSITIVE_INFINITY,
    timestampMs = context.state.wallMs,
    isTombstone = false,
  }: AppendOptions,
): void {
  const key = compactionKeyOf(envelope)
  const { kind } = readKeyWrite(keyWrite)
  const keptMs = kind === 'update' ? context.state.downtime.expiryOf(partition.compacted!.getVisible(key)) : undefined
  const expiresMs = keptMs ?? context.state.timeMs + (stream.kind === 'compacted' ? Number.POSITIVE_INFINITY : ttlMs)
  const location = { index, position: position + count - 1, bytes: Math.ceil(bytes / count) + key.length }
  const value = kind === 'delete' ? undefined : { ...location, isTombstone, timestampMs, expiresMs, quotaOwner }
  putCompacted(context, stream, partition, key, value)
}

export function delay(state: State, stream: Stream, clock: DueTime['clock'], range: DelayedRange): void {
  const { ranges, timer } = stream.delays[clock]
  ranges.put(range)
  countDelayed(state, stream, range, 1)
  timersOf(state, clock).setNoLater(timer, range.dueMs)
}

function countDelayed(state: State, stream: Stream, range: DelayedRange, sign: 1 | -1): void {
  const { streamTotals } = state
  stream.delayed += sign * range.count
  stream.delayedSums[range.envelope.key === undefined ? 'keyless' : 'keyed'].add(range, sign)
  streamTotals.delayedRanges += sign
  streamTotals.delayedBytes += sign * range.bytes
  countDelayedUsage(state, stream, range, sign)
}

/** Appends the delayed messages that are due, up to `most` units of work. Returns the amount of work done. */
export function appendDue(context: ApplyContext, stream: Stream, clock: DueTime['clock'], most: number): number {
  const { state } = context
  const { ranges, timer }: StreamDelay = stream.delays[clock]
  const nowMs = clock === 'wall' ? state.clockMs : state.timeMs
  // In a store, expire values before appending the due messages, so that the result does not depend on whether the
  // expiry timer or the delay timer fires first.
  let appended = stream.compacted === undefined ? 0 : expireCompacted(context, stream, most)
  const marking = [...stream.groups].filter(({ cursor }) => cursor.removedDelayed.size > 0)
  for (let range = ranges.first; range !== undefined && range.dueMs <= nowMs && appended < most; range = ranges.first) {
    ranges.remove(range)
    countDelayed(state, stream, range, -1)
    for (const { cursor } of marking) cursor.markDue(range, stream.partitions[range.partition]!.next)
    appendRange(context, stream, range.partition, range)
    // The append costs one work unit. Updating the removal marks of 16 stream groups costs about as much.
    appended += 1 + (marking.length >> 4)
  }
  if (ranges.first === undefined) timersOf(state, clock).stop(timer)
  else timersOf(state, clock).set(timer, ranges.first.dueMs)
  return appended
}

export function timersOf(state: State, clock: DueTime['clock']): State['timers'] {
  return clock === 'wall' ? state.clockTimers : state.timers
}

/** Removes the messages that exceed the retention, and schedules the next check. Returns the amount of work done. */
export function applyRetention(state: State, stream: Stream): number {
  if (stream.kind === 'compacted' && !state.rules.cleansSegments) state.timers.setNoLater(stream.ageCheck, state.timeMs)
  if (stream.compacted !== undefined) return 1
  const { ageMs } = stream.effectiveRetention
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
  // Retention may have removed the segments that a stream group was waiting for. The group can then read from the tail.
  for (const { queue } of stream.groups) markDirty(state, queue)
  return stream.partitions.length + stream.groups.size + recountKeys(state, stream)
}

/**
 * Applies the stream's retention, then resumes checking unread messages against each group's topic filter. That check
 * may have been waiting for segment files that retention has just removed. Callers that mark the stream as changed do
 * not need this function.
 */
export function applyRetentionAndFilters(context: ApplyContext, stream: Stream): number {
  const work = applyRetention(context.state, stream)
  if (context.state.rules.checksTopicsAfterRetention) for (const group of stream.groups) recordUnmatched(context, group)
  return work
}

function firstKeptBySize({ effectiveRetention: { count, bytes } }: Stream, partition: Partition): number {
  const first = Math.max(partition.next - count, partition.bytes >= bytes ? partition.offsetKeeping(bytes) : 0)
  return first >= (partition.grace?.end ?? 0) ? first : 0
}
