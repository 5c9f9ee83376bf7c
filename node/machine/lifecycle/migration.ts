/**
 * Migrates the compacted streams of machine version 5 to segment files (ADR 50). In that version, each message is a row
 * in the state that refers to the log. Each migration step is an ordinary seal, so the log keeps the messages until a
 * checkpoint names the synced file.
 */
import { isPlaceholder, type StreamSegment, segmentName } from '../base/segment.ts'
import { extended } from '../delivery/sealing.ts'
import { applyRetention } from '../delivery/streams.ts'
import type { RowDetails } from '../entry/cleaner-command.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { State, Stream } from '../state/state.ts'
import { CleaningState } from '../stream/cleaning.ts'
import type { CompactedRow } from '../stream/compacted.ts'
import { type LoggedRange, MARKER, Tail } from '../stream/tail.ts'

const GAP: LoggedRange = { ...MARKER, envelope: { ...MARKER.envelope, isGap: true } }

/** Freezes the existing messages of all compacted streams for migration. Call it when machine version 6 begins. */
export function beginMigration(state: State): void {
  const { streamTotals } = state
  for (const stream of state.streams.values()) {
    if (stream.kind !== 'compacted') continue
    for (const [number, partition] of stream.partitions.entries()) {
      const { completeFrom } = partition.compacted!
      streamTotals.countCompacted(stream, partition.compacted, -1)
      streamTotals.count(partition, -1)
      partition.beginMigration(placeholderOf(state, stream, number))
      streamTotals.count(partition, 1)
      partition.cleaning = Object.assign(new CleaningState(), {
        isActive: true,
        closedTo: partition.next,
        rewrittenTo: partition.next,
        completeFrom,
      })
    }
    applyRetention(state, stream)
  }
}

function placeholderOf(state: State, { id, epoch, partitions }: Stream, number: number): StreamSegment {
  const { compacted, next } = partitions[number]!
  const { rows, first } = compacted!
  const { timeMs, wallMs } = rows.from(first).next().value ?? state
  const sums = { bytes: 0, messages: 0, lastMs: timeMs, lastWallMs: wallMs, timestampMs: 0 }
  for (const row of rows.from(first)) {
    sums.bytes += row.bytes
    sums.messages++
    sums.lastMs = row.timeMs
    sums.lastWallMs = Math.max(sums.lastWallMs, row.wallMs)
    sums.timestampMs = Math.max(sums.timestampMs, row.timestampMs)
  }
  const name = segmentName(id, number, first, 0)
  return { name, epoch, index: 0, first, next, pages: 0, firstMs: timeMs, firstWallMs: wallMs, ...sums }
}

/** Migrates the next `details.length` messages to a new segment. Returns false unless they begin at `first`. */
export function sealRows(
  { state, index, effects }: ApplyContext,
  stream: Stream,
  number: number,
  first: number,
  details: readonly RowDetails[],
): boolean {
  const partition = stream.partitions[number]!
  const placeholder = partition.segmentAt(first)
  if (!placeholder || !isPlaceholder(placeholder) || first !== Math.max(placeholder.first, partition.first))
    return false
  const unsealed = partition.unmigrated!.from(first)
  const rows = details.flatMap(() => unsealed.next().value ?? [])
  const following = unsealed.next().value
  if (rows.length < details.length || (rows.length === 0 && following !== undefined)) return false

  const { firstMs, firstWallMs, lastMs, lastWallMs, timestampMs } = placeholder
  const before: StreamSegment = {
    ...placeholder,
    name: segmentName(stream.id, number, first, Math.max(1, state.wallMs)),
    first,
    next: first,
    bytes: 0,
    messages: rows.length,
    lastMs: firstMs,
    lastWallMs: firstWallMs,
    timestampMs: first > partition.first ? partition.segmentAt(first - 1)!.timestampMs : 0,
  }
  const ranges = rangesOf(before, rows, details, following?.offset ?? placeholder.next)
  // The last migrated segment takes the end times of the placeholder segment. When a checkpoint is restored, the times
  // of later messages depend on these end times.
  const segment = { ...extended(before, ranges, index), ...(!following && { lastMs, lastWallMs, timestampMs }) }
  const rest = following && {
    ...placeholder,
    first: following.offset,
    firstMs: following.timeMs,
    firstWallMs: Math.max(following.wallMs, segment.lastWallMs),
    bytes: rows.reduce((left, { bytes }) => left - bytes, placeholder.bytes),
    messages: placeholder.messages! - rows.length,
  }
  state.streamTotals.count(partition, -1)
  partition.replaceSegments([placeholder], rest ? [segment, rest] : [segment])
  state.streamTotals.count(partition, 1)
  if (rest === undefined) partition.unmigrated = undefined
  else for (const row of rows) partition.unmigrated!.remove(row)
  state.workUnits += rows.length
  effects.push({ type: 'seal', before, segment, ranges })
  return true
}

/** Builds the ranges of a migrated segment up to the offset `end`: one for each message, and one for each gap. */
function rangesOf(
  before: StreamSegment,
  rows: readonly CompactedRow[],
  details: readonly RowDetails[],
  end: number,
): Tail {
  const ranges = new Tail(before.next)
  let { lastMs: timeMs, lastWallMs: wallMs, timestampMs } = before
  const append = (range: LoggedRange) => ranges.append(range, timeMs, wallMs, undefined, timestampMs)
  for (const [i, row] of rows.entries()) {
    const [bytes, hasKey, topic, exchange, priority] = details[i]!
    if (row.offset > ranges.next) append({ ...GAP, count: row.offset - ranges.next })
    timeMs = row.timeMs
    wallMs = Math.max(wallMs, row.wallMs)
    timestampMs = Math.max(timestampMs, row.timestampMs)
    const key = hasKey ? row.key : undefined
    const envelope = { topic, exchange: exchange ?? undefined, key, priority: priority ?? undefined }
    append({ index: row.index, position: row.position, count: 1, bytes, envelope })
  }
  if (end > ranges.next) append({ ...GAP, count: end - ranges.next })
  return ranges
}
