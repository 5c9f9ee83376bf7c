/**
 * Records which unread messages of a stream group its `match` excludes, so that a group without consumers does not
 * count them as backlog. The machine knows topics only while their messages are in the tail, so it checks them at the
 * end of each entry and before they leave the tail. If unchecked messages are in segment files, as they are for a group
 * that starts far back, the leader reads their topics and reports the result in a node command. The cursor does not
 * move: a later change of `match` may still select these messages.
 */
import { PARTITIONS_PER_WORK, UNMATCHED_SPANS_PER_GROUP_MAX, UNMATCHED_SPANS_SHARED } from '../base/constants.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { State, Stream, StreamGroup } from '../state/state.ts'
import { RangeMatcher } from '../stream/cursor.ts'
import type { Span } from '../stream/spans.ts'
import { isMarker } from '../stream/tail.ts'

/**
 * Records which unread messages in all partitions the group's `match` excludes. Messages beyond the entry's budget are
 * checked after the stream's next change.
 */
export function recordUnmatched(context: ApplyContext, group: StreamGroup): void {
  if (!needsCheck(context, group)) return
  const { length } = group.stream.partitions
  context.matching -= Math.ceil(length / PARTITIONS_PER_WORK)
  for (let number = 0; number < length; number++) checkTail(context, group, number)
}

/**
 * Records which unread messages of one partition the `match` of each stream group excludes. Call it before messages of
 * this entry leave the tail by a seal or by retention, since their topics are unknown afterwards.
 */
export function recordUnmatchedInPartition(context: ApplyContext, stream: Stream, number: number): void {
  for (const group of stream.groups) {
    if (context.matching <= 0) return
    context.matching--
    if (needsCheck(context, group)) checkTail(context, group, number)
  }
}

/** Returns the first offset of the partition whose topic has yet to be checked against the group's `match`. */
export function firstUnchecked({ stream, cursor }: StreamGroup, number: number): number {
  return Math.max(stream.partitions[number]!.first, cursor.offsetOf(number), cursor.unmatched.checkedEnd(number))
}

/** Returns a partition in which the leader must check topics in a segment file for the group, if there is one. */
export function partitionToScan(state: State, group: StreamGroup): number | undefined {
  if (!isFiltered(state, group) || !hasRoom(state, group)) return undefined
  const number = group.stream.partitions.findIndex(
    ({ stable, tail }, each) => firstUnchecked(group, each) < Math.min(stable, tail.first),
  )
  return number < 0 ? undefined : number
}

/**
 * Records the result of the leader's scan of the offsets from `first` up to `end`. `spans` are the unmatched ones, in
 * ascending order. Offsets that were checked before are ignored, so a repeated report has no effect.
 */
export function recordScan(
  context: ApplyContext,
  group: StreamGroup,
  number: number,
  [first, end]: Span,
  spans: readonly Span[],
): void {
  const { state } = context
  const from = firstUnchecked(group, number)
  if (!isFiltered(state, group) || first > from || end <= from) return
  state.workUnits += spans.length
  const isComplete = spans.every(
    ([low, high]) => high <= from || addSpan(state, group, number, Math.max(low, from), high),
  )
  if (isComplete) group.cursor.unmatched.add(number, end, end)
  recordUnmatched(context, group)
}

function isFiltered({ rules }: State, { cursor }: StreamGroup): boolean {
  return cursor.match.length > 0 && rules.countsMatchingMessages
}

function needsCheck({ state, matching }: ApplyContext, group: StreamGroup): boolean {
  return matching > 0 && isFiltered(state, group)
}

function hasRoom({ groups }: State, { cursor }: StreamGroup): boolean {
  return cursor.unmatched.spans < Math.min(UNMATCHED_SPANS_PER_GROUP_MAX, UNMATCHED_SPANS_SHARED / groups.size)
}

function checkTail(context: ApplyContext, group: StreamGroup, number: number): void {
  const { state } = context
  const partition = group.stream.partitions[number]!
  const { stable, tail } = partition
  let offset = firstUnchecked(group, number)
  // Offsets are checked in order, so skip the tail until the leader has scanned the earlier segments.
  if (offset < tail.first || offset >= stable) return
  const matcher = new RangeMatcher(group.cursor.match)
  for (let row = tail.numberAt(offset); offset < stable && context.matching > 0; row++) {
    const range = tail.range(row)
    const end = range.offset + range.count
    context.matching -= matcher.check(range.envelope.topic)
    // The backlog count already leaves out markers and aborted messages, so they must not be recorded as unmatched too.
    const isUnmatched = !matcher.isMatch && !isMarker(range) && !partition.isAborted(offset)
    if (!addSpan(state, group, number, isUnmatched ? offset : end, end)) return
    offset = end
  }
}

/**
 * Records the offsets from `first` up to `end` as unmatched, except those that were removed from the group, which the
 * backlog count already leaves out. Returns false if it has stopped at the group's limit of spans.
 */
function addSpan(state: State, group: StreamGroup, number: number, first: number, end: number): boolean {
  const { removed, unmatched } = group.cursor
  const marks = removed.between(number, first, end)
  state.workUnits += marks.length
  for (let i = 0; i <= marks.length; i++) {
    if (!hasRoom(state, group)) return false
    unmatched.add(number, i === 0 ? first : marks[i - 1]! + 1, marks[i] ?? end)
  }
  return true
}
