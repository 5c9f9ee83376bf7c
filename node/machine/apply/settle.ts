/**
 * Applies settle frames. They need no sequence, since each item names a consumer and its delivery numbers. A repeated
 * item finds nothing open, and a late one can never settle a redelivery (trap 40). Deliveries that are not open are
 * reported to the client as stale.
 *
 * The work depends on the number of unacked deliveries, and not on the length of the runs in the frame.
 */

import { logHeader } from '../../../wire/frame.ts'
import {
  type ReadSettleItem,
  readSettleItem,
  SettleOutcome,
  settleItemCount,
  settleReports,
  staysOpen,
} from '../../../wire/frames/settle.ts'
import { limits } from '../../../wire/limits.ts'
import type { ErrorLocation } from '../backlog/message-metadata.ts'
import { SETTLE_ROWS_EXTRA_MAX } from '../base/constants.ts'
import { holdsRun } from '../base/ranges.ts'
import { markDirty } from '../delivery/dispatch.ts'
import { removeDelivered, requeueDelivered } from '../delivery/end-delivery.ts'
import { noteReport } from '../delivery/results.ts'
import { suspend, unsuspend } from '../delivery/suspension.ts'
import { messagePosition, REPORTS_AT } from '../entry/entry.ts'
import { updateCredit } from '../lifecycle/consumers.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Attachment } from '../state/effect.ts'
import { forgetSeen, isSequence, rejectFrame } from '../state/outcomes.ts'
import type { Consumer, Session, State } from '../state/state.ts'

type StaleRun = readonly [consumer: number, first: number, count: number]

export function applySettle(
  context: ApplyContext,
  session: Session,
  to: Attachment,
  view: DataView,
  at: number,
  length: number,
): void {
  const { countsFailures, hasResults } = context.state.rules
  const items = settleItemCount(view, at, length, countsFailures, hasResults)
  const reports = items === undefined ? undefined : settleReports(view, at)
  if (items === undefined || reports === undefined) {
    rejectFrame(context, to, 0, 'a settle frame that does not decode')
    return
  }
  forgetSeen(context.state, session, logHeader.seen(view, at))
  const stale: StaleRun[] = []
  let rowsLeft = session.open + SETTLE_ROWS_EXTRA_MAX
  let heldSinceMs = 0
  for (let i = 0; i < items; i++) {
    const read = readSettleItem(view, at, i)
    // Such a number would refer to a report, or into another frame.
    const item = hasResults && read.error >= REPORTS_AT ? { ...read, error: 0 } : read
    const consumer = session.consumers.get(item.consumer)
    if (consumer === undefined || consumer.queue.deleted || !isSettle(context.state, consumer, item) || rowsLeft <= 0) {
      if (item.count > 0) stale.push([item.consumer, item.firstDelivery, item.count])
    } else if (item.outcome === SettleOutcome.resumed) unsuspend(context.state, consumer)
    else {
      if (item.outcome === SettleOutcome.accepted) heldSinceMs = earlier(heldSinceMs, startOf(consumer, item))
      const report = reports.size === 0 ? undefined : reports.get(i)
      if (report !== undefined && item.count > 0 && isHeld(consumer, item.firstDelivery)) {
        noteReport(context, consumer, item.firstDelivery, report, i)
      }
      rowsLeft -= settleRun(context, consumer, item, stale)
    }
  }
  const heldMs = heldSinceMs === 0 ? undefined : context.state.timeMs - heldSinceMs
  context.effects.push({
    type: 'settled',
    to,
    notice: { tag: logHeader.sequence(view, at), stale },
    ...(heldMs !== undefined && { heldMs }),
  })
}

/** Returns since when the consumer has had the first delivery of the run, or 0 if it no longer has it. */
function startOf({ open }: Consumer, { firstDelivery }: ReadSettleItem): number {
  const row = open.lowerBound(firstDelivery)
  return row < open.endRow && open.isOpen(row) ? open.startAt(row) : 0
}

/** Returns the earlier of two machine times, where 0 stands for none. */
function earlier(a: number, b: number): number {
  return a === 0 || b === 0 ? a + b : Math.min(a, b)
}

/** Whether the item has a valid delivery number and a known outcome. */
function isSettle({ rules }: State, { reportsStarts }: Consumer, item: ReadSettleItem): boolean {
  const lastOutcome = SettleOutcome[reportsStarts ? 'resumed' : rules.countsFailures ? 'kept' : 'extended']
  const isKnown = item.outcome <= lastOutcome || (item.outcome === SettleOutcome.reported && rules.hasResults)
  return isSequence(item.firstDelivery) && item.outcome >= SettleOutcome.accepted && isKnown
}

/** Whether the consumer has the delivery open. */
export function isHeld({ open, held }: Consumer, delivery: number): boolean {
  const row = open.lowerBound(delivery)
  if (row >= open.endRow || open.deliveryAt(row) !== delivery || !open.isOpen(row)) return false
  return held === undefined || holdsRun(held, delivery)
}

/**
 * Settles the unacked deliveries of one run, and lists the others in `stale`. Returns its work, in rows.
 * It stops behind the last open row. The limit for such rows is part of the machine version.
 */
export function settleRun(context: ApplyContext, consumer: Consumer, item: ReadSettleItem, stale: StaleRun[]): number {
  const { open, held } = consumer
  const end = item.firstDelivery + item.count
  const firstRow = open.lowerBound(item.firstDelivery)
  const endRow = open.endRow
  let openLeft = staysOpen(item.outcome) ? Number.POSITIVE_INFINITY : open.size
  let expected = item.firstDelivery
  /** The first of the open rows that are not settled yet. */
  let first = firstRow
  let row = firstRow
  for (; row < endRow && openLeft > 0; row++) {
    const delivery = open.deliveryAt(row)
    if (delivery >= end) break
    if (!open.isOpen(row) || (held !== undefined && !holdsRun(held, delivery))) {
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

/** Settles these deliveries, which must all be open. */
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
      return requeueDelivered(context, consumer, first, end, {
        ...released,
        fault: 'failure',
        error: errorOf(context, item),
      })
    case SettleOutcome.failed:
      return requeueDelivered(context, consumer, first, end, {
        ...released,
        fault: 'failure',
        isByRule: true,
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
