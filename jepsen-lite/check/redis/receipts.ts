/**
 * The rules for a consumer group and for the reliable-queue pattern, which are the same. A message is delivered as new
 * once, and is then pending until any consumer acknowledges it. Until then, claims may return it any number of times.
 *
 * Each receive has a name of its own, and records `poll` before it is sent. The other events are those of
 * check/deliveries.ts. `settled` has the `count` with which XACK or LREM has replied.
 */
import type { Event } from '../../history.ts'
import type { Anomaly } from '../../workload.ts'
import { corruptions, type Delivery, duplicates, repeatedAttempts } from '../deliveries.ts'
import { fields, timeOf } from '../operations.ts'

export const STREAM = 'events'
export const LIST = 'jobs'
/** The values of `attempt`, since replies do not count deliveries. */
export const NEW = 1
export const CLAIMED = 2

export function receiptAnomalies(
  history: readonly Event[],
  deliveries: readonly Delivery[],
  drained: boolean,
): Anomaly[] {
  const polls = new Map(history.filter(({ f }) => f === 'poll').map((event) => [event.process, event]))
  const messages = [...Map.groupBy(deliveries, ({ queue, message }) => `${queue} ${message}`).values()]
  return [
    ...corruptions(deliveries),
    ...duplicates(deliveries),
    ...repeatedAttempts(deliveries.filter(({ attempt }) => attempt === NEW)),
    ...messages.flatMap((ofMessage) => [...resurrections(ofMessage, polls), ...wrongRemovals(ofMessage, drained)]),
  ]
}

/** `resurrected`: a receive returned a message, though it began after the confirmation of an acknowledgement. */
function resurrections(ofMessage: readonly Delivery[], polls: ReadonlyMap<unknown, Event>): Anomaly[] {
  const [settled] = ofMessage.flatMap((each) => each.settled ?? []).sort((a, b) => timeOf(a) - timeOf(b))
  const late = settled && ofMessage.find(({ consumer }) => timeOf(polls.get(consumer)!) > timeOf(settled))
  if (late === undefined) return []
  const message = `${late.message} of ${late.queue} was delivered after its confirmed acknowledgement`
  return [{ type: 'resurrected', message, events: [settled!.index, late.event.index] }]
}

/** `duplicated`: acknowledgements have removed a message twice. `dropped`: it is gone, and none can have removed it. */
function wrongRemovals(ofMessage: readonly Delivery[], drained: boolean): Anomaly[] {
  const [{ queue, message }] = ofMessage as [Delivery]
  const events = ofMessage.flatMap(({ event, settled }) => [event.index, ...(settled ? [settled.index] : [])])
  const removals = ofMessage.reduce((sum, { settled }) => sum + (settled ? Number(fields(settled.value).count) : 0), 0)
  if (removals > 1) return [{ type: 'duplicated', message: `${message} of ${queue} was removed twice`, events }]
  const isUnknown = ofMessage.some(({ settle, settled }) => settle !== undefined && settled === undefined)
  if (!drained || removals === 1 || isUnknown) return []
  return [{ type: 'dropped', message: `${message} of ${queue} is gone, and no acknowledgement removed it`, events }]
}
