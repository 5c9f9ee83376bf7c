/**
 * Refills stream groups. A stream group is a queue with a cursor in a stream. When one of its consumers has credit and
 * nothing is ready, a *refill* copies references from the stream's tail into the group's backlog. If the cursor is in a
 * segment file, the leader reads the messages and proposes them in backfill frames, which is a *backfill*. So all rules
 * of queues hold for groups, and retention never removes a message that a group has in its backlog.
 */

import { limits } from '../../../wire/limits.ts'
import {
  roundedSize,
  type StreamLocation,
  withDestination,
  withLocation,
  withSize,
  withUsage,
} from '../backlog/message-metadata.ts'
import type { MessageRange } from '../backlog/order-key.ts'
import {
  BACKFILL_AHEAD_BYTES,
  BACKFILL_AHEAD_MESSAGES,
  GROUP_BYTES_MAX,
  GROUP_MESSAGES_MAX,
  PARTITIONS_PER_WORK,
  REFILL_MESSAGES,
  REFILL_WORK_MAX,
} from '../base/constants.ts'
import { REFILLED_LENGTH_MAX } from '../base/memory-alarm.ts'
import { storedDestinationOf } from '../routing/dead-letters.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { orderedIn } from '../state/priorities.ts'
import { addSizes } from '../state/size-estimate.ts'
import { type Queue, queuedCopies, type State, type StreamGroup, settingOf } from '../state/state.ts'
import { accountOf, usageInQueue } from '../state/usage/quota-owners.ts'
import { RangeMatcher } from '../stream/cursor.ts'
import { envelopeDestination } from '../stream/envelope.ts'
import { isMarker, type LoggedRange } from '../stream/tail.ts'
import { dispatch, markDirty, nextConsumer } from './dispatch.ts'
import { enqueue, ttlOf } from './enqueue.ts'
import { countsBytes, settleArrivals } from './overflow.ts'
import { recordUnmatched } from './unmatched.ts'

/**
 * Refills the stream groups that have waiting consumers, and dispatches the messages. Runs at the end of each log
 * entry. Returns the number of groups that exceeded the entry's budget and must wait for the next entry.
 */
export function refillGroups(context: ApplyContext): number {
  const { state } = context
  if (state.groups.size === 0) return 0
  for (const stream of context.changedStreams) for (const { queue } of stream.groups) markDirty(state, queue)
  const seen = new Set<StreamGroup>()
  const waiting: StreamGroup[] = []
  const served = new Set<StreamGroup>()
  for (;;) {
    dispatch(context)
    settleArrivals(context)
    const due = context.takeDispatchedGroups()
    if (due.length === 0) break
    for (const group of due) {
      if (context.refills <= 0) {
        waiting.push(group)
        continue
      }
      seen.add(group)
      context.refills -= scanWorkOf(group)
      if (!canRefill(state, group, context.retryingGroups?.delete(group))) continue
      refill(context, group)
      served.add(group)
      markDirty(state, group.queue)
    }
  }
  const undispatched = state.dirtyQueues.size
  // Groups that did not fit into the budget continue in the next log entry. Groups without any refill go first.
  for (const { queue } of [...waiting.filter((group) => !served.has(group)), ...waiting]) markDirty(state, queue)
  for (const group of seen) if (backfillSizeOf(state, group) > 0) context.markBackfillDue(group)
  for (const stream of context.changedStreams) for (const group of stream.groups) recordUnmatched(context, group)
  return state.dirtyQueues.size - undispatched
}

export function scanWorkOf({ stream }: StreamGroup): number {
  return Math.floor(stream.partitions.length / PARTITIONS_PER_WORK)
}

/**
 * Whether a stream group should fetch messages from its stream's tails now. A tail must have unread messages, and a
 * consumer must be waiting. An SQS receive that retries a moved-back message (`isRetrying`) counts as waiting.
 */
export function canRefill(state: State, group: StreamGroup, isRetrying = false): boolean {
  const { queue } = group
  return isOpen(queue) && (isRetrying || isStarved(queue)) && hasUnreadInTail(group) && roomIn(state, group) > 0
}

export function hasUnreadInTail({ stream, cursor }: StreamGroup): boolean {
  return stream.partitions.some(({ first, stable, tail }, number) => {
    const offset = Math.max(first, cursor.offsetOf(number))
    return offset >= tail.first && offset < stable
  })
}

/** Whether a consumer has credit, and the queue has nothing for it. */
function isStarved(queue: Queue): boolean {
  return queue.returning === 0 && !queue.backlog.hasNext && nextConsumer(queue) !== undefined
}

/**
 * How many messages the leader should backfill into the stream group from a segment. Backfills take time, so they
 * normally run ahead of the consumers. But a group with a TTL is backfilled only while a consumer waits. Otherwise each
 * expired message would be replaced by another, which would expire unread too.
 */
export function backfillSizeOf(state: State, group: StreamGroup): number {
  if (!isBehind(state, group)) return 0
  if (ttlOf(state, group.queue) === Number.POSITIVE_INFINITY) return roomIn(state, group)
  return isStarved(group.queue) ? Math.min(REFILL_MESSAGES, roomIn(state, group)) : 0
}

/** Whether a stream group needs a backfill: it has consumers and room, and its next messages are in a segment file. */
export function isBehind(state: State, group: StreamGroup): boolean {
  const { queue, cursor } = group
  const { backlog } = queue
  if (!isOpen(queue) || queue.consumers.size === 0) return false
  const isAhead = backlog.length >= BACKFILL_AHEAD_MESSAGES || cursor.bytesOf(backlog.length) >= BACKFILL_AHEAD_BYTES
  return !(isAhead && backlog.hasNext) && roomIn(state, group) > 0 && sealedPartitionOf(group) !== undefined
}

/** Returns the next partition, in round-robin order, whose next unread message for the group is in a segment file. */
export function sealedPartitionOf({ stream: { partitions }, cursor }: StreamGroup): number | undefined {
  for (let i = 0; i < partitions.length; i++) {
    const number = (cursor.turn + i) % partitions.length
    const { first, stable, tail } = partitions[number]!
    if (Math.max(first, cursor.offsetOf(number)) < Math.min(stable, tail.first)) return number
  }
  return undefined
}

/** Makes the group continue at these offsets. Backfills that were proposed before this call will be ignored. */
export function moveCursor(state: State, group: StreamGroup, offsets: number[]): void {
  const { stream, cursor } = group
  state.workUnits += stream.partitions.length
  for (const number of stream.partitions.keys()) cursor.missed += missedIn(group, number)
  cursor.offsets = offsets
  cursor.revision++
  cursor.unmatched.clear()
  for (const [number, offset] of offsets.entries()) cursor.removed.take(number, 0, offset)
}

/**
 * Counts the messages of the partition that retention has removed before the group read them, and that `cursor.missed`
 * does not count yet.
 */
export function missedIn(group: StreamGroup, number: number): number {
  return missedBetween(group, number, group.cursor.offsetOf(number), group.stream.partitions[number]!.first)
}

/**
 * Counts the messages that a stream group misses if it skips the offsets from `first` up to but not including `end`.
 * Known transaction markers and aborted, deleted, removed or filtered-out messages do not count.
 */
export function missedBetween({ stream, cursor }: StreamGroup, number: number, first: number, end: number): number {
  const partition = stream.partitions[number]!
  return (
    partition.messagesBetween(first, end) -
    cursor.countSkipped(number, first, end, partition.erased, partition.gapIndex)
  )
}

function isOpen({ deleted, isPaused }: Queue): boolean {
  return !deleted && !isPaused
}

/**
 * How many more messages the group may fetch from its stream. A group at its length limit stops fetching, and never
 * drops messages.
 */
export function roomIn(state: State, { queue, cursor }: StreamGroup): number {
  const { length } = queue.backlog
  const ownMax = state.memory.isRaised ? REFILLED_LENGTH_MAX : GROUP_MESSAGES_MAX
  const most = Math.min(ownMax, settingOf(state, queue, 'maxLength') ?? Number.POSITIVE_INFINITY)
  const bytesMax = Math.min(GROUP_BYTES_MAX, settingOf(state, queue, 'maxBytes') ?? Number.POSITIVE_INFINITY)
  // An empty group may always fetch at least one message. Otherwise it would have no delivery to trigger a refill.
  if (length === 0) return Math.max(1, most)
  const isFull = cursor.bytesOf(length) >= bytesMax || queuedCopies(state) >= limits.queuedMessagesMax
  return isFull ? 0 : Math.max(0, most - length)
}

/** Fetches up to `most` messages from the stream's tails into the group. It also stops at about `REFILL_MESSAGES`. */
export function refill(context: ApplyContext, group: StreamGroup, most = Number.POSITIVE_INFINITY): void {
  const { stream, cursor } = group
  const { partitions } = stream
  let [taken, work] = [0, 0]
  const matcher = new RangeMatcher(cursor.match)
  const isDone = () =>
    taken >= Math.min(most, REFILL_MESSAGES) || work >= REFILL_WORK_MAX || roomIn(context.state, group) === 0
  for (let i = 0; i < partitions.length && !isDone(); i++) {
    const number = cursor.turn % partitions.length
    const partition = partitions[number]!
    const { first, stable, tail } = partition
    let offset = Math.max(first, cursor.offsetOf(number))
    cursor.turn = (number + 1) % partitions.length
    if (offset < tail.first || offset >= stable) continue
    cursor.missed += missedIn(group, number)
    for (let row = tail.numberAt(offset); offset < stable && !isDone();) {
      const range = tail.range(row)
      work += matcher.check(range.envelope.topic)
      const skipped = offset - range.offset
      const isTaken = matcher.isMatch && !isMarker(range) && !partition.isSkipped(offset)
      const alike = Math.min(range.count - skipped, partition.deletionEnd(offset) - offset)
      const count = isTaken ? Math.min(alike, most - taken, roomIn(context.state, group)) : alike
      offset += count
      if (skipped + count === range.count) row++
      if (!isTaken) continue
      if (taken === 0) cursor.takenMs = range.wallMs
      const bytes = Math.ceil((range.bytes * count) / range.count)
      const whole = { index: range.index, position: range.position + skipped, count, bytes, envelope: range.envelope }
      const removed = cursor.removed.take(number, offset - count, offset)
      enqueueInGroup(context, group, whole, number, offset - count, removed)
      work += removed.length
      taken += count
      if (count < alike) break
    }
    cursor.moveTo(number, offset)
  }
  context.refills -= 1 + work + (partitions.length >> 4)
}

/** The range begins at `offset`. The `removed` offsets must all lie in the range. */
function partsAround(range: LoggedRange, offset: number, removed: readonly number[]): LoggedRange[] {
  if (removed.length === 0) return [range]
  return [...removed, offset + range.count].flatMap((end, i) => {
    const first = i === 0 ? offset : removed[i - 1]! + 1
    const count = end - first
    const bytes = Math.ceil((range.bytes * count) / range.count)
    return count === 0 ? [] : [{ ...range, position: range.position + first - offset, count, bytes }]
  })
}

/**
 * Adds a range of stream messages that starts at `offset` to a group's queue, skipping the `removed` offsets. The
 * messages count toward the `diskBytes` quota of the group's creator. Their publisher is not charged, because the group
 * can keep them beyond the stream's retention, and the publisher cannot remove them.
 */
export function enqueueInGroup(
  context: ApplyContext,
  { queue, cursor, stream }: StreamGroup,
  range: LoggedRange,
  partition: number,
  offset: number,
  removed: readonly number[],
): void {
  const location = context.state.rules.keepsOffsets
    ? { stream: stream.id, partition, offsetBase: offset - range.position }
    : undefined
  for (const part of partsAround(range, offset, removed)) {
    cursor.countTaken(queue.backlog.length, part.count, part.bytes)
    context.state.recorder?.arrived(queue, part)
    enqueueLogged(context, queue, part, undefined, accountOf(context.state, queue.creator), location)
  }
}

/**
 * Enqueues messages that an earlier frame has stored in the log. Their log positions need not follow those of the
 * queue's other messages, so they get explicit order keys. Returns the range with these keys.
 */
export function enqueueLogged(
  context: ApplyContext,
  queue: Queue,
  range: LoggedRange,
  { orderIndex, orderNumber } = context.nextOrderKey(range.count),
  quotaOwner = range.quotaOwner,
  location?: StreamLocation,
): MessageRange {
  const { state } = context
  const { index, position, count, bytes, envelope } = range
  const ordered = orderedIn(state, queue.settings.maxPriority, envelope.key, envelope.priority)
  const isSized = queue.group === undefined && countsBytes(state, queue)
  const sized = isSized ? withSize(ordered, roundedSize(Math.ceil(bytes / count))) : ordered
  const routable =
    storedDestinationOf(state, queue) === 'nothing' ? sized : withDestination(sized, envelopeDestination(envelope))
  const located = location === undefined ? routable : withLocation(routable, location)
  const metadata = withUsage(located, usageInQueue(state, quotaOwner, Math.ceil(bytes / count)))
  state.totals.joined += count
  const enqueued = { index, position, count, attempts: 0, orderIndex, orderNumber, metadata }
  enqueue(context, queue, enqueued)
  if (!isSized) addSizes(queue, count, bytes)
  return enqueued
}
