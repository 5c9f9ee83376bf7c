/**
 * `reordered`, for requeued messages: a message that was back in the queue when a consumer started reaches that
 * consumer after a newer message. Several consumers may requeue messages in any order, but each must return to its
 * original position.
 *
 * A message was in the queue when the consumer started if its previous attempt had ended by then. Either the nack was
 * confirmed, or the previous holder, a consumer of the same client, was closed. The commands of one client take effect
 * in order, so the closed consumer released its messages first.
 */
import type { Event } from '../history.ts'
import type { Anomaly } from '../workload.ts'
import type { Delivery, Placed } from './deliveries.ts'
import { timeOf } from './operations.ts'

export function checkReturns(
  history: readonly Event[],
  deliveries: readonly Delivery[],
  placeOf: (delivery: Delivery) => Placed | undefined,
  isDelayed: (queue: string) => boolean,
): Anomaly[] {
  const anomalies: Anomaly[] = []
  const began = eventsNamed(history, 'subscribe')
  const closed = eventsNamed(history, 'closed')
  const attempts = new Map(deliveries.map((each) => [attemptKey(each, each.attempt), each]))
  for (const [consumer, rows] of Map.groupBy(deliveries, (each) => each.consumer)) {
    if (isDelayed(rows[0]!.queue)) continue
    let latest: { readonly delivery: Delivery; readonly placed: Placed } | undefined
    for (const delivery of rows) {
      const placed = placeOf(delivery)
      if (placed === undefined) continue
      const former = attempts.get(attemptKey(delivery, delivery.attempt - 1))
      const free = former && freeFrom(former, consumer, closed)
      if (
        latest !== undefined &&
        free !== undefined &&
        placed.to < latest.placed.from &&
        timeOf(free) < timeOf(began.get(consumer)!)
      ) {
        const what = `${consumer} got ${delivery.message} after ${latest.delivery.message}, though it is older and was in the queue before`
        const events = [former!.event.index, free.index, latest.delivery.event.index, delivery.event.index]
        anomalies.push({ type: 'reordered', message: what, events })
      }
      if (latest === undefined || placed.from > latest.placed.from) latest = { delivery, placed }
    }
  }
  return anomalies
}

/** The event that shows that an attempt had ended and its message was ready again; undefined if unknown. */
function freeFrom(former: Delivery, consumer: string, closed: ReadonlyMap<string, Event>): Event | undefined {
  const { settle, settled } = former
  if (settle !== undefined && settle.as !== 'nack') return undefined
  if (settled !== undefined) return settled
  return clientOf(former.consumer) === clientOf(consumer) ? closed.get(former.consumer) : undefined
}

/** The process that a consumer belongs to: the first word of its name. */
function clientOf(consumer: string): string | undefined {
  return consumer.split(' ')[0]
}

function attemptKey({ queue, message }: Delivery, attempt: number): string {
  return `${queue} ${message} ${attempt}`
}

function eventsNamed(history: readonly Event[], f: string): Map<string, Event> {
  const found = new Map<string, Event>()
  for (const event of history) if (event.f === f && typeof event.process === 'string') found.set(event.process, event)
  return found
}
