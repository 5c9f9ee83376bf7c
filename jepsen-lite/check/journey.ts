/**
 * Accounts for messages that a transaction moves from a first queue to a second one, with rounds through the
 * dead-letter queue in between (rounds.ts). Every message must reach the second queue once and be acked there. Messages
 * with the same key must be delivered one at a time, in order.
 *
 * Anomalies: lost, dropped, halved, revived, hasty, overlapping, reordered, corrupt, unexpected, duplicated, repeated,
 * resurrected, early.
 */
import type { Event, Json } from '../history.ts'
import type { Anomaly, CheckResult } from '../workload.ts'
import { anomaliesOf, type Delivery, deliveriesOf, losses, unexpectedDeliveries } from './deliveries.ts'
import {
  countOf,
  eventsOf,
  fields,
  isDrained,
  type OperationRecord,
  operationsOf,
  resultOf,
  timeOf,
} from './operations.ts'
import { droppedRounds, queueOf, revivals, roundOf } from './rounds.ts'

export interface JourneyOptions {
  /** How many slots must have completed their drain before a message can be reported as lost. */
  readonly concurrency: number
  readonly first: string
  readonly second: string
}

const FINISH = ['ack', 'move']

export function checkJourney(history: readonly Event[], { concurrency, first, second }: JourneyOptions): CheckResult {
  const operations = operationsOf(history)
  const drained = isDrained(operations, concurrency)
  const deliveries = deliveriesOf(history)
  const publishes = new Map<Json, OperationRecord>()
  for (const operation of operations) {
    if (operation.f === 'publish') publishes.set(fields(operation.invoke.value).id ?? null, operation)
  }
  const inFirst = deliveries.filter((delivery) => queueOf(delivery) === first)
  const inSecond = deliveries.filter((delivery) => queueOf(delivery) === second)
  const anomalies = [
    ...(drained
      ? [...losses(deliveries, publishes), ...droppedRounds(deliveries, FINISH), ...missing(inFirst, inSecond)]
      : []),
    ...unexpectedDeliveries(deliveries, publishes),
    ...anomaliesOf(deliveries),
    ...revivals(deliveries, FINISH),
    ...leftBehind(inFirst, inSecond),
    ...hasty(deliveries, publishes),
    ...overlaps(inFirst),
    ...overlaps(inSecond),
    ...reorderings(inFirst, ({ id }) => publishSpan(publishes.get(id))),
    ...reorderings(inSecond, spansOfMoves(inFirst)),
  ]
  const counts = {
    ...countOf(operations, 'publish'),
    ...countOf(operations, 'redrive'),
    deliveries: deliveries.length,
    moved: new Set(inSecond.map(({ id }) => id)).size,
    laterRounds: deliveries.filter((delivery) => roundOf(delivery) > 0).length,
    expired: deliveries.filter(({ event }) => fields(event.value).expired === true).length,
  }
  return resultOf(anomalies, counts, drained)
}

/** `halved`: a transaction took a message out of the first queue, and the second one never got it. */
function missing(inFirst: readonly Delivery[], inSecond: readonly Delivery[]): Anomaly[] {
  const arrived = new Set(inSecond.map(({ id }) => id))
  return inFirst
    .filter(({ id, settle, settled }) => settle?.as === 'move' && settled !== undefined && !arrived.has(id))
    .map(({ id, message, event, settled }) => ({
      type: 'halved',
      message: `a transaction took ${message} out of its queue, but the next queue never got ${JSON.stringify(id)}`,
      events: [event.index, settled!.index],
    }))
}

/**
 * `halved`: the second queue got a message from a transaction that was rejected, or whose message was redelivered from
 * the first queue. `from` in a body names the round and the attempt whose transaction sent it.
 */
function leftBehind(inFirst: readonly Delivery[], inSecond: readonly Delivery[]): Anomaly[] {
  const anomalies: Anomaly[] = []
  const byId = Map.groupBy(inFirst, ({ id }) => id)
  for (const [id, [arrival]] of Map.groupBy(inSecond, ({ id }) => id)) {
    const { from } = fields(arrival!.event.value)
    const group = byId.get(id) ?? []
    const source = group.find((delivery) => `${delivery.queue} ${delivery.attempt}` === from)
    if (source === undefined) continue
    const later = group.find(
      (delivery) =>
        roundOf(delivery) > roundOf(source) ||
        (roundOf(delivery) === roundOf(source) && delivery.attempt > source.attempt),
    )
    const isRefused = source.lost !== undefined && fields(source.lost.value).unsent === true
    if (later === undefined && !isRefused) continue
    const why = later === undefined ? 'was refused' : `left ${source.message} in its queue`
    const events = [source, arrival!, ...(later === undefined ? [] : [later])].map(({ event }) => event.index)
    anomalies.push({ type: 'halved', message: `a transaction sent ${JSON.stringify(id)} on, but ${why}`, events })
  }
  return anomalies
}

/** `hasty`: a message expired before half of its TTL had passed. The other half allows for measurement error. */
function hasty(deliveries: readonly Delivery[], publishes: ReadonlyMap<Json, OperationRecord>): Anomaly[] {
  return deliveries.flatMap(({ id, event }) => {
    const publish = publishes.get(id)
    if (publish === undefined || fields(event.value).expired !== true) return []
    const { ttlMs } = fields(publish.invoke.value)
    const ageMs = (timeOf(event) - publish.invoke.time) / 1e6
    if (Number(ttlMs) > 0 && ageMs >= Number(ttlMs) / 2) return []
    const what = `${JSON.stringify(id)} expired after ${Math.round(ageMs)} ms at most, though it had ${ttlMs} ms`
    return [{ type: 'hasty', message: what, events: [...eventsOf(publish), event.index] }]
  })
}

/** For each key, the deliveries that were certainly still valid, since the cluster confirmed their settlement. */
function heldByKey(deliveries: readonly Delivery[]): Delivery[][] {
  const held = deliveries.filter(({ settled, event }) => settled !== undefined && fields(event.value).key !== null)
  return [...Map.groupBy(held, ({ event }) => fields(event.value).key).values()]
}

/** `overlapping`: two messages of one queue with the same key were in flight at the same time. */
function overlaps(deliveries: readonly Delivery[]): Anomaly[] {
  const anomalies: Anomaly[] = []
  for (const group of heldByKey(deliveries)) {
    group.sort((a, b) => timeOf(a.event) - timeOf(b.event))
    let longest = group[0]!
    for (const next of group.slice(1)) {
      if (timeOf(next.event) < timeOf(longest.settle!.event)) {
        const { key } = fields(next.event.value)
        const what = `${next.message} was delivered to ${next.consumer} while ${longest.consumer} had ${longest.message}, and both have the key ${key}`
        const events = [longest.event.index, next.event.index, longest.settle!.event.index]
        anomalies.push({ type: 'overlapping', message: what, events: events.sort((a, b) => a - b) })
      }
      if (timeOf(next.settle!.event) > timeOf(longest.settle!.event)) longest = next
    }
  }
  return anomalies
}

/** When a message was enqueued: not before `from`, and not after `to`. */
interface Span {
  readonly from: number
  readonly to: number
}

/** Delayed messages are enqueued later, so their order is unknown. */
function publishSpan(publish: OperationRecord | undefined): Span | undefined {
  if (publish === undefined || fields(publish.invoke.value).delayMs !== 0) return undefined
  return { from: publish.invoke.time, to: publish.type === 'ok' ? publish.end!.time : Number.POSITIVE_INFINITY }
}

/** A message was enqueued in the second queue between the start and the confirmation of its transaction. */
function spansOfMoves(inFirst: readonly Delivery[]): (delivery: Delivery) => Span | undefined {
  const moves = new Map(
    inFirst.map((delivery) => [`${delivery.message} ${delivery.queue} ${delivery.attempt}`, delivery]),
  )
  const byId = new Map(inFirst.map(({ id, message }) => [id, message]))
  return ({ id, event }) => {
    const move = moves.get(`${byId.get(id)} ${fields(event.value).from}`)
    if (move?.settle === undefined) return undefined
    const to = move.settled === undefined ? Number.POSITIVE_INFINITY : timeOf(move.settled)
    return { from: timeOf(move.settle.event), to }
  }
}

/**
 * `reordered`: a message was delivered after one with the same key that was certainly enqueued later. Only the first
 * round counts, since a redrive appends dead letters to the end of the queue.
 */
function reorderings(deliveries: readonly Delivery[], spanOf: (delivery: Delivery) => Span | undefined): Anomaly[] {
  const anomalies: Anomaly[] = []
  for (const group of heldByKey(deliveries.filter((delivery) => roundOf(delivery) === 0))) {
    let latest: { readonly delivery: Delivery; readonly span: Span } | undefined
    for (const delivery of group.sort((a, b) => timeOf(a.event) - timeOf(b.event))) {
      const span = spanOf(delivery)
      if (span === undefined) continue
      if (latest !== undefined && span.to < latest.span.from) {
        const { key } = fields(delivery.event.value)
        const what = `${delivery.message} was delivered after ${latest.delivery.message}, which entered ${queueOf(delivery)} later; both have the key ${key}`
        const events = [latest.delivery.event.index, delivery.event.index]
        anomalies.push({ type: 'reordered', message: what, events })
      }
      if (latest === undefined || span.from > latest.span.from) latest = { delivery, span }
    }
  }
  return anomalies
}
