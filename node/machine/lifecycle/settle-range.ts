/** Settles ranges of deliveries, for settle frames, transactions and detached deliveries. */
import { type ReadSettleItem, SettleOutcome, staysOpen } from '../../../wire/frames/settle.ts'
import { limits } from '../../../wire/limits.ts'
import type { ErrorLocation } from '../backlog/message-metadata.ts'
import { holdsRange } from '../base/ranges.ts'
import { markDirty } from '../delivery/dispatch.ts'
import { removeDelivered, requeueDelivered } from '../delivery/end-delivery.ts'
import { suspend } from '../delivery/suspension.ts'
import { messagePosition } from '../entry/entry.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { type Consumer, currentAttachment, type Session, type State } from '../state/state.ts'
import { updateCredit } from './consumers.ts'

export type StaleRange = readonly [consumer: number, first: number, count: number]

/** Whether the delivery is unacked, and not about to be requeued. */
export function isHeld({ open, held }: Consumer, delivery: number): boolean {
  const row = open.lowerBound(delivery)
  if (row >= open.endRow || open.deliveryAt(row) !== delivery || !open.isOpen(row)) return false
  return held === undefined || holdsRange(held, delivery)
}

/**
 * Applies a settlement to the consumer's unacked deliveries in one range of delivery numbers. The numbers that the
 * consumer no longer holds are added to `stale`. Returns the work done, whose formula depends on the machine version.
 */
export function settleRange(
  context: ApplyContext,
  consumer: Consumer,
  item: ReadSettleItem,
  stale: StaleRange[],
): number {
  const { open, held } = consumer
  const end = item.firstDelivery + item.count
  const firstRow = open.lowerBound(item.firstDelivery)
  const endRow = open.endRow
  let openLeft = staysOpen(item.outcome) ? Number.POSITIVE_INFINITY : open.size
  let expected = item.firstDelivery
  /** Consecutive unacked deliveries are settled together. This is the array index of the first of them. */
  let first = firstRow
  let row = firstRow
  for (; row < endRow && openLeft > 0; row++) {
    const delivery = open.deliveryAt(row)
    if (delivery >= end) break
    if (!open.isOpen(row) || (held !== undefined && !holdsRange(held, delivery))) {
      if (row > first) settleRows(context, consumer, first, row, item)
      first = row + 1
      continue
    }
    if (delivery > expected) stale.push([consumer.id, expected, delivery - expected])
    expected = delivery + 1
    openLeft--
  }
  if (row > first) settleRows(context, consumer, first, row, item)
  if (expected < end) stale.push([consumer.id, expected, end - expected])
  if (expected > item.firstDelivery && !staysOpen(item.outcome)) {
    updateCredit(context.state, consumer)
    markDirty(context.state, consumer.queue)
  }
  const work = 1 + (context.state.rules.countsNoHoles ? Math.min(item.count, consumer.prefetch) : row - firstRow)
  context.settled += work
  return work
}

/**
 * Reports an acknowledgement that did not come in a settle frame to the client's node, for its metrics. `sinceMs` is
 * the time of the delivery.
 */
export function reportAcknowledgement({ state, effects }: ApplyContext, session: Session, sinceMs: number): void {
  const to = currentAttachment(session)
  if (to === undefined || !state.rules.reportsAllProtocols) return
  effects.push({ type: 'acknowledged', to, heldMs: Math.max(0, state.timeMs - sinceMs) })
}

/** The consumer's deliveries in these rows must all be unacked. */
function settleRows(context: ApplyContext, consumer: Consumer, first: number, end: number, item: ReadSettleItem): void {
  const { state } = context
  const ms = Math.min(item.ms, limits.delayMsMax)
  const dueMs = ms === 0 ? 0 : state.timeMs + ms
  const released = { why: 'released', dueMs, isByRule: false } as const
  switch (item.outcome) {
    case SettleOutcome.accepted:
      return removeDelivered(context, consumer, first, end, 'acked')
    case SettleOutcome.rejected:
      return removeDelivered(context, consumer, first, end, 'rejected', errorOf(context, item))
    case SettleOutcome.released:
    case SettleOutcome.failed:
      return requeueDelivered(context, consumer, first, end, {
        ...released,
        fault: 'failure',
        isByRule: item.outcome === SettleOutcome.failed,
        error: errorOf(context, item),
      })
    case SettleOutcome.postponed:
      return requeueDelivered(context, consumer, first, end, { ...released, fault: 'none' })
    case SettleOutcome.returned:
      requeueDelivered(context, consumer, first, end, {
        ...released,
        why: 'returned',
        dueMs: 0,
        fault: 'none',
        isUnhandled: true,
      })
      return suspend(context, consumer)
    case SettleOutcome.started:
      for (let row = first; row < end; row++) consumer.started.add(consumer.open.deliveryAt(row))
      return
    case SettleOutcome.claimed:
      consumer.claimedUpTo = Math.max(consumer.claimedUpTo, consumer.open.deliveryAt(end - 1))
      return
    case SettleOutcome.kept:
      for (let row = first; row < end; row++) consumer.kept.add(consumer.open.deliveryAt(row))
      return extend(state, consumer, first, end, ms)
    case SettleOutcome.extended:
      return extend(state, consumer, first, end, ms)
  }
}

function extend(state: State, consumer: Consumer, first: number, end: number, ms: number): void {
  for (let row = first; row < end; row++) consumer.open.setDeadline(row, state.timeMs + ms)
  state.timers.setNoLater(consumer.visibility, state.timeMs + ms)
}

function errorOf({ index, frame }: ApplyContext, { error }: ReadSettleItem): ErrorLocation | undefined {
  return error === 0 ? undefined : { index, position: messagePosition(frame, error) }
}
