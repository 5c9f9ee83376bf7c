/**
 * Checks the order in queues that have one consumer at a time. First attempts must be delivered in publish order,
 * across all publishers. A publish that completed before another was invoked comes first; the messages of one operation
 * keep their order. A redelivery happens whenever its message is requeued, so only first attempts are compared: those
 * of one consumer with each other, and with all that were delivered before the consumer started.
 *
 * Anomalies: reordered, lost, dropped, unexpected, and those of check/deliveries.ts.
 */
import type { Event, Json } from '../history.ts'
import type { Anomaly, CheckResult } from '../workload.ts'
import {
  anomaliesOf,
  type Delivery,
  deliveriesOf,
  drops,
  misrouted,
  type Placed,
  reorderings,
  unexpectedDeliveries,
} from './deliveries.ts'
import {
  countOf,
  drainedFrom,
  eventsOf,
  fields,
  isDrained,
  type OperationRecord,
  operationsOf,
  resultOf,
  timeOf,
} from './operations.ts'

/** One message of an operation that publishes several. */
export interface Message {
  readonly id: Json
  readonly place: number
  /** The publish operation, with the result of this one message. */
  readonly publish: OperationRecord
}

/**
 * Publishes are operations `publish` with `{ queue, ids }`, whose messages are sent one after the other without
 * waiting. They are completed with `{ messages: [{ id, type }] }`, the result of each message. A message without a
 * result of its own has that of the operation.
 */
export function checkFifo(history: readonly Event[], concurrency: number): CheckResult {
  const operations = operationsOf(history)
  const messages = operations.filter(({ f }) => f === 'publish').flatMap(messagesOf)
  const deliveries = deliveriesOf(history)
  const drained = isDrained(operations, concurrency)
  const byId = new Map(messages.map(({ id, publish }) => [id, publish]))
  const places = placesOf(messages)
  const isAcknowledged = (id: Json) => byId.get(id)?.type === 'ok'
  const anomalies = [
    ...misorders(history, deliveries, places),
    ...(drained ? lost(messages, deliveries) : []),
    ...(drained ? drops(deliveries, { from: drainedFrom(operations), isAcknowledged }) : []),
    ...unexpectedDeliveries(deliveries, byId),
    ...anomaliesOf(deliveries),
    ...misrouted(deliveries, (id) => fields(byId.get(id)?.invoke.value ?? null).queue),
  ]
  const first = deliveries.filter(({ attempt }) => attempt === 1).length
  const counts = {
    ...countOf(operations, 'publish'),
    messages: byId.size,
    deliveries: deliveries.length,
    firstAttempts: first,
    reordered: anomalies.filter(({ type }) => type === 'reordered').length,
    lost: anomalies.filter(({ type }) => type === 'lost').length,
  }
  return resultOf(anomalies, counts, drained)
}

export function messagesOf(operation: OperationRecord): Message[] {
  const { ids } = fields(operation.invoke.value)
  const results = fields(operation.end?.value ?? null).messages
  return (Array.isArray(ids) ? ids : []).map((id, place) => {
    // If the worker was killed, the operation has no results, so each of its messages counts as indeterminate.
    const type = (fields(Array.isArray(results) ? (results[place] ?? null) : null).type ??
      operation.type) as OperationRecord['type']
    const to = type === 'ok' ? operation.end!.index : Number.POSITIVE_INFINITY
    return { id, place, publish: { ...operation, type, to } }
  })
}

export function placesOf(messages: readonly Message[]): Map<Json, Placed> {
  return new Map(messages.map(({ id, place, publish: { from, to } }) => [id, { from, to, place }]))
}

interface Row {
  readonly delivery: Delivery
  readonly placed: Placed
}

function misorders(
  history: readonly Event[],
  deliveries: readonly Delivery[],
  places: ReadonlyMap<Json, Placed>,
): Anomaly[] {
  const began = new Map<number | string, number>()
  for (const event of history) if (event.f === 'subscribe') began.set(event.process, timeOf(event))
  const rows = deliveries.flatMap((delivery): Row[] => {
    const placed = places.get(delivery.id)
    return placed === undefined || delivery.attempt !== 1 ? [] : [{ delivery, placed }]
  })
  const anomalies: Anomaly[] = []
  for (const ofQueue of Map.groupBy(rows, ({ delivery }) => delivery.queue).values()) {
    for (const [consumer, own] of Map.groupBy(ofQueue, ({ delivery }) => delivery.consumer)) {
      const beganAt = began.get(consumer) ?? Number.POSITIVE_INFINITY
      const latest = latestOf(ofQueue.filter(({ delivery }) => timeOf(delivery.event) < beganAt))
      anomalies.push(...reorderings(latest === undefined ? own : [latest, ...own]))
    }
  }
  return anomalies
}

/** Returns the delivered message that was published last, as far as the history shows. */
function latestOf(rows: readonly Row[]): Row | undefined {
  let latest: Row | undefined
  for (const row of rows) {
    const isLater = latest === undefined || row.placed.from > latest.placed.from
    const isSame = row.placed.from === latest?.placed.from
    if (isLater || (isSame && row.placed.place > latest!.placed.place)) latest = row
  }
  return latest
}

function lost(messages: readonly Message[], deliveries: readonly Delivery[]): Anomaly[] {
  const delivered = new Set(deliveries.map(({ id }) => id))
  return messages
    .filter(({ id, publish }) => publish.type === 'ok' && !delivered.has(id))
    .map(({ id, publish }) => {
      const { queue } = fields(publish.invoke.value)
      return {
        type: 'lost',
        message: `${id} of ${queue} was acknowledged and never delivered`,
        events: eventsOf(publish),
      }
    })
}
