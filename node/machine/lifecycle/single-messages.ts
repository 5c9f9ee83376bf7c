/**
 * Removes, promotes and redrives individual messages. The client names each message by a *handle*, which records where
 * an earlier query found it, so no queue is scanned here. If the message has moved since, it is found only where that
 * is cheap. Otherwise the client must look it up again.
 */

import type { MessageHandle } from '../../../wire/model/queued-message.ts'
import type { MessageRange } from '../backlog/order-key.ts'
import { messageIn } from '../backlog/single-message.ts'
import { SINGLE_MESSAGE_SCAN_MAX } from '../base/constants.ts'
import { holdsRange } from '../base/ranges.ts'
import { expire } from '../delivery/dead-letters.ts'
import { removeDelivered } from '../delivery/end-delivery.ts'
import { finishJobs, trackJobs } from '../delivery/job-tracking.ts'
import { afterChange, rangeOfHandle, removeWaiting, type Waiting } from '../delivery/waiting.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { recordIfFilled } from '../state/record-creation.ts'
import { type Consumer, currentAttachment, type Queue } from '../state/state.ts'
import { updateCredit } from './consumers.ts'
import { endDelay } from './delayed-exchanges.ts'

/** A message that was found in a queue, with the state that it is in. The object is valid until the queue changes. */
export type Located =
  | Waiting
  | { readonly is: 'in-flight'; readonly range: MessageRange; readonly consumer: Consumer; readonly row: number }

export function locate(queue: Queue, handle: MessageHandle): Located | undefined {
  const wanted = rangeOfHandle(handle)
  const waiting = queue.backlog.find(wanted, handle)
  if (waiting !== undefined) return waiting
  const isSmall = queue.consumers.size + queue.unsettled <= SINGLE_MESSAGE_SCAN_MAX
  for (const consumer of isSmall ? queue.consumers.values() : [queue.consumers.get(handle.consumer ?? 0)]) {
    const held = consumer && heldBy(consumer, wanted)
    if (held !== undefined) return held
  }
  return undefined
}

/** A delivery that is being requeued is not found, since it is neither in flight nor ready. */
function heldBy(consumer: Consumer, wanted: MessageRange): Located | undefined {
  const { open, held } = consumer
  for (let row = open.startRow; row < open.endRow; row++) {
    if (!open.hasAt(row, wanted) || (held !== undefined && !holdsRange(held, open.deliveryAt(row)))) continue
    const range = messageIn(open.rangeAt(row, row + 1), wanted)
    if (range !== undefined) return { is: 'in-flight', range, consumer, row }
  }
  return undefined
}

/**
 * Deletes one message from the queue, and tells its consumer if it is in flight. The next message with its key may then
 * be delivered at once, as after a visibility timeout.
 */
export function removeMessage(context: ApplyContext, queue: Queue, message: Located): void {
  const { state } = context
  if (message.is === 'in-flight') {
    const { consumer, row } = message
    const to = currentAttachment(consumer.session)
    const delivery = consumer.open.deliveryAt(row)
    if (to !== undefined) context.effects.push({ type: 'removed', to, consumer: consumer.id, delivery })
    removeDelivered(context, consumer, row, row + 1, 'dropped')
    updateCredit(state, consumer)
    afterChange(state, queue)
  } else {
    removeWaiting(state, queue, message)
    state.totals.dropped++
    finishJobs(state, queue, message.range, 'removed')
  }
}

/** Deletes all messages in flight. No consumer of the queue may have a pending requeue. */
export function removeInFlight(context: ApplyContext, queue: Queue): void {
  for (const consumer of [...queue.consumers.values()]) {
    const { open } = consumer
    while (open.size > 0) {
      const row = open.startRow
      removeMessage(context, queue, { is: 'in-flight', range: open.rangeAt(row, row + 1), consumer, row })
    }
  }
}

/** Ends the delay of the message, as its timer would. Returns false if it is not delayed. */
export function promoteMessage(context: ApplyContext, queue: Queue, message: Located): boolean {
  if (message.is !== 'pending' && message.is !== 'retrying') return false
  message.remove()
  if (message.is === 'pending') context.state.workUnits += endDelay(context, queue, message.range)
  else endRetryDelay(context, queue, message.range)
  afterChange(context.state, queue)
  return true
}

/** Requeues messages that have waited for their retry, unless they have expired meanwhile. */
export function endRetryDelay(context: ApplyContext, queue: Queue, range: MessageRange): void {
  const { backlog } = queue
  if (backlog.expiresMsOf(range.metadata) <= context.state.timeMs) {
    backlog.release(range.metadata, range.count)
    expire(context, queue, range)
  } else {
    backlog.requeue(range)
    recordIfFilled(context.state, queue, range.count)
    trackJobs(context.state, queue, range, 'waiting')
  }
}
