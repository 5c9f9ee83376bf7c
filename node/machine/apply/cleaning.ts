/** Applies the commands of the cleaner (entry/cleaner-command.ts). An invalid or outdated command has no effect. */
import { isCount } from '../../../wire/guards.ts'
import { limits } from '../../../wire/limits.ts'
import {
  isPlaceholder,
  pagesFor,
  retainedBytesOf,
  type StreamSegment,
  segmentName,
  timeInName,
} from '../base/segment.ts'
import { sealOldest } from '../delivery/sealing.ts'
import { applyRetention } from '../delivery/streams.ts'
import {
  GAP_LENGTHS_MAX,
  MIGRATED_ROWS_MAX,
  REWRITE_SOURCES_MAX,
  type RowDetails,
  USAGE_SPANS_MAX,
} from '../entry/cleaner-command.ts'
import type { Fields, Value } from '../entry/msgpack-reader.ts'
import { sealRows } from '../lifecycle/migration.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Stream } from '../state/state.ts'
import { GapIndex } from '../stream/gap-index.ts'

/** Applies a command to the partition with this number, and returns whether it was valid. */
type Step = (context: ApplyContext, stream: Stream, number: number, fields: Fields) => boolean

const closeSegment: Step = (context, stream, number, { end }) => {
  const { tail, cleaning } = stream.partitions[number]!
  if (!isCount(end) || end > tail.next) return false
  const ranges = end > tail.first ? tail.numberAt(end) : 0
  if (ranges > 0) sealOldest(context, stream, number, ranges)
  context.state.workUnits += ranges
  cleaning!.closedTo = tail.first
  return true
}

const rewriteSegments: Step = ({ state, index, effects }, stream, number, fields) => {
  const { sources: names, removals, first, completeFrom, recordBytes, bytes, expansionBytes, messages } = fields
  const partition = stream.partitions[number]!
  const cleaning = partition.cleaning!
  if (!isList(names, isText, REWRITE_SOURCES_MAX) || !isList(removals, isText, names.length)) return false
  if (!isCount(first) || !isCount(completeFrom) || !isCount(messages) || removals.length < names.length) return false
  if (!isCount(recordBytes) || !isCount(bytes) || !isCount(expansionBytes) || recordBytes <= bytes) return false
  const sources: StreamSegment[] = []
  for (const name of names) {
    const source = partition.segmentAt(sources.at(-1)?.next ?? first)
    if (source?.name !== name || isPlaceholder(source) || source.next > cleaning.closedTo) return false
    sources.push(source)
  }
  const oldest = sources[0]
  if (oldest === undefined || first < oldest.first || first > Math.max(oldest.first, partition.first)) return false
  // The cleaned segment keeps the end times of the segments that it replaces, even if their last message was removed.
  // When a checkpoint is restored, the times of later messages depend on these end times.
  const { next, lastMs, lastWallMs, timestampMs } = sources.at(-1)!
  if (completeFrom > next || messages > next - first) return false
  const name = segmentName(stream.id, number, first, Math.max(state.wallMs, 1 + Math.max(...sources.map(timeInName))))
  const times = { firstMs: oldest.firstMs, firstWallMs: oldest.firstWallMs, lastMs, lastWallMs, timestampMs }
  const size = { pages: pagesFor(recordBytes), bytes, messages, ...(expansionBytes > 0 && { expansionBytes }) }
  const growthBytes = sources.reduce((left, source) => left - retainedBytesOf(source), bytes)
  const segment = {
    name,
    epoch: stream.epoch,
    index,
    first,
    next,
    ...size,
    ...times,
    ...(growthBytes > 0 && { growthBytes }),
  }
  state.streamTotals.count(partition, -1)
  partition.replaceSegments(sources, [segment])
  state.streamTotals.count(partition, 1)
  state.workUnits += sources.length
  cleaning.rewrittenTo = Math.max(cleaning.rewrittenTo, next)
  cleaning.completeFrom = Math.max(cleaning.completeFrom, completeFrom)
  effects.push({ type: 'rewrite', sources, removals, segment })
  return true
}

const finishCleaning: Step = ({ state }, stream, number, { end, expiredTo, tombstonesEnd }) => {
  const partition = stream.partitions[number]!
  const cleaning = partition.cleaning!
  if (!isCount(end) || end < cleaning.cleanedTo || end > Math.min(cleaning.closedTo, partition.stable)) return false
  if (!isCount(expiredTo) || expiredTo > cleaning.cleanedTo || !isCount(tombstonesEnd) || tombstonesEnd > end)
    return false
  if (partition.unmigrated !== undefined) return false
  cleaning.finish(end, expiredTo, tombstonesEnd, state.timeMs)
  state.streamTotals.count(partition, -1)
  partition.forgetAborted(end)
  state.streamTotals.count(partition, 1)
  return true
}

const lowerUsage: Step = ({ state }, stream, number, { payer: quotaOwner, ends, sizes }) => {
  if (!isText(quotaOwner) || !isList(ends, isCount, USAGE_SPANS_MAX) || !isList(sizes, isCount, ends.length))
    return false
  const kept = new Map(sizes.map((size, i) => [ends[i]!, size]))
  state.workUnits += kept.size + (stream.partitions[number]!.usage?.shrink(quotaOwner, kept) ?? 0)
  return true
}

const migrateRows: Step = (context, stream, number, { first, rows }) =>
  isCount(first) && isList(rows, isRowDetails, MIGRATED_ROWS_MAX) && sealRows(context, stream, number, first, rows)

const indexGaps: Step = ({ state }, stream, number, { first, lengths }) => {
  const partition = stream.partitions[number]!
  const { unindexed, indexedEnd } = partition
  if (!isCount(first) || !isList(lengths, isCount, GAP_LENGTHS_MAX)) return false
  state.workUnits += lengths.length
  // There are no offset gaps left to index if retention has meanwhile removed all segments that the cleaner rewrote.
  if (unindexed === undefined) return true
  const end = lengths.reduce((sum, length) => sum + length, first)
  if (first < indexedEnd || first > unindexed[0] || end === first || end > unindexed[1]) return false
  partition.gapIndex ??= new GapIndex()
  partition.gapIndex.append(first, lengths)
  return true
}

export const cleanerCommands = {
  closeSegment: ifCurrent(closeSegment),
  rewriteSegments: ifCurrent(rewriteSegments),
  lowerCharges: ifCurrent(lowerUsage),
  finishCleaning: ifCurrent(finishCleaning),
  migrateRows: ifCurrent(migrateRows),
  indexGaps: ifCurrent(indexGaps, { isCompacted: false }),
}

function ifCurrent(
  step: Step,
  { isCompacted } = { isCompacted: true },
): (context: ApplyContext, fields: Fields) => void {
  return (context, fields) => {
    // Skip the command if the entry's work budget is used up. The leader then proposes it again.
    if (context.commandWork <= 0) return
    const { state } = context
    const { partition, revision, nextRevision } = fields
    const stream = isText(fields.stream) ? state.streams.get(fields.stream) : undefined
    if (stream === undefined || stream.id !== fields.streamId || !isCount(partition) || !isCount(nextRevision)) return
    const cleaning = stream.partitions[partition]?.cleaning
    if (
      cleaning?.isActive !== isCompacted ||
      cleaning.revision !== revision ||
      !step(context, stream, partition, fields)
    )
      return
    cleaning.revision = nextRevision
    state.workUnits += applyRetention(state, stream)
    context.markChanged(stream)
  }
}

function isText(value: Value): value is string {
  return typeof value === 'string'
}

function isList<Item extends Value>(
  value: Value,
  isItem: (item: Value) => item is Item,
  most: number,
): value is Item[] {
  return Array.isArray(value) && value.length <= most && value.every(isItem)
}

function isRowDetails(value: Value): value is RowDetails {
  if (!Array.isArray(value)) return false
  const [bytes, hasKey, topic, exchange, priority] = value as readonly Value[]
  const isRouted = isText(topic) && (exchange === null || isText(exchange)) && (priority === null || isCount(priority))
  return isCount(bytes) && bytes <= limits.frameBytesMax && typeof hasKey === 'boolean' && isRouted
}
