/**
 * Checks fan-out. Each confirmed message must be once in each queue that was bound to its topic. A message that is in
 * one of these queues must be in all of them, whatever the result of its publish. A rejected message must be in none.
 *
 * Anomalies: lost, dropped, partial, misrouted, unexpected, duplicated, repeated, resurrected, early.
 */
import type { Event, Json } from '../history.ts'
import type { Anomaly, CheckResult } from '../workload.ts'
import { Bindings } from './bindings.ts'
import { anomaliesOf, type Delivery, deliveriesOf, drops, unexpectedDeliveries } from './deliveries.ts'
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
import { matches } from './topics.ts'

export interface FanoutOptions {
  readonly concurrency: number
  /** The patterns of each queue that keeps its bindings for the whole run. */
  readonly bound: Readonly<Record<string, readonly string[]>>
  /** Name of the queue that a process binds and unbinds. */
  readonly own: (process: number) => string
}

/** A publish, the deliveries of its message, and the queues where the message should and should not be. */
interface Fanout {
  readonly publish: OperationRecord
  readonly topic: string
  readonly delivered: readonly Delivery[]
  /** Queues that were certainly bound to the topic when the publish took effect. */
  readonly due: readonly string[]
  /** Queues that were certainly not bound to the topic. */
  readonly unbound: ReadonlySet<string>
}

export function checkFanout(history: readonly Event[], options: FanoutOptions): CheckResult {
  const operations = operationsOf(history)
  const drained = isDrained(operations, options.concurrency)
  const from = drainedFrom(operations)
  const deliveries = deliveriesOf(history)
  const byId = Map.groupBy(deliveries, ({ id }) => id)
  const publishes = new Map(
    operations.filter(({ f }) => f === 'publish').map((each) => [fields(each.invoke.value).id, each]),
  )
  const bindings = bindingsOf(operations, options)
  const known = new Set([...Object.keys(options.bound), ...bindings.keys()])
  const fanouts = [...publishes].map(([id, publish]) => fanoutOf(publish, byId.get(id!) ?? [], bindings, options))
  const isAcknowledged = (id: Json) => publishes.get(id)?.type === 'ok'
  const anomalies = [
    ...unexpectedDeliveries(deliveries, publishes),
    ...fanouts.flatMap((fanout) => misrouted(fanout, known)),
    ...(drained ? fanouts.flatMap((fanout) => missing(fanout, from)) : []),
    ...(drained ? drops(deliveries, { from, isAcknowledged }) : []),
    ...anomaliesOf(deliveries),
  ]
  const counts = {
    ...countOf(operations, 'publish'),
    ...countOf(operations, 'bind'),
    ...countOf(operations, 'unbind'),
    deliveries: deliveries.length,
    redeliveries: deliveries.filter(({ attempt }) => attempt > 1).length,
    recovered: fanouts.filter(({ publish, delivered }) => publish.type === 'info' && delivered.length > 0).length,
    judgedCopies: fanouts.reduce((sum, { publish, due }) => sum + (publish.type === 'ok' ? due.length : 0), 0),
  }
  return resultOf(anomalies, counts, drained)
}

/** The bindings of the processes' own queues, by queue name. */
function bindingsOf(operations: readonly OperationRecord[], { own }: FanoutOptions): Map<string, Bindings> {
  const changes = operations.filter(({ f }) => f === 'bind' || f === 'unbind')
  return new Map(
    [...Map.groupBy(changes, ({ process }) => own(process))].map(([queue, of]) => [queue, new Bindings(of)]),
  )
}

function fanoutOf(
  publish: OperationRecord,
  delivered: readonly Delivery[],
  bindings: ReadonlyMap<string, Bindings>,
  { bound }: FanoutOptions,
): Fanout {
  const topic = String(fields(publish.invoke.value).topic)
  const due: string[] = []
  const unbound = new Set<string>()
  for (const [queue, patterns] of Object.entries(bound)) {
    if (patterns.some((pattern) => matches(pattern, topic))) due.push(queue)
    else unbound.add(queue)
  }
  for (const [queue, changes] of bindings) {
    const state = changes.during(topic, publish.from, publish.to)
    if (state === 'yes') due.push(queue)
    else if (state === 'no') unbound.add(queue)
  }
  return { publish, topic, delivered, due, unbound }
}

/**
 * `misrouted`: a message was delivered with a wrong topic, or from a queue that was not bound to its topic. `known`
 * lists all queues that may ever have had a binding.
 */
function misrouted({ publish, topic, delivered, unbound }: Fanout, known: ReadonlySet<string>): Anomaly[] {
  const isWrong = ({ queue, topic: deliveredTopic }: Delivery) =>
    unbound.has(queue) || !known.has(queue) || deliveredTopic !== topic
  const wrong = delivered.filter(isWrong)
  return wrong.map(({ id, queue, topic: deliveredTopic, event }) => ({
    type: 'misrouted',
    message: `${JSON.stringify(id)}, published to ${topic}, is in ${queue} with topic ${deliveredTopic}, which was not bound to it`,
    events: [...eventsOf(publish), event.index],
  }))
}

/**
 * `lost`: a message was acknowledged and is in no queue. `partial`: a message is in one of its queues and missing in
 * another. If a publish is indeterminate, the message counts only if it was delivered before the drain (index `from`).
 * Otherwise it may have been stored so late that one queue was still being consumed and another no longer.
 */
function missing({ publish, topic, delivered, due }: Fanout, from: number): Anomaly[] {
  const reached = new Set(delivered.map(({ queue }) => queue))
  const missed = due.filter((queue) => !reached.has(queue))
  const isDue = publish.type === 'ok' || delivered.some(({ event }) => event.index < from)
  if (missed.length === 0 || !isDue) return []
  const { id } = fields(publish.invoke.value)
  const how = publish.type === 'ok' ? 'acknowledged' : 'not acknowledged'
  const events = [...eventsOf(publish), ...delivered.map(({ event }) => event.index)]
  if (reached.size === 0) {
    return [{ type: 'lost', message: `${id}, published to ${topic} and acknowledged, is in no queue`, events }]
  }
  const where = `is in ${[...reached].join(', ')} and not in ${missed.join(', ')}`
  return [{ type: 'partial', message: `${id}, published to ${topic} and ${how}, ${where}`, events }]
}
