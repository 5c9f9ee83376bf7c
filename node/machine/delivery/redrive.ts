/**
 * Transfers messages between queues. A *redrive* returns dead letters for processing, and a *move* transfers all
 * messages of a queue to another queue. A transfer may last for hours, so it runs on a timer, a few messages at a time.
 * It takes only the messages that were present at its start, so a message that fails again is not redriven twice.
 *
 * A move out of a stream group may include the group's unread messages. The move fetches them from the stream as
 * needed, even while the group is paused. Fetched messages look like new arrivals, so such a move is limited by a count
 * instead: the size of the backlog at its start.
 *
 * A transfer also stops if its target is full and rejects publishes. The remaining messages stay in the source queue.
 */

import { hasKey } from '../backlog/keyed-messages.ts'
import {
  isPossiblePoison,
  type MessageMetadata,
  NO_HOPS,
  resetForMove,
  returnedDead,
  withFirstQueue,
  withTransfer,
} from '../backlog/message-metadata.ts'
import { byOrder, isBefore, type MessageRange } from '../backlog/order-key.ts'
import { BACKFILL_WAIT_MS, REDRIVES_MAX } from '../base/constants.ts'
import { REFILLED_LENGTH_MAX } from '../base/memory-alarm.ts'
import { enqueueTransferred } from '../flows/returns.ts'
import { mayHaveDeadLettersOf } from '../routing/authorize.ts'
import { destinationAfterDelay } from '../routing/delayed-messages.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { MessageWork } from '../state/message-work.ts'
import { reordered } from '../state/priorities.ts'
import { withEstimatedSize } from '../state/size-estimate.ts'
import type { Queue, Redrive, State, StreamGroup } from '../state/state.ts'
import { hasIndexCapacity } from './detached.ts'
import { endReservation, hasExpired, watchRemoval } from './dispatch.ts'
import { postpone } from './enqueue.ts'
import { hasUnreadInTail, refill, roomIn, scanWorkOf, sealedPartitionOf } from './groups.ts'
import { moveJobs } from './job-tracking.ts'
import { capacityOf } from './overflow.ts'

/** A redrive with `perSecond` moves messages this many times a second, or less often if its rate is lower. */
const MOVES_PER_SECOND = 10
/**
 * A move or redrive with `inOrder` waits while its queue has messages in flight or awaiting a retry, and checks for
 * them at this interval.
 */
const IN_ORDER_CHECK_MS = 500
/**
 * The extra work units for redriving a dead letter that has an ordering key. To find it, the search may have to skip
 * dead letters that have the same key but came from other queues.
 */
const KEYED_DEAD_LETTER_STEPS = 31

/**
 * Transfers the next messages of a redrive or move, using at most `budget` work units. Then it schedules the next step
 * or ends the redrive. Returns the work units used. If a dead letter's original queue is missing, `recreate` may create
 * it.
 */
export function continueRedrive(
  context: ApplyContext,
  redrive: Redrive,
  budget: number,
  recreate: (letter: MessageRange | undefined) => Queue | undefined,
): number {
  const { state } = context
  const { timers, timeMs } = state
  const { isMove, max, perSecond, queue } = redrive
  const work = new MessageWork(state, queue, budget)
  const { most } = work
  // Wait until the expiry timer, which is due too, has removed the expired messages.
  if (isMove && queue.backlog.expiresMs <= timeMs) return work.atLeast(1)
  if (redrive.inOrder && (queue.unsettled > 0 || queue.backlog.returnsMs !== Number.POSITIVE_INFINITY)) {
    timers.set(redrive.next, timeMs + IN_ORDER_CHECK_MS)
    return work.atLeast(1)
  }
  const batchMax = perSecond === 0 ? most : Math.min(most, Math.max(1, Math.floor(perSecond / MOVES_PER_SECOND)))
  const limit = Math.min(batchMax, max - redrive.moved)
  let moved = 0
  let steps = 0
  let isDone = false
  let mustWait = false
  let awaitsBackfill = false
  /** Under the memory alarm, the transfer proceeds at the pace of the target's consumers. */
  let awaitsConsumers = false
  while (moved < limit && steps < most && work.room > 0 && !isDone && !mustWait && !hasExpired(state, queue)) {
    let target = redrive.to ?? state.queues.get(redrive.at)
    if (target === undefined && redrive.at !== '' && state.rules.keepsSharedLists) {
      mustWait = context.spareIds <= 0
      if (mustWait) break
      target = recreate(firstOf(state, redrive))
    }
    const first = target === undefined || target === queue ? undefined : firstOf(state, redrive)
    const room = first !== undefined && state.memory.isRaised ? REFILLED_LENGTH_MAX - target!.backlog.length : limit
    awaitsConsumers = room <= 0
    if (awaitsConsumers) break
    if (first === undefined && redrive.movesUnread && roomIn(state, queue.group!) > 0) {
      steps += scanWorkOf(queue.group!)
      const unread = fetchUnread(context, queue.group!, limit - moved)
      mustWait = unread === 'overBudget'
      awaitsBackfill = unread === 'sealed'
      if (awaitsBackfill) break
      if (unread !== 'none') continue
    }
    const wanted = Math.min(room, limit - moved, work.room)
    const count = first === undefined ? 0 : moveNext(context, redrive, target!, first, wanted, work)
    moved += count
    steps += Math.max(1, count)
    if (!isMove && hasKey(first?.metadata)) steps = Math.min(most, steps + KEYED_DEAD_LETTER_STEPS)
    if (count > 0) continue
    // The target is full. If this call moved messages, retry later: the target's consumers may take them at the end of
    // this log entry.
    mustWait = first !== undefined && moved > 0
    if (first !== undefined && !mustWait) redrive.stoppedAt ||= target!.name
    isDone = !mustWait && ((first !== undefined && redrive.to !== undefined) || !nextOrigin(redrive))
  }
  redrive.moved += moved
  if (moved > 0) watchRemoval(state, queue)
  if (awaitsBackfill) context.markBackfillDue(queue.group!)
  if (isDone || redrive.moved === max) endRedrive(state, redrive)
  else if ((awaitsBackfill || awaitsConsumers) && (perSecond === 0 || moved === 0))
    timers.set(redrive.next, timeMs + BACKFILL_WAIT_MS)
  else if (mustWait && moved === 0 && redrive.movesUnread) timers.set(redrive.next, timeMs + 1)
  else if (perSecond > 0) timers.set(redrive.next, timeMs + Math.ceil((moved * 1000) / perSecond))
  else if (mustWait) timers.set(redrive.next, timeMs + 1)
  return work.atLeast(steps)
}

/** Reads up to `most` unread messages of the stream into the group's backlog, or returns why it cannot. */
function fetchUnread(context: ApplyContext, group: StreamGroup, most: number) {
  if (!hasUnreadInTail(group)) return sealedPartitionOf(group) === undefined ? 'none' : 'sealed'
  if (context.refills <= 0) return 'overBudget'
  refill(context, group, most)
  return 'fetched'
}

/** How many messages the leader should backfill into a stream group, so that a move out of the group can continue. */
export function backfillSizeForMoves(state: State, group: StreamGroup): number {
  for (const move of state.redrives.values()) {
    if (move.queue !== group.queue || !move.movesUnread || move.isDone || firstOf(state, move) !== undefined) continue
    return sealedPartitionOf(group) === undefined ? 0 : Math.min(move.max - move.moved, roomIn(state, group))
  }
  return 0
}

export function endRedrive(state: State, redrive: Redrive): void {
  // Recheck all flows when a redrive ends. A redriven parent may be waiting for children that the redrive left behind.
  const mayReturnJobs = !redrive.isMove || (state.rules.resumesFlows && redrive.queue.flowJobs !== undefined)
  if (!redrive.isDone && mayReturnJobs && state.flows.jobs > 0) state.flows.requestSweep()
  redrive.isDone = true
  state.timers.stop(redrive.next)
}

/** A redrive whose target queue is deleted stays listed, so that its caller can read the result. */
export function endRedrivesOf(state: State, queue: Queue): void {
  for (const redrive of state.redrives.values()) {
    if (redrive.queue !== queue && redrive.to !== queue) continue
    if (redrive.queue === queue || !state.rules.movesByQueueRules) state.redrives.delete(redrive.id)
    else if (!redrive.isDone) Object.assign(redrive, { stoppedAt: queue.name, isTargetDeleted: true })
    redrive.to = undefined
    endRedrive(state, redrive)
  }
}

/** Forgets the oldest finished redrive if the table is full. Returns false if all redrives are still running. */
export function freeRedriveSlot({ redrives }: State): boolean {
  if (redrives.size < REDRIVES_MAX) return true
  for (const { id, isDone } of redrives.values()) {
    if (!isDone) continue
    redrives.delete(id)
    return true
  }
  return false
}

/**
 * Returns the range that starts with the next message to transfer, or undefined if none is left. A redrive handles dead
 * letters by their queue of origin, and this looks only at the current origin.
 */
function firstOf(state: State, redrive: Redrive): MessageRange | undefined {
  const { queue, isMove, at, reason, user } = redrive
  const { backlog } = queue
  const first = isMove
    ? older(redrive.mayStop ? backlog.oldestMovable : backlog.oldest, backlog.firstPossiblePoison)
    : backlog.deadLetters?.firstOf(at, reason)
  if (first === undefined || !(redrive.movesUnread || isBefore(first, redrive))) return undefined
  const need = redrive.to === undefined ? 'write' : 'read'
  return user === '' || mayHaveDeadLettersOf(state, user, at, first.metadata?.deaths[0]?.owner, need)
    ? first
    : undefined
}

function older(a: MessageRange | undefined, b: MessageRange | undefined): MessageRange | undefined {
  return a === undefined || (b !== undefined && byOrder(b, a) < 0) ? b : a
}

/**
 * Moves up to `most` consecutive messages, starting at `first`. Returns how many it moved, or 0 if `target` is full.
 */
function moveNext(
  context: ApplyContext,
  redrive: Redrive,
  target: Queue,
  first: MessageRange,
  most: number,
  work: MessageWork,
): number {
  const { state } = context
  const { isMove, queue, at, reason } = redrive
  const fitting = redrive.mayStop
    ? Math.min(most, capacityOf(state, target, withEstimatedSize(queue, first.metadata)?.bytes ?? 0))
    : most
  if (fitting <= 0) return 0
  const range = isMove
    ? takeWaiting(state, redrive, first, fitting)
    : queue.backlog.takeDeadLetters(at, reason, fitting)
  transfer(context, redrive, target, work.add(range))
  return range.count
}

/** The source of a move or redrive: the queue that the messages leave and, for dead letters, where they failed. */
type Source = Pick<Redrive, 'queue' | 'isMove' | 'at'> & Partial<Pick<Redrive, 'continuesParents'>>

/** Enqueues messages in `target`. The caller has already taken them out of the source queue. */
export function transfer(
  context: ApplyContext,
  source: Source,
  target: Queue,
  range: MessageRange,
  orderKey = context.nextOrderKey(range.count),
): void {
  const { state } = context
  const { isMove, queue } = source
  const { index, position, count } = range
  state.totals[isMove ? 'moved' : 'redriven'] += count
  state.totals.joined += count
  const moved = movedMetadata(state, source, target, withEstimatedSize(queue, range.metadata))
  const metadata = moved && reordered(state, queue, target, moved)
  moveJobs(state, queue, range, target)
  const arriving = { index, position, count, attempts: 0, ...orderKey, metadata }
  state.recorder?.arrived(target, arriving)
  // The timer of a delay queue routes the message again, by its exchange.
  if (!isMove && !metadata?.isDead && destinationAfterDelay(state, target, metadata?.sent) !== undefined)
    postpone(state, target, arriving, 0, undefined)
  else enqueueTransferred(context, target, arriving, source)
}

function movedMetadata(
  { rules }: State,
  { queue, isMove, at }: Source,
  target: Queue,
  metadata: MessageMetadata | undefined,
): MessageMetadata | undefined {
  if (!rules.tracksTransfers) return resetForMove(metadata)
  const isBack = !isMove && target.name === at
  const reset = withTransfer((isBack ? returnedDead(metadata!) : undefined) ?? resetForMove(metadata), NO_HOPS)
  const moved = rules.remembersFirstQueue ? withFirstQueue(reset, queue.name) : reset
  // Keep the id that the message had in its original queue. The last SQS worker that received the message may still
  // delete it with its receipt handle.
  const id = metadata?.source?.id
  return id && hasIndexCapacity(target) ? { ...moved, source: { id, keepsKey: false } } : moved
}

function takeWaiting(state: State, { queue, mayStop }: Redrive, first: MessageRange, most: number): MessageRange {
  const { backlog } = queue
  if (!isPossiblePoison(first.metadata)) return mayStop ? backlog.takeMovable(most) : backlog.takeOldest(most)
  const possiblePoison = backlog.takePossiblePoison()
  backlog.release(possiblePoison.metadata, possiblePoison.count)
  if (backlog.possiblePoison === 0) endReservation(state, queue)
  return possiblePoison
}

/** Advances a redrive to the next queue that dead letters came from. Returns false if there is none. */
function nextOrigin(redrive: Redrive): boolean {
  const { queue, origin, at, isMove } = redrive
  if (isMove) return false
  const next = origin === '' ? queue.backlog.deadLetters?.originAfter(at) : at === origin ? undefined : origin
  redrive.at = next ?? at
  return next !== undefined
}
