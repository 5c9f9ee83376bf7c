/**
 * Accounts for every message of one queue, like Jepsen's total-queue checker: each confirmed message must be delivered,
 * and each delivered message must have been published, once. Jepsen only counts duplicates. Here a message that is
 * *stored* twice is an anomaly, while a redelivery is normal under at-least-once delivery.
 *
 * Anomalies: lost, dropped, corrupt, unexpected, misnamed, duplicated, repeated, resurrected, early, prefetch.
 */
import type { Event, Json } from '../history.ts'
import type { Anomaly, CheckResult } from '../workload.ts'
import { anomaliesOf, type Delivery, deliveriesOf, drops, losses } from './deliveries.ts'
import {
  countOf,
  drainedFrom,
  eventsOf,
  fields,
  isDrained,
  type OperationRecord,
  operationsOf,
  resultOf,
} from './operations.ts'

export interface AccountingOptions {
  /** How many slots must have completed their drain before a message can be reported as lost. */
  readonly concurrency: number
}

/**
 * Publishes are operations `publish` with `{ id }`, completed with `{ id, message }`. Receives have `{ max }` and are
 * completed with `{ messages }`. workloads/recording-consumer.ts records the deliveries.
 */
export function checkAccounting(history: readonly Event[], { concurrency }: AccountingOptions): CheckResult {
  const operations = operationsOf(history)
  const drained = isDrained(operations, concurrency)
  const deliveries = deliveriesOf(history)
  const publishes = operations.filter(({ f }) => f === 'publish')
  const byId = Map.groupBy(deliveries, ({ id }) => id)
  const known = new Map(publishes.map((publish) => [idOf(publish.invoke), publish]))
  const emptied = { from: drainedFrom(operations), isAcknowledged: (id: Json) => known.get(id)?.type === 'ok' }
  const anomalies = [
    ...(drained ? [...losses(deliveries, known), ...drops(deliveries, emptied)] : []),
    ...unexpected(known, byId),
    ...misnamed(publishes, byId),
    ...anomaliesOf(deliveries),
    ...excesses(operations),
  ]
  const recovered = publishes.filter(({ type, invoke }) => type === 'info' && byId.has(idOf(invoke)))
  const counts = {
    ...countOf(operations, 'publish'),
    ...Object.fromEntries(KINDS.map((kind) => [kind, anomalies.filter(({ type }) => type === kind).length])),
    delivered: byId.size,
    deliveries: deliveries.length,
    redeliveries: deliveries.filter(({ attempt }) => attempt > 1).length,
    recovered: recovered.length,
  }
  return resultOf(anomalies, counts, drained)
}

const KINDS = [
  'lost',
  'dropped',
  'corrupt',
  'unexpected',
  'misnamed',
  'duplicated',
  'repeated',
  'resurrected',
  'early',
  'prefetch',
]

/** `prefetch`: a receive returned more messages than its `max`. */
function excesses(operations: readonly OperationRecord[]): Anomaly[] {
  return operations.flatMap((done) => {
    const { messages } = fields(done.end?.value ?? null)
    const { max } = fields(done.invoke.value)
    if (done.f !== 'receive' || !Array.isArray(messages) || messages.length <= Number(max)) return []
    const what = `process ${done.process} asked for ${max} messages and got ${messages.length}`
    return [{ type: 'prefetch', message: what, events: eventsOf(done) }]
  })
}

function idOf({ value }: Event): Json {
  return fields(value).id ?? null
}

/** `unexpected`: a delivered message was never published, or its publish definitely failed (:fail). */
function unexpected(
  known: ReadonlyMap<Json, OperationRecord>,
  byId: ReadonlyMap<Json, readonly Delivery[]>,
): Anomaly[] {
  const anomalies: Anomaly[] = []
  for (const [id, deliveries] of byId) {
    const publish = known.get(id)
    if (publish !== undefined && publish.type !== 'fail') continue
    const why = publish === undefined ? 'was never published' : 'was refused'
    const events = [...(publish === undefined ? [] : eventsOf(publish)), ...deliveries.map(({ event }) => event.index)]
    anomalies.push({ type: 'unexpected', message: `${JSON.stringify(id)} was delivered and ${why}`, events })
  }
  return anomalies
}

/**
 * `misnamed`: a message was acknowledged with one id and delivered with another. Either two messages were stored, or
 * the acknowledgement belonged to another publish.
 */
function misnamed(publishes: readonly OperationRecord[], byId: ReadonlyMap<Json, readonly Delivery[]>): Anomaly[] {
  const anomalies: Anomaly[] = []
  for (const publish of publishes) {
    if (publish.type !== 'ok') continue
    const { message } = fields(publish.end?.value ?? null)
    const other = byId.get(idOf(publish.invoke))?.find((delivery) => delivery.message !== message)
    if (other === undefined) continue
    const what = `${idOf(publish.invoke)} was acknowledged as ${message} and delivered as ${other.message}`
    anomalies.push({ type: 'misnamed', message: what, events: [...eventsOf(publish), other.event.index] })
  }
  return anomalies
}
