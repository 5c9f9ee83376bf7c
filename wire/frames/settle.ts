/**
 * Settle frames: the outcomes of deliveries, in ranges of delivery numbers. They need no sequence numbers: an item
 * names its consumer and its deliveries by numbers that are never reused, so applying it twice has no effect.
 * `sequence` in the header is a tag that the response echoes.
 *
 *     header | count × (f64 consumer, f64 first delivery, u32 deliveries, u8 outcome, 3 × u8 0, u32 milliseconds,
 *                       u32 error)
 *            | errors (error-table.ts) | reports (job-reports.ts)
 *
 * An item refers to its error by the number in the table, from 1 on; 0 is no error. `tableBytes` in the header is the
 * size of the table. Errors exist since machine version 4.
 */

import { FrameKind, LOG_FRAME_VERSION, LOG_HEADER_BYTES, logHeader, viewOf, writeLogHeader } from '../frame.ts'
import { limits } from '../limits.ts'
import { ErrorTable, type HandlerError, readError } from './error-table.ts'
import { type JobReport, type JobReports, readReports, reportsBytes, writeReports } from './job-reports.ts'

const SETTLE_ITEM_BYTES = 32

/** What an item of a settle frame does with its deliveries. Never renumber the outcomes: log frames are on disk. */
export const SettleOutcome = {
  /** The message is done (ack). */
  accepted: 1,
  /** The message is requeued at its old position, after `ms` (nack). This counts as a failure. */
  released: 2,
  /** The message is never delivered again, and becomes a dead letter (reject). */
  rejected: 3,
  /** The delivery is not settled. Its lease is extended to `ms` after this entry's time. */
  extended: 4,
  /**
   * The message is requeued after `ms`, and no failure is counted: the handler cannot process it now. Since machine
   * version 4.
   */
  postponed: 5,
  /**
   * The handler has failed. The message is requeued after the backoff of the queue's retry rule, or after `ms` if there
   * is no rule. Since machine version 4.
   */
  failed: 6,
  /**
   * The delivery's lease is extended by `ms` from now, and the delivery stays in flight even if its client disconnects.
   * Since machine version 4.
   */
  kept: 7,
  /**
   * Reports that a handler has started on the delivery, which stays in flight. From now on, an expired lease counts as
   * a failure. Only consumers with `reportsStarts` may send `started`, `returned` and `resumed`.
   */
  started: 8,
  /**
   * The client gives the message back unprocessed, because all handlers are busy. The message is requeued as if it was
   * never delivered. The consumer is suspended, and gets no messages until it sends `resumed`.
   */
  returned: 9,
  /** The suspended consumer accepts messages again. The item names no delivery: its `count` is 0. */
  resumed: 10,
  /** The delivery is not settled. The item only carries a job report, such as progress. Since machine version 5. */
  reported: 11,
  /**
   * Handlers are about to get the consumer's deliveries up to this one, with a lease that the application has chosen. If
   * the client then falls silent, they count as `kept`. Since machine version 10.
   */
  claimed: 12,
} as const
export type SettleOutcome = (typeof SettleOutcome)[keyof typeof SettleOutcome]

export function staysOpen(outcome: SettleOutcome): boolean {
  const { extended, kept, started, reported, claimed } = SettleOutcome
  return outcome === extended || outcome === kept || outcome === started || outcome === reported || outcome === claimed
}

/** One outcome for a range of a consumer's deliveries. Since machine version 4 it may have the handler's error. */
export interface SettleItem extends HandlerError {
  /** The number that the cluster gave the consumer. */
  readonly consumer: number
  readonly firstDelivery: number
  /** Deliveries in the range: firstDelivery … firstDelivery + count - 1. */
  readonly count: number
  readonly outcome: SettleOutcome
  /** The delay before a requeued message is redelivered, or the new length of an extended lease; 0 otherwise. */
  readonly ms: number
  /** The start, progress or result of the job in the item's first delivery. Since machine version 5. */
  readonly report?: JobReport | undefined
}

/** A decoded item of a settle frame. Instead of the handler's error, it has the error's position in the error table. */
export type ReadSettleItem = Omit<SettleItem, keyof HandlerError | 'report'> & { readonly error: number }

export function encodeSettleFrame(
  stamp: { group: number; session: number; epoch: number; tag: number; seen: number },
  items: readonly SettleItem[],
): Uint8Array {
  const errors = new ErrorTable()
  let reports: Map<number, JobReport> | undefined
  for (let i = 0; i < items.length; i++) {
    const item = items[i]!
    if (item.error !== undefined) errors.add(item)
    if (item.report !== undefined) reports = (reports ?? new Map()).set(i, item.report)
  }
  const itemsEnd = LOG_HEADER_BYTES + SETTLE_ITEM_BYTES * items.length
  const length = itemsEnd + errors.size + (reports === undefined ? 0 : reportsBytes(reports))
  const frame = new Uint8Array(length)
  const view = viewOf(frame)
  const { tag, ...rest } = stamp
  const header = { kind: FrameKind.settle, ...rest, sequence: tag, count: items.length, tableBytes: errors.size }
  writeLogHeader(view, 0, header, length)
  let at = LOG_HEADER_BYTES
  for (const item of items) {
    view.setFloat64(at, item.consumer, true)
    view.setFloat64(at + 8, item.firstDelivery, true)
    view.setUint32(at + 16, item.count, true)
    view.setUint8(at + 20, item.outcome)
    view.setUint32(at + 24, item.ms, true)
    view.setUint32(at + 28, item.error === undefined ? 0 : errors.add(item), true)
    at += SETTLE_ITEM_BYTES
  }
  errors.write(frame, view, itemsEnd)
  if (reports !== undefined) writeReports(frame, view, itemsEnd + errors.size, reports)
  return frame
}

/**
 * Returns the number of items in the frame at `at`. Undefined if the frame is malformed. Never throws. Before machine
 * version 4 a frame with errors is malformed, and before version 5 one with reports. `settleReports` validates the
 * reports.
 */
export function settleItemCount(
  view: DataView,
  at: number,
  length: number,
  mayHaveErrors: boolean,
  mayHaveReports = false,
): number | undefined {
  if (length < LOG_HEADER_BYTES || at + length > view.byteLength) return undefined
  if (logHeader.version(view, at) !== LOG_FRAME_VERSION || logHeader.length(view, at) !== length) return undefined
  const count = logHeader.count(view, at)
  const tableBytes = mayHaveErrors ? logHeader.tableBytes(view, at) : 0
  const errorsEnd = LOG_HEADER_BYTES + SETTLE_ITEM_BYTES * count + tableBytes
  const isComplete = mayHaveReports ? length >= errorsEnd : length === errorsEnd
  return count > limits.frameSettlesMax || !isComplete ? undefined : count
}

/** Returns item `i` of a settle frame that `settleItemCount` has accepted. The item's values are not checked. */
export function readSettleItem(view: DataView, at: number, i: number): ReadSettleItem {
  const offset = at + LOG_HEADER_BYTES + SETTLE_ITEM_BYTES * i
  return {
    consumer: view.getFloat64(offset, true),
    firstDelivery: view.getFloat64(offset + 8, true),
    count: view.getUint32(offset + 16, true),
    outcome: view.getUint8(offset + 20) as SettleOutcome,
    ms: view.getUint32(offset + 24, true),
    error: view.getUint32(offset + 28, true),
  }
}

/** Looks up error `number` in the error table of the settle frame at `at`. Undefined if missing. Never throws. */
export function settleFailure(bytes: Uint8Array, view: DataView, at: number, number: number): HandlerError | undefined {
  const start = at + LOG_HEADER_BYTES + SETTLE_ITEM_BYTES * logHeader.count(view, at)
  return readError(bytes, view, start, start + logHeader.tableBytes(view, at), number)
}

const NO_REPORTS: JobReports = new Map()

function reportsOffset(view: DataView, at: number): number {
  return at + LOG_HEADER_BYTES + SETTLE_ITEM_BYTES * logHeader.count(view, at) + logHeader.tableBytes(view, at)
}

/** `settleItemCount` must have accepted the frame. Returns undefined if its reports are malformed. Never throws. */
export function settleReports(view: DataView, at: number): JobReports | undefined {
  const start = reportsOffset(view, at)
  const end = at + logHeader.length(view, at)
  return start >= end ? NO_REPORTS : readReports(view, start, end)
}

/**
 * Returns a copy of a well-formed settle frame with its job reports replaced by `reports`. With `isBare`, the copy
 * omits the items and the errors, and has only the header and the reports.
 */
export function withReports(frame: Uint8Array, reports: JobReports, isBare = false): Uint8Array {
  const start = isBare ? LOG_HEADER_BYTES : reportsOffset(viewOf(frame), 0)
  const copy = new Uint8Array(start + reportsBytes(reports))
  const view = viewOf(copy)
  copy.set(frame.subarray(0, start))
  view.setUint32(4, copy.length, true)
  // Without items and errors, the header's last 8 bytes (the fields `count` and `tableBytes`) must be 0.
  if (isBare) copy.fill(0, LOG_HEADER_BYTES - 8, LOG_HEADER_BYTES)
  writeReports(copy, view, start, reports)
  return copy
}

/**
 * Returns the settle frame to propose on a full disk. It settles the same deliveries, but omits the progress, return
 * values and errors in its job reports. Never throws.
 */
export function withoutValues(frame: Uint8Array): Uint8Array {
  const view = viewOf(frame)
  const reports = settleItemCount(view, 0, frame.length, true, true) && settleReports(view, 0)
  if (!reports || reports.size === 0) return frame
  const omit = (report: JobReport): JobReport =>
    report.value.length === 0 ? report : { ...report, value: new Uint8Array(0), omitted: 'disk-full' }
  return withReports(frame, new Map(Array.from(reports, ([item, report]) => [item, omit(report)])))
}
