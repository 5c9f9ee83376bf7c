/**
 * Records which unread messages of a stream group its `match` excludes, so that a group without consumers does not
 * count them as backlog. The machine knows topics only while their messages are in the tail, so it checks them at the
 * end of each entry and before they leave the tail. The cursor does not move: a later change of `match` may still
 * select these messages.
 */
import { PARTITIONS_PER_WORK, UNMATCHED_SPANS_PER_GROUP_MAX, UNMATCHED_SPANS_SHARED } from '../base/constants.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Stream, StreamGroup } from '../state/state.ts'
import { RangeMatcher } from '../stream/cursor.ts'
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

function needsCheck({ state, matching }: ApplyContext, { cursor }: StreamGroup): boolean {
  return cursor.match.length > 0 && matching > 0 && state.rules.countsMatchingMessages
}

function checkTail(context: ApplyContext, { stream, cursor }: StreamGroup, number: number): void {
  const partition = stream.partitions[number]!
  const { first, stable, tail } = partition
  const { unmatched, removed, match } = cursor
  let offset = Math.max(first, tail.first, cursor.offsetOf(number), unmatched.checkedEnd(number))
  if (offset >= stable) return
  const spansMax = Math.min(UNMATCHED_SPANS_PER_GROUP_MAX, UNMATCHED_SPANS_SHARED / context.state.groups.size)
  const matcher = new RangeMatcher(match)
  for (let row = tail.numberAt(offset); offset < stable && context.matching > 0 && unmatched.spans < spansMax; row++) {
    const range = tail.range(row)
    const end = range.offset + range.count
    context.matching -= matcher.check(range.envelope.topic)
    // The backlog count already leaves out markers, aborted and removed messages, so they must not be recorded as
    // unmatched too.
    const hasRemoved = removed.countFrom(number, offset) > removed.countFrom(number, end)
    const isUnmatched = !matcher.isMatch && !isMarker(range) && !partition.isAborted(offset) && !hasRemoved
    unmatched.add(number, isUnmatched ? offset : end, end)
    offset = end
  }
}
