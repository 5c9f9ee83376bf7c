/**
 * Length limits of queues: the settings `maxLength`, `maxBytes` and `overflow`. A full queue rejects publishes, or
 * dead-letters its oldest messages. Only ready messages count. So before a message is rejected or dropped, the
 * consumers get as many messages as they have credit for. Possible poison messages do not count and are not dropped,
 * because they must be delivered in isolation.
 */

import type { PublishFrame } from '../../../wire/frames/publish.ts'
import { limits } from '../../../wire/limits.ts'
import type { Overflow } from '../../../wire/model/queue-settings.ts'
import { MOMENT_MS, roundedSize, withSize } from '../backlog/message-metadata.ts'
import { type MessageRange, partOf, withMetadata } from '../backlog/order-key.ts'
import { byId } from '../routing/exchanges.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { MessageWork } from '../state/message-work.ts'
import type { Rejection } from '../state/outcomes.ts'
import { type Queue, type State, settingOf } from '../state/state.ts'
import { expire, makeDeadLetters } from './dead-letters.ts'
import { dispatch, watchRemoval } from './dispatch.ts'
import { overflowOf } from './enqueue.ts'

/** Whether the `overflow` of any of the queues rejects publishes when that queue is full. Runs for each publish. */
export function mayReject(state: State, queues: readonly Queue[]): boolean {
  for (const queue of queues) {
    if (rejects(overflowOf(state, queue))) return true
  }
  return false
}

function rejects(overflow: Overflow | undefined): boolean {
  return overflow === 'reject' || overflow === 'reject-dead-letter'
}

/**
 * The number and total size of the messages that a transaction has already addressed to a queue. They are not enqueued
 * yet, but count toward the length limits when the transaction's next message is checked.
 */
export interface Ahead {
  readonly messages: number
  readonly bytes: number
}

const nothingAhead: Ahead = { messages: 0, bytes: 0 }

export interface FullQueue {
  readonly queue: Queue
  readonly rejection: Rejection
}

export function findFull(
  context: ApplyContext,
  queues: readonly Queue[],
  bytes: number,
  aheadIn?: ReadonlyMap<Queue, Ahead>,
): FullQueue | undefined {
  for (const queue of queues) {
    if (!rejects(overflowOf(context.state, queue))) continue
    const ahead = aheadIn?.get(queue)
    let message = limitReached(context.state, queue, bytes, ahead)
    if (message !== undefined && queue.isDirty) {
      dispatch(context)
      message = limitReached(context.state, queue, bytes, ahead)
    }
    if (message !== undefined) return { queue, rejection: { code: 'QueueFull', message } }
  }
  return undefined
}

/** Whether the queue would reject publishes if its backlog changed by these amounts, which may be negative. */
export function wouldReject(state: State, queue: Queue, messages: number, bytes: number): boolean {
  return rejects(overflowOf(state, queue)) && limitReached(state, queue, 0, { messages, bytes }) !== undefined
}

function limitReached(state: State, queue: Queue, bytes: number, ahead = nothingAhead): string | undefined {
  const { name, backlog } = queue
  const count = backlog.waiting + ahead.messages
  const maxLength = settingOf(state, queue, 'maxLength')
  if (maxLength !== undefined && count >= maxLength) {
    return `${count} messages wait in the queue '${name}', whose maxLength is ${maxLength}`
  }
  const maxBytes = settingOf(state, queue, 'maxBytes')
  const waitingBytes = backlog.waitingBytes + ahead.bytes
  if (maxBytes === undefined || waitingBytes + roundedSize(bytes) <= roundedSize(maxBytes)) return undefined
  const waiting = `messages of ${waitingBytes} bytes wait in the queue '${name}'`
  return `${waiting}, whose maxBytes is ${maxBytes}, and this one has ${bytes}`
}

/**
 * How many messages of this size the queue accepts before it rejects one. `bytes` is a rounded size, or 0 if the size
 * is unknown.
 */
export function capacityOf(state: State, queue: Queue, bytes: number): number {
  return rejects(overflowOf(state, queue))
    ? roomWithinLimits(state, queue, bytes)
    : limits.queueMessagesMax - queue.length
}

/** How many more messages of this size fit within the queue's length limits, regardless of its `overflow` setting. */
export function roomWithinLimits(state: State, queue: Queue, bytes: number): number {
  const { backlog, length } = queue
  const capacity = limits.queueMessagesMax - length
  const maxLength = settingOf(state, queue, 'maxLength') ?? Number.POSITIVE_INFINITY
  const maxBytes = settingOf(state, queue, 'maxBytes')
  const freeBytes = maxBytes === undefined ? Number.POSITIVE_INFINITY : roundedSize(maxBytes) - backlog.waitingBytes
  if (freeBytes < bytes) return 0
  return Math.min(capacity, maxLength - backlog.waiting, bytes === 0 ? capacity : Math.floor(freeBytes / bytes))
}

/** Whether the queue must store the size of each message, because of a `maxBytes` limit. Runs for each publish. */
export function countsBytes(state: State, queue: Queue): boolean {
  if (state.rules.tracksSizesInAllQueues)
    return state.byteLimits > 0 || (state.overrides.size > 0 && state.overrides.limitsBytes)
  const maxBytes =
    state.overrides.size === 0 ? queue.settingsWithPolicies.maxBytes : settingOf(state, queue, 'maxBytes')
  return maxBytes !== undefined
}

/**
 * Splits a range of published messages by their sizes, which go into their metadata. `first` is the number of the
 * range's first message in the frame.
 */
export function* rangesBySize(frame: PublishFrame, first: number, range: MessageRange): IterableIterator<MessageRange> {
  for (let i = 0; i < range.count;) {
    const bytes = roundedSize(frame.countedSize(first + i))
    let end = i + 1
    while (end < range.count && roundedSize(frame.countedSize(first + end)) === bytes) end++
    yield withMetadata(partOf(range, i, end - i), withSize(range.metadata, bytes))
    i = end
  }
}

/**
 * After messages were enqueued: dispatches what consumers can take, then dead-letters the oldest messages of
 * 'drop-oldest' queues that still exceed their limits, and expires the undelivered messages with a TTL of 0.
 */
export function settleArrivals(context: ApplyContext): void {
  const { overLimit, state } = context
  if (overLimit.size === 0 && context.zeroTtlQueues === undefined) return
  dispatch(context)
  while (overLimit.size > 0 || context.zeroTtlQueues !== undefined) {
    const [full, left] = [new Map(overLimit), byId(context.zeroTtlQueues ?? [])]
    overLimit.clear()
    context.zeroTtlQueues = undefined
    for (const queue of byId(full.keys())) {
      context.work -= 1 + dropFrom(context, queue, new MessageWork(state, queue, context.work, full.get(queue)))
      // If the entry's budget ran out, the queue's overflow timer drops the remaining excess messages.
      if (isOverLimit(state, queue)) state.timers.setNoLater(queue.overflow, state.timeMs)
    }
    for (const queue of left) {
      // Before machine version 7, expiring a flow's job counts as no more work than expiring any other message.
      const work = new MessageWork(state, state.rules.countsSeparateMessages ? queue : {}, context.work)
      context.work -= 1 + expireUntil(context, queue, state.timeMs + MOMENT_MS, work)
    }
    // The new dead letters may have overfilled another queue. Dispatch them before that queue drops any messages.
    dispatch(context)
  }
}

/** Expires the messages whose TTL ends by `untilMs`, and sets the expiry timer for the others. Returns the work done. */
export function expireUntil(context: ApplyContext, queue: Queue, untilMs: number, work: MessageWork): number {
  const { timers } = context.state
  const { backlog } = queue
  while (work.room > 0 && !queue.deleted && backlog.expiresMs <= untilMs)
    expire(context, queue, work.add(backlog.takeExpiring(work.room)))
  if (backlog.expiresMs === Number.POSITIVE_INFINITY) timers.stop(queue.expiry)
  else timers.set(queue.expiry, backlog.expiresMs)
  return work.done
}

/** Dead-letters the oldest messages while the queue exceeds its limits. Returns the work done. */
export function dropFrom(context: ApplyContext, queue: Queue, work: MessageWork): number {
  while (work.room > 0 && isOverLimit(context.state, queue)) {
    const maxLength = settingOf(context.state, queue, 'maxLength') ?? Number.POSITIVE_INFINITY
    const excess = Math.max(1, queue.backlog.waiting - maxLength)
    const range = work.add(queue.backlog.takeLongestWaiting(Math.min(excess, work.room)))
    queue.settled += range.count
    context.state.totals.died += range.count
    makeDeadLetters(context, queue, range, 'length', undefined)
  }
  if (work.done === 0) return 0
  watchRemoval(context.state, queue)
  for (const reply of context.pushReplies?.get(queue) ?? [])
    reply.length = Math.min(reply.length, queue.backlog.ready + queue.backlog.possiblePoison)
  return work.done
}

export function isOverLimit(state: State, queue: Queue): boolean {
  const { backlog, deleted } = queue
  if (deleted || overflowOf(state, queue) !== 'drop-oldest') return false
  const maxLength = settingOf(state, queue, 'maxLength') ?? Number.POSITIVE_INFINITY
  const maxBytes = settingOf(state, queue, 'maxBytes')
  return backlog.waiting > maxLength || (maxBytes !== undefined && backlog.waitingBytes > roundedSize(maxBytes))
}
