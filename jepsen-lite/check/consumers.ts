/**
 * Checks the deliveries to consumers. These rules add to those for all deliveries (deliveries.ts):
 *
 * - `prefetch`: a consumer holds more messages than its prefetch.
 * - `reordered`: first attempts must reach each consumer in queue order. If a queue has one consumer with a prefetch of
 *   1, the same holds for all attempts: a requeued message returns to its position, before every message published
 *   later (more in returns.ts).
 * - `skipped`: attempt numbers must rise by one, unless a delivery to the only consumer may have been lost in transit.
 * - `lost`, `dropped`: an acknowledged message is never delivered, or is gone though no consumer acked or rejected it.
 * - `shared`, `vanished`: an exclusive queue has two owners, or its owner loses it.
 */
import type { Event, Json } from '../history.ts'
import type { Anomaly, CheckResult } from '../workload.ts'
import {
  anomaliesOf,
  type Delivery,
  deliveriesOf,
  drops,
  losses,
  misrouted,
  type Placed,
  reorderings,
  unexpectedDeliveries,
} from './deliveries.ts'
import { countOf, drainedFrom, fields, isDrained, type OperationRecord, operationsOf, resultOf } from './operations.ts'
import { checkOwners } from './owners.ts'
import { checkPrefetch } from './prefetch.ts'
import { checkReturns } from './returns.ts'

export interface ConsumersOptions {
  readonly concurrency: number
  /** Name of the queue that only this process consumes, one message at a time. */
  readonly soloOf: (process: number) => string
  /** Returns the topic on which this process publishes when an operation names the destination `to`. */
  readonly topicOf: (process: number, to: string) => string
  /** Queues whose messages are sometimes nacked with a delay, and so leave their position for a while. */
  readonly isDelayed: (queue: string) => boolean
}

/**
 * How much later, in nanoseconds, a client may report a new connection than the messages that it received through it.
 */
const STATUS_DELAY_NS = 100e6

export function checkConsumers(
  history: readonly Event[],
  { concurrency, soloOf, topicOf, isDelayed }: ConsumersOptions,
): CheckResult {
  const operations = operationsOf(history)
  const drained = isDrained(operations, concurrency)
  const deliveries = deliveriesOf(history)
  const publishes = new Map(
    operations.filter(({ f }) => f === 'publish').map((each) => [fields(each.invoke.value).id, each]),
  )
  const solos = new Set([...publishes.values()].map(({ process }) => soloOf(process)))
  const isAcknowledged = (id: Json) => publishes.get(id)?.type === 'ok'
  const anomalies = [
    ...unexpectedDeliveries(deliveries, publishes),
    ...(drained ? losses(deliveries, publishes) : []),
    ...(drained ? drops(deliveries, { from: drainedFrom(operations), isAcknowledged }) : []),
    ...anomaliesOf(deliveries),
    ...misrouted(deliveries, (id) => {
      const publish = publishes.get(id)
      const { to } = fields(publish?.invoke.value ?? null)
      return publish === undefined || to === undefined ? undefined : topicOf(publish.process, String(to))
    }),
    ...checkPrefetch(history),
    ...checkOwners(history),
  ]
  const placeOf = ({ id }: Delivery): Placed | undefined => {
    const publish = publishes.get(id)
    return publish && { from: publish.from, to: publish.to, place: 0 }
  }
  const placed = (delivery: Delivery) => {
    const at = placeOf(delivery)
    return at === undefined ? [] : [{ delivery, placed: at }]
  }
  anomalies.push(...checkReturns(history, deliveries, placeOf, isDelayed))
  const closings = Map.groupBy(
    history.filter(({ process, f }) => typeof process === 'string' && f === 'close'),
    ({ value }) => fields(value).queue,
  )
  // Messages that a closed consumer had buffered but not passed to its handler are delivered to another consumer as
  // first attempts, possibly after newer messages.
  const mayHaveReturned = ({ queue, consumer, event, id }: Delivery) => {
    const from = publishes.get(id)?.from ?? 0
    return closings
      .get(queue)
      ?.some(({ index, process }) => process !== consumer && index > from && index < event.index)
  }
  const firsts = deliveries.filter(
    (delivery) => delivery.attempt === 1 && !solos.has(delivery.queue) && !mayHaveReturned(delivery),
  )
  for (const group of Map.groupBy(firsts, ({ consumer }) => consumer).values())
    anomalies.push(...reorderings(group.flatMap(placed)))
  let solo = 0
  for (const [queue, group] of Map.groupBy(deliveries, (each) => each.queue)) {
    if (!solos.has(queue)) continue
    const only = ofOnlyConsumer(group)
    solo += only.length
    anomalies.push(...reorderings(only.flatMap(placed)), ...skips(only, publishes, interruptions(history, only)))
  }
  const counts = {
    ...countOf(operations, 'publish'),
    ...countOf(operations, 'own'),
    deliveries: deliveries.length,
    redeliveries: deliveries.filter(({ attempt }) => attempt > 1).length,
    soloDeliveries: solo,
    leasesLost: deliveries.filter(({ lost }) => lost !== undefined).length,
  }
  return resultOf(anomalies, counts, drained)
}

/** The consumer's name, without the number of its subscription. */
function consumerNameOf(consumer: string): string {
  return consumer.slice(0, consumer.lastIndexOf('#'))
}

/** The deliveries to the queue's first consumer. Another consumer drains the queue if the owning process is gone. */
function ofOnlyConsumer(deliveries: readonly Delivery[]): Delivery[] {
  const first = consumerNameOf(deliveries[0]!.consumer)
  const end = deliveries.findIndex(({ consumer }) => consumerNameOf(consumer) !== first)
  return end < 0 ? [...deliveries] : deliveries.slice(0, end)
}

/** Events of a consumer around which deliveries to it may be lost in transit. */
function interruptions(history: readonly Event[], deliveries: readonly Delivery[]): Event[] {
  const consumer = consumerNameOf(deliveries[0]!.consumer)
  const kinds = ['subscribe', 'connected', 'disconnected', 'sessionLost', 'lost']
  return history.filter(
    ({ process, f }) => typeof process === 'string' && kinds.includes(f) && consumerNameOf(process) === consumer,
  )
}

function skips(
  deliveries: readonly Delivery[],
  publishes: ReadonlyMap<unknown, OperationRecord>,
  interruptions: readonly Event[],
): Anomaly[] {
  const anomalies: Anomaly[] = []
  for (const group of Map.groupBy(deliveries, ({ message }) => message).values()) {
    const publish = publishes.get(group[0]!.id)
    if (publish === undefined) continue
    let before = { attempt: 0, event: publish.invoke }
    for (const { attempt, event, message } of group) {
      const isDisturbed = interruptions.some(
        ({ time }) => time >= before.event.time - STATUS_DELAY_NS && time <= event.time + STATUS_DELAY_NS,
      )
      if (attempt !== before.attempt + 1 && !isDisturbed) {
        const what = `${message} was delivered as attempt ${attempt} after attempt ${before.attempt}, to its queue's only consumer`
        anomalies.push({ type: 'skipped', message: what, events: [before.event.index, event.index] })
      }
      before = { attempt, event }
    }
  }
  return anomalies
}
