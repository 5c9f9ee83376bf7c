/**
 * The rules of visibility timeouts. SQS also confirms a deletion whose receipt handle has expired, and the message may
 * have been delivered again by then. In a standard queue, such a handle can also change a later delivery.
 * So the rules depend on the time until which a handle was certainly valid: a timeout begins no sooner than the
 * call that sets it.
 *
 * Each receive is a consumer of its own. Beside the events of check/deliveries.ts, it has `poll` before the receive, and
 * for each message at most one `change` of visibility, followed by `changed` or `unchanged`. `poll` and `change` have
 * `visibilityMs`. `unchanged` and `lost` have the `error`, and `unsent` if the call has certainly had no effect.
 */
import type { Event } from '../../history.ts'
import type { Anomaly } from '../../workload.ts'
import { type Delivery, deliveriesOf } from '../deliveries.ts'
import { fields, timeOf } from '../operations.ts'

/** A margin for the rounding of the cluster's time, and for differences between the clocks of processes. */
const TOLERANCE_MS = 250
/**
 * The errors with which a node rejects a receipt handle. A FIFO queue uses the last of them for a deletion that comes
 * too late.
 */
const DENIALS = /^(ReceiptHandleIsInvalid|MessageNotInflight|InvalidParameterValue):/

export interface Receipt extends Delivery {
  /** The event that was recorded just before the receive call. */
  readonly poll: Event
  /** The receipt handle was valid before this time, unless it was used for a deletion. */
  readonly validUntil: number
  /** The event in which a node rejected the receipt handle although it was still valid, if that happened. */
  readonly denial: Event | undefined
}

export function receiptsOf(history: readonly Event[]): Receipt[] {
  const polls = new Map(history.filter(({ f }) => f === 'poll').map((event) => [event.process, event]))
  const steps = Map.groupBy(
    history.filter(({ f }) => f === 'change' || f === 'changed' || f === 'unchanged'),
    ({ process, value }) => `${process} ${fields(value).message}`,
  )
  const deliveries = deliveriesOf(history)
  const attempts = Map.groupBy(deliveries, ({ queue, message }) => `${queue} ${message}`)
  const stepsOf = ({ consumer, message }: Delivery) => steps.get(`${consumer} ${message}`) ?? []
  return deliveries.map((delivery) => {
    const { queue, message, attempt } = delivery
    const isFifo = queue.endsWith('.fifo')
    const earlier = isFifo ? [] : attempts.get(`${queue} ${message}`)!.filter((each) => each.attempt < attempt)
    const poll = polls.get(delivery.consumer)!
    const [change, end] = stepsOf(delivery)
    const first = endOfTimeout(poll)
    const changed = change === undefined ? first : endOfTimeout(change)
    // An unconfirmed change of the visibility timeout may not have taken effect, so assume the earlier deadline.
    const own = end?.f === 'changed' && (isFifo || timeOf(end) < first) ? changed : Math.min(first, changed)
    // A call with an earlier handle may arrive at any time after its start, since clients retry it at other nodes.
    const validUntil = Math.min(own, ...earlier.flatMap((each) => stepsOf(each).slice(0, 1).map(endOfTimeout)))
    const deletions = earlier.flatMap(({ settle }) => (settle === undefined ? [] : [timeOf(settle.event)]))
    return {
      ...delivery,
      poll,
      validUntil,
      denial: denialBefore(Math.min(first, ...deletions), end) ?? denialBefore(validUntil, delivery.lost),
    }
  })
}

function endOfTimeout(event: Event): number {
  return timeOf(event) + 1e6 * (Number(fields(event.value).visibilityMs) - TOLERANCE_MS)
}

function denialBefore(time: number, event: Event | undefined): Event | undefined {
  const { error, unsent } = fields(event?.value ?? null)
  return unsent === true && DENIALS.test(String(error)) && timeOf(event!) < time ? event : undefined
}

/** Treats a confirmed deletion as unconfirmed if the receipt handle may have expired before the confirmation. */
export function withoutLateConfirmation(receipt: Receipt): Delivery {
  const { settled, validUntil } = receipt
  return settled === undefined || timeOf(settled) < validUntil ? receipt : { ...receipt, settled: undefined }
}

/** `early`: a message was delivered again before its visibility timeout had ended. */
export function earlyRedeliveries(receipts: readonly Receipt[]): Anomaly[] {
  return pairsOf(receipts).flatMap(([held, next]) => {
    if (timeOf(next.event) >= held.validUntil) return []
    const what = `${next.message} of ${next.queue} was delivered as attempt ${next.attempt} during the visibility timeout of attempt ${held.attempt}`
    return [{ type: 'early', message: what, events: [held.poll.index, held.event.index, next.event.index] }]
  })
}

/**
 * `resurrected`: a receive that began after a confirmed deletion got the message. That is wrong however late the
 * deletion was: a standard queue deletes with any receipt handle, and a FIFO queue rejects an expired handle while it
 * has the message.
 */
export function lateResurrections(receipts: readonly Receipt[]): Anomaly[] {
  return pairsOf(receipts).flatMap(([{ settled, validUntil }, next]) => {
    // Skip deletions that were confirmed before the receipt handle expired, since the shared check `resurrections`
    // covers those.
    if (settled === undefined || timeOf(settled) < validUntil || timeOf(next.poll) <= timeOf(settled)) return []
    const what = `${next.message} of ${next.queue} was delivered to a receive that began after its confirmed deletion`
    return [{ type: 'resurrected', message: what, events: [settled.index, next.poll.index, next.event.index] }]
  })
}

/** `denied`: a node refused a receipt handle that was valid. */
export function deniedHandles(receipts: readonly Receipt[]): Anomaly[] {
  return receipts.flatMap(({ message, queue, poll, event, denial }) => {
    if (denial === undefined) return []
    const what = `the valid receipt handle of ${message} of ${queue} got ${fields(denial.value).error}`
    return [{ type: 'denied', message: what, events: [poll.index, event.index, denial.index] }]
  })
}

/** Pairs each delivery with every later delivery of the same message. */
function pairsOf(receipts: readonly Receipt[]): (readonly [Receipt, Receipt])[] {
  return [...Map.groupBy(receipts, ({ queue, message }) => `${queue} ${message}`).values()].flatMap((all) =>
    all.flatMap((first) => all.filter(({ attempt }) => attempt > first.attempt).map((next) => [first, next] as const)),
  )
}
