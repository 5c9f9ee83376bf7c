/**
 * Starts and ends consumers, and requeues the deliveries that end without a settlement: the consumer or its session has
 * ended, or a deadline has passed.
 */

import { DETACHED_DROPPED_MAX, UNSTARTED_ATTEMPTS_MAX } from '../base/constants.ts'
import { holdsRange, intersectRanges, type Ranges } from '../base/ranges.ts'
import { Timer } from '../base/timers.ts'
import { releaseDedupIds } from '../delivery/dedup.ts'
import { forgetRequest } from '../delivery/detached.ts'
import { grantCredit, markDirty, releaseRole, updateChannelRings } from '../delivery/dispatch.ts'
import { removeDelivered, requeueDelivered } from '../delivery/end-delivery.ts'
import { suspend } from '../delivery/suspension.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { leaveRing } from '../state/consumer-ring.ts'
import { type Channel, Consumer, currentAttachment, type Queue, type Session, type State } from '../state/state.ts'
import { countPoll, countUse } from './queue-expiry.ts'
import { deleteQueue } from './queues.ts'

const NOTHING: Ranges = []

export interface Loss {
  /** The deliveries that may have been handed to a handler. Undefined means all of them. */
  readonly handedOver?: Ranges | undefined
  /** The client has presumably crashed, so a message that it was handling may be a poison message. */
  readonly isCrash?: boolean
  /** If true, the queue is not deleted, even if it is not durable and has lost its last consumer. */
  readonly keepsQueue?: boolean
}

/** Call it after deliveries of the channel have ended, or its limit has changed. */
export function useChannel(state: State, channel: Channel): void {
  updateChannelRings(state, channel)
  const { session, number, limit, open, consumers } = channel
  if (open === 0 && consumers.size === 0 && limit === Number.POSITIVE_INFINITY) session.channels?.delete(number)
}

export interface ConsumerOptions {
  readonly channel?: Channel | undefined
  readonly isExclusive?: boolean
  readonly priority?: number
}

/** If `waitMs` is given, the consumer is a receive that waits this long for messages. */
export function startConsumer(
  context: ApplyContext,
  session: Session,
  queue: Queue,
  prefetch: number,
  visibilityTimeoutMs: number,
  waitMs?: number,
  { channel, isExclusive = false, priority = 0 }: ConsumerOptions = {},
): Consumer {
  const { state } = context
  const consumer = new Consumer(
    context.generateId(),
    session,
    queue,
    prefetch,
    visibilityTimeoutMs,
    waitMs !== undefined,
  )
  consumer.window = state.memory.windowFor(prefetch, 0, state.consumers.size + 1)
  consumer.isExclusive = isExclusive
  consumer.priority = priority
  consumer.channel = channel
  channel?.consumers.set(consumer.id, consumer)
  if (consumer.wait !== undefined) {
    queue.receives++
    state.waits.set(consumer.wait, state.timeMs + waitMs!)
  }
  if (state.rules.countsUsage) consumer.user = session.user
  state.usage.consumers.add(consumer.user, 1)
  state.consumers.set(consumer.id, consumer)
  session.consumers.set(consumer.id, consumer)
  queue.consumers.set(consumer.id, consumer)
  if (isExclusive) queue.exclusiveConsumers++
  grantCredit(state, consumer)
  countUse(state, queue)
  return consumer
}

/**
 * Ends a consumer, and requeues its unacked deliveries (trap 39). A queue that is not durable is deleted with its last
 * consumer, not counting receives.
 */
export function endConsumer(state: State, consumer: Consumer, loss: Loss = {}): void {
  const { session, queue, channel } = consumer
  consumer.ended = true
  if (consumer.requestId !== '') forgetRequest(state, consumer)
  leaveRing(consumer)
  releaseRole(state, consumer)
  if (state.consumers.delete(consumer.id)) state.usage.consumers.add(consumer.user, -1)
  session.consumers.delete(consumer.id)
  if (queue.consumers.delete(consumer.id) && consumer.isExclusive) queue.exclusiveConsumers--
  state.timers.stop(consumer.visibility)
  if (consumer.wait !== undefined) {
    queue.receives--
    state.waits.stop(consumer.wait)
  }
  channel?.consumers.delete(consumer.id)
  if (queue.deleted) {
    session.open -= consumer.open.size
    if (channel !== undefined) channel.open -= consumer.open.size
    consumer.open.clear()
    consumer.jobs = undefined
    if (channel !== undefined) useChannel(state, channel)
    return
  }
  if (channel !== undefined) useChannel(state, channel)
  startReturn(state, consumer, NOTHING, loss)
  if (consumer.isSqsReceive) countPoll(state, queue)
  else countUse(state, queue)
  if (!queue.durable && !loss.keepsQueue && consumer.wait === undefined && queue.consumers.size === queue.receives) {
    deleteQueue(state, queue)
  }
}

/**
 * Stops deliveries to the consumer, and leaves its unacked ones in flight, as AMQP's `basic.cancel` does. The consumer
 * ends when they are settled, and no longer keeps a non-durable queue alive.
 */
export function retireConsumer(state: State, consumer: Consumer): void {
  const { queue } = consumer
  if (consumer.open.size === 0) return endConsumer(state, consumer)
  leaveRing(consumer)
  releaseRole(state, consumer)
  if (consumer.wait === undefined) {
    consumer.wait = new Timer(consumer, 0, consumer.id)
    queue.receives++
  }
  consumer.served = true
  if (!queue.durable && queue.consumers.size === queue.receives) deleteQueue(state, queue)
}

/**
 * Call it after some of a consumer's deliveries have ended. The consumer may then get more messages. A receive call
 * that has got its batch ends instead, once it has no deliveries left.
 */
export function updateCredit(state: State, consumer: Consumer): void {
  if (consumer.channel !== undefined) useChannel(state, consumer.channel)
  if (!consumer.served) grantCredit(state, consumer)
  else if (consumer.open.size === 0 && !consumer.ended) endConsumer(state, consumer)
}

/**
 * Schedules deferred work that requeues the consumer's unacked deliveries, except those that its client still holds
 * (`held`). From now on they no longer count as in flight, and the queue does not dispatch until they are requeued.
 */
export function startReturn(state: State, consumer: Consumer, held: Ranges, loss: Loss): void {
  if (consumer.open.size === 0) return
  if (consumer.held !== undefined) {
    consumer.held = intersectRanges(consumer.held, held)
    return
  }
  consumer.held = held
  if (state.rules.countsFailures) {
    consumer.handedOver = loss.handedOver
    consumer.hasCrashed = loss.isCrash === true
  }
  consumer.queue.returning++
  state.work.push({ type: 'return', about: consumer })
}

/**
 * The work units for scanning a consumer's unacked deliveries. Rows left empty by settled deliveries do not count. A
 * replica that was restored from a checkpoint lacks those rows, and all replicas must count the same work.
 */
function scanWork({ rules }: State, { open }: Consumer): number {
  return rules.countsNoHoles ? open.size : open.endRow
}

/** The deferred work that `startReturn` schedules. Returns the amount of work done. */
export function finishReturn(context: ApplyContext, consumer: Consumer): number {
  const { state } = context
  const { open, queue } = consumer
  const held = consumer.held ?? NOTHING
  const end = open.endRow
  const work = scanWork(state, consumer)
  const how = { why: 'returned', dueMs: 0, fault: consumer.hasCrashed ? 'crash' : 'none', isByRule: false } as const
  for (let row = open.startRow; row < end; row++) {
    const first = row
    while (row < end && open.isOpen(row) && !holdsRange(held, open.deliveryAt(row))) row++
    if (row > first) requeueDelivered(context, consumer, first, row, how)
  }
  consumer.held = undefined
  consumer.handedOver = undefined
  consumer.hasCrashed = false
  queue.returning--
  updateCredit(state, consumer)
  markDirty(state, queue)
  return work
}

/** Requeues the deliveries whose deadline has passed, and sets the timer for the next one. Returns the work done. */
export function expireDeliveries(context: ApplyContext, consumer: Consumer): number {
  const { state } = context
  const { open, queue } = consumer
  if (queue.deleted) {
    // An earlier timer has deleted the queue, and deferred work is about to cancel the consumer.
    state.timers.stop(consumer.visibility)
    return 0
  }
  const end = open.endRow
  const work = scanWork(state, consumer)
  // Since machine version 4, deliveries that already wait to be requeued, as after a disconnect, cannot time out too.
  const held = state.rules.countsFailures ? consumer.held : undefined
  const isOpen = (row: number) => open.isOpen(row) && (held === undefined || holdsRange(held, open.deliveryAt(row)))
  const forcedFailureRow = forcedFailureRowOf(consumer)
  let nextMs = Number.POSITIVE_INFINITY
  let hasTimedOut = false
  for (let row = open.startRow; row < end; row++) {
    const first = row
    while (row < end && isOpen(row) && open.deadlineAt(row) <= state.timeMs) row++
    if (row > first) expireRows(context, consumer, first, row, forcedFailureRow)
    hasTimedOut ||= row > first
    if (row < end && isOpen(row)) nextMs = Math.min(nextMs, open.deadlineAt(row))
  }
  // Suspend the consumer only after the loop. A replica that was restored from a checkpoint may group the deliveries
  // into different ranges, so suspending inside the loop could make the replicas differ.
  if (hasTimedOut) suspend(context, consumer)
  if (nextMs === Number.POSITIVE_INFINITY) state.timers.stop(consumer.visibility)
  else state.timers.set(consumer.visibility, nextMs)
  updateCredit(state, consumer)
  markDirty(state, queue)
  return work
}

/** Requeues timed-out deliveries. A timeout is a failure, unless the delivery only waited in the client's buffer. */
function expireRows(
  context: ApplyContext,
  consumer: Consumer,
  firstRow: number,
  endRow: number,
  forcedFailureRow: number,
): void {
  const { reportsStarts, started, kept, open } = consumer
  const isFailure = (row: number) =>
    !reportsStarts || row === forcedFailureRow || started.has(open.deliveryAt(row)) || kept.has(open.deliveryAt(row))
  for (let row = firstRow; row < endRow;) {
    const first = row
    const hasFailed = isFailure(first)
    while (row < endRow && isFailure(row) === hasFailed) row++
    requeueDelivered(context, consumer, first, row, {
      why: 'expired',
      dueMs: 0,
      fault: hasFailed ? 'failure' : 'none',
      isByRule: true,
    })
  }
}

/**
 * Finds a delivery whose timeout counts as a failure although the client never reported that a handler started. Returns
 * its row, or -1. Only the consumer's oldest delivery qualifies, after `UNSTARTED_ATTEMPTS_MAX` attempts. Later
 * deliveries may merely have waited behind the oldest.
 */
function forcedFailureRowOf({ open, isSuspended }: Consumer): number {
  return !isSuspended && open.size > 0 && open.attemptAt(open.startRow) >= UNSTARTED_ATTEMPTS_MAX ? open.startRow : -1
}

/** Ends a consumer whose queue was deleted or whose permission was revoked, and tells its client the reason. */
export function cancelConsumer(
  context: ApplyContext,
  consumer: Consumer,
  reason = `the queue '${consumer.queue.name}' was deleted`,
): void {
  const to = currentAttachment(consumer.session)
  if (to !== undefined) {
    context.effects.push({ type: 'cancelled', to, consumer: consumer.id, reason })
  }
  endConsumer(context.state, consumer)
}

/**
 * Deletes the queue's detached deliveries and frees its dedup ids, which SQS's PurgeQueue does in addition to an
 * ordinary purge. Returns false if messages are left, and the client must send the command again.
 */
export function purgeDetached(context: ApplyContext, queue: Queue): boolean {
  const { state } = context
  if (state.rules.purgesDedupIds) releaseDedupIds(state, queue)
  let dropped = 0
  for (const consumer of queue.consumers.values()) {
    state.workUnits++
    if (consumer.session !== state.detached) continue
    if (dropped >= DETACHED_DROPPED_MAX) return false
    const { open } = consumer
    dropped += open.size
    state.workUnits += open.size
    while (open.size > 0) removeDelivered(context, consumer, open.startRow, open.startRow + 1, 'dropped')
    endConsumer(state, consumer)
  }
  return true
}
