/**
 * Records which unread messages a stream group's topic filter (`match`) excludes. Otherwise a group without consumers
 * would count those messages as backlog.
 *
 * The state knows a message's topic only while the message is in the tail. So topics are checked at the end of each
 * entry, and before messages leave the tail. A group that starts far back also has unchecked messages in segment files.
 * The leader reads their topics, and reports the result in a node command.
 *
 * The group's cursor does not move, since a later change of `match` may still select the excluded messages.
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
 * Checks the unread messages of a partition against each stream group's topic filter (`match`), and records the
 * excluded messages. Call it before a seal or retention removes new messages from the tail. After that, the state no
 * longer knows their topics.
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

/** Finds a partition with unread messages in a segment file that the leader must check against the group's `match`. */
export function partitionToScan(state: State, group: StreamGroup): number | undefined {
  if (!isFiltered(state, group) || !hasRoom(state, group)) return undefined
  const number = group.stream.partitions.findIndex(
    ({ stable, tail }, each) => firstUnchecked(group, each) < Math.min(stable, tail.first),
  )
  return number < 0 ? undefined : number
}

/**
 * Records the leader's check of the offsets in [first, end) against a group's topic filter. `spans` are the excluded
 * ranges, in ascending order. Offsets that were checked before are ignored, so a repeated report has no effect.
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
 * Records that the group's topic filter excludes the offsets in [first, end). Messages that were removed from the group
 * are skipped, since the backlog count already omits them. Returns false if the group has no room for more ranges.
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
