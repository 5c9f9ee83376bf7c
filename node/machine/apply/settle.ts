/**
 * Applies settle frames, with which consumers acknowledge, return or extend deliveries. These frames need no sequence
 * number, since each item names a consumer and its delivery numbers. A repeated item finds nothing open, and a late one
 * can never settle a redelivery (trap 40). Deliveries that are not open are reported to the client as stale.
 *
 * The work depends on the number of unacked deliveries, and not on the length of the ranges in the frame.
 */

import { logHeader } from '../../../wire/frame.ts'
import {
  type ReadSettleItem,
  readSettleItem,
  SettleOutcome,
  settleItemCount,
  settleReports,
} from '../../../wire/frames/settle.ts'
import { SETTLE_ROWS_EXTRA_MAX } from '../base/constants.ts'
import { noteReport } from '../delivery/results.ts'
import { unsuspend } from '../delivery/suspension.ts'
import { REPORTS_AT } from '../entry/entry.ts'
import { isHeld, type StaleRange, settleRange } from '../lifecycle/settle-range.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Attachment } from '../state/effect.ts'
import { forgetSeen, isSequence, rejectFrame } from '../state/outcomes.ts'
import type { Consumer, Session, State } from '../state/state.ts'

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
  const stale: StaleRange[] = []
  let rowsLeft = session.open + SETTLE_ROWS_EXTRA_MAX
  let heldSinceMs = 0
  for (let i = 0; i < items; i++) {
    const read = readSettleItem(view, at, i)
    // A settlement refers to its error text by an index within the frame. An index from `REPORTS_AT` on would point to
    // a job report or into another frame, so treat it as no error.
    const item = hasResults && read.error >= REPORTS_AT ? { ...read, error: 0 } : read
    const consumer = session.consumers.get(item.consumer)
    if (consumer === undefined || consumer.queue.deleted || !isSettle(context.state, consumer, item) || rowsLeft <= 0) {
      if (item.count > 0) stale.push([item.consumer, item.firstDelivery, item.count])
    } else if (item.outcome === SettleOutcome.resumed) unsuspend(context.state, consumer)
    else {
      if (item.outcome === SettleOutcome.accepted)
        heldSinceMs = earlier(heldSinceMs, startOf(context.state, consumer, item))
      const report = reports.size === 0 ? undefined : reports.get(i)
      if (report !== undefined && item.count > 0 && isHeld(consumer, item.firstDelivery)) {
        noteReport(context, consumer, item.firstDelivery, report, i)
      }
      rowsLeft -= settleRange(context, consumer, item, stale)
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

/**
 * Returns the machine time at which the consumer got the first delivery that a settle item names, or 0 if that delivery
 * is no longer in flight.
 */
function startOf({ rules }: State, { open }: Consumer, { firstDelivery }: ReadSettleItem): number {
  const row = open.lowerBound(firstDelivery)
  if (row >= open.endRow || !open.isOpen(row)) return 0
  // If the delivery is already settled, the search above differs between replicas. It finds either the settled
  // delivery's empty row or, after a restore from a checkpoint, the next unacked delivery. Return 0 in both cases, so
  // that all replicas agree.
  return rules.timesNamedDelivery && open.deliveryAt(row) !== firstDelivery ? 0 : open.startAt(row)
}

/** Returns the earlier of two machine times, where 0 stands for none. */
function earlier(a: number, b: number): number {
  return a === 0 || b === 0 ? a + b : Math.min(a, b)
}

function isSettle({ rules }: State, { reportsStarts }: Consumer, item: ReadSettleItem): boolean {
  const lastOutcome = SettleOutcome[reportsStarts ? 'resumed' : rules.countsFailures ? 'kept' : 'extended']
  const isKnown =
    item.outcome <= lastOutcome ||
    (item.outcome === SettleOutcome.reported && rules.hasResults) ||
    (item.outcome === SettleOutcome.claimed && rules.keepsClaimedDeliveries)
  return isSequence(item.firstDelivery) && item.outcome >= SettleOutcome.accepted && isKnown
}
