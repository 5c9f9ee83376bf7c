/**
 * The deliveries to consumers and their settlements, as workloads/recording-consumer.ts records them. Also the rules
 * that hold for every workload: no delivery is seen twice, no message is redelivered after a confirmed ack, none
 * disappears without an ack or reject, and none is stored twice.
 */
import type { Event, Json } from '../history.ts'
import type { Anomaly } from '../workload.ts'
import { eventsOf, fields, type OperationRecord, timeOf } from './operations.ts'

/** One delivery attempt of a message from a queue to a consumer. */
export interface Delivery {
  readonly queue: string
  readonly consumer: string
  /** The message's id, given by the cluster. */
  readonly message: string
  readonly attempt: number
  /** The id that the publisher put into the body. */
  readonly id: Json
  readonly topic: string
  /** Whether the body differs from the published one. */
  corrupt: boolean
  /** How the delivered body differs from the published body, if the consumer has recorded that. */
  difference?: string
  readonly event: Event
  /** Set when the consumer has begun to settle the delivery. */
  settle: { readonly as: string; readonly event: Event } | undefined
  /** Set when the cluster has confirmed the settle. */
  settled: Event | undefined
  /** Set when the consumer no longer holds the delivery: it was lost before the settle, or the settle came too late. */
  lost: Event | undefined
}

/** All deliveries, in the order in which they were recorded. */
export function deliveriesOf(history: readonly Event[]): Delivery[] {
  const deliveries: Delivery[] = []
  const open = new Map<string, Delivery>()
  for (const event of history) {
    if (typeof event.process !== 'string') continue
    const { queue, message, attempt, id, topic, corrupt, difference, as, unsent } = fields(event.value)
    const key = `${event.process} ${message} ${attempt}`
    const delivery = open.get(key)
    const how = typeof difference === 'string' ? { difference } : {}
    if (event.f === 'deliver') {
      const made: Delivery = {
        queue: String(queue),
        consumer: event.process,
        message: String(message),
        attempt: Number(attempt),
        id: id ?? null,
        topic: String(topic),
        corrupt: corrupt === true,
        ...how,
        event,
        settle: undefined,
        settled: undefined,
        lost: undefined,
      }
      deliveries.push(made)
      open.set(key, made)
    } else if (delivery === undefined) continue
    else if (event.f === 'settle') {
      delivery.settle = { as: String(as), event }
      if (corrupt === true && !delivery.corrupt) {
        delivery.corrupt = true
        delivery.difference = `it changed while the consumer held it, and then ${difference}`
      }
    } else if (event.f === 'settled') delivery.settled = event
    else if (event.f === 'lost') {
      delivery.lost ??= event
      // The settle was never sent, so it cannot explain why the message is gone.
      if (unsent === true) delivery.settle = undefined
    }
  }
  return deliveries
}

const indexes = (deliveries: readonly Delivery[]) => deliveries.map(({ event }) => event.index)

/** The anomalies that every workload checks for. Each workload adds its own rules. */
export function anomaliesOf(deliveries: readonly Delivery[]): Anomaly[] {
  return [corruptions, duplicates, repeatedAttempts, resurrections, earlyAttempts].flatMap((rule) => rule(deliveries))
}

/** `corrupt`: a message was delivered with another body than it was published with. */
export function corruptions(deliveries: readonly Delivery[]): Anomaly[] {
  return deliveries
    .filter(({ corrupt }) => corrupt)
    .map(({ id, queue, event, difference }) => ({
      type: 'corrupt',
      message: `${JSON.stringify(id)} was delivered from ${queue} with a different body than it was published with${difference === undefined ? '' : `: ${difference}`}`,
      events: [event.index],
    }))
}

/** `corrupt`: a client could not decode a message, so no handler got it (workers/client-logger.ts). */
export function undecodables(history: readonly Event[]): Anomaly[] {
  return history
    .filter(({ f }) => f === 'undecodable')
    .map(({ value, index }) => {
      const { message, topic } = fields(value)
      return {
        type: 'corrupt',
        message: `${message} on ${topic} was delivered with a body that cannot be decoded`,
        events: [index],
      }
    })
}

/** `repeated`: the same attempt at a message of a queue was made more than once. Attempts count from 1. */
export function repeatedAttempts(deliveries: readonly Delivery[]): Anomaly[] {
  const anomalies: Anomaly[] = []
  for (const group of Map.groupBy(
    deliveries,
    ({ queue, message, attempt }) => `${queue} ${message} ${attempt}`,
  ).values()) {
    const [{ queue, message, attempt }] = group as [Delivery]
    if (!Number.isInteger(attempt) || attempt < 1) {
      anomalies.push({
        type: 'attempts',
        message: `attempt ${attempt} at ${message} of ${queue}`,
        events: indexes(group),
      })
    }
    if (group.length < 2) continue
    const what = `attempt ${attempt} at ${message} of ${queue} was made ${group.length} times`
    anomalies.push({ type: 'repeated', message: what, events: indexes(group) })
  }
  return anomalies
}

/**
 * `resurrected`: a message was redelivered after the cluster had confirmed its ack or reject. The order in the history
 * does not matter: attempt numbers rise, so a higher attempt was made after the one that settled the message.
 */
export function resurrections(deliveries: readonly Delivery[]): Anomaly[] {
  const anomalies: Anomaly[] = []
  for (const group of Map.groupBy(deliveries, ({ queue, message }) => `${queue} ${message}`).values()) {
    const ended = group.filter(isEnded).sort((a, b) => a.attempt - b.attempt)[0]
    if (ended === undefined) continue
    for (const late of group) {
      if (late.attempt <= ended.attempt) continue
      const { queue, message, attempt, settle } = ended
      const what = `${message} of ${queue} was delivered as attempt ${late.attempt} after attempt ${attempt} had a confirmed ${settle!.as}`
      const events = [ended.event.index, settle!.event.index, ended.settled!.index, late.event.index]
      anomalies.push({ type: 'resurrected', message: what, events: events.sort((a, b) => a - b) })
    }
  }
  return anomalies
}

/**
 * `early`: a message was delivered to a second consumer while the first one still held it. The first consumer nacked
 * the message only later, and the cluster confirmed that nack, so the first delivery was still valid. The times
 * compared are those at which the consumers reported the events.
 */
export function earlyAttempts(deliveries: readonly Delivery[]): Anomaly[] {
  const anomalies: Anomaly[] = []
  for (const group of Map.groupBy(deliveries, ({ queue, message }) => `${queue} ${message}`).values()) {
    for (const { attempt, consumer, event, settle, settled } of group) {
      if (settle?.as !== 'nack' || settled === undefined) continue
      for (const late of group) {
        if (late.attempt <= attempt || timeOf(late.event) >= timeOf(settle.event)) continue
        const what = `${late.message} of ${late.queue} was delivered to ${late.consumer} as attempt ${late.attempt} while ${consumer} held attempt ${attempt}`
        const events = [event.index, late.event.index, settle.event.index, settled.index]
        anomalies.push({ type: 'early', message: what, events: events.sort((a, b) => a - b) })
      }
    }
  }
  return anomalies
}

/** Whether the message was acked or rejected, so that it must never be redelivered. */
function isEnded({ settle, settled }: Delivery): boolean {
  return settled !== undefined && settle !== undefined && settle.as !== 'nack'
}

export interface Drained {
  /** The history index from which on all queues had been drained. */
  readonly from: number
  /** Whether the publish of the message with this id was acknowledged. */
  readonly isAcknowledged: (id: Json) => boolean
}

/**
 * `dropped`: a message is gone from its queue, though no consumer has begun to ack or reject its highest attempt seen.
 * A settlement of an earlier attempt does not explain this, since a late settlement never ends a redelivery. The rule
 * applies only to drained queues, and only to messages that were certainly in them before. A message whose publish is
 * indeterminate may be stored after the last poll, and the run may end before its delivery is settled.
 */
export function drops(deliveries: readonly Delivery[], { from, isAcknowledged }: Drained): Anomaly[] {
  const anomalies: Anomaly[] = []
  for (const group of Map.groupBy(deliveries, ({ queue, message }) => `${queue} ${message}`).values()) {
    const [{ queue, message, id, event }] = group as [Delivery]
    if (event.index > from && !isAcknowledged(id)) continue
    const highest = group.reduce((max, { attempt }) => Math.max(max, attempt), 0)
    const last = group.filter(({ attempt }) => attempt === highest)
    if (last.some(({ settle }) => settle !== undefined && settle.as !== 'nack')) continue
    const what = `${message} of ${queue} is gone after attempt ${highest}, though no consumer acked or rejected that attempt`
    anomalies.push({ type: 'dropped', message: what, events: indexes(group) })
  }
  return anomalies
}

/** `duplicated`: a message that was published once is in a queue as two messages. */
export function duplicates(deliveries: readonly Delivery[]): Anomaly[] {
  const anomalies: Anomaly[] = []
  for (const group of Map.groupBy(deliveries, ({ queue, id }) => `${queue} ${JSON.stringify(id)}`).values()) {
    const [{ queue, id }] = group as [Delivery]
    const messages = new Set(group.map(({ message }) => message))
    if (messages.size < 2) continue
    const what = `${JSON.stringify(id)} is in ${queue} ${messages.size} times: ${[...messages].join(', ')}`
    anomalies.push({ type: 'duplicated', message: what, events: indexes(group) })
  }
  return anomalies
}

/**
 * `lost`: a message was acknowledged and never delivered, though all queues were emptied. `publishes` maps ids to
 * publishes.
 */
export function losses(deliveries: readonly Delivery[], publishes: ReadonlyMap<unknown, OperationRecord>): Anomaly[] {
  const delivered = new Set<unknown>(deliveries.map(({ id }) => id))
  return [...publishes]
    .filter(([id, { type }]) => type === 'ok' && !delivered.has(id))
    .map(([id, publish]) => ({
      type: 'lost',
      message: `${id} was acknowledged and never delivered`,
      events: eventsOf(publish),
    }))
}

/**
 * `unexpected`: a message was delivered that was never published, or whose publish was refused. `publishes` maps ids to
 * publishes.
 */
export function unexpectedDeliveries(
  deliveries: readonly Delivery[],
  publishes: ReadonlyMap<unknown, OperationRecord>,
): Anomaly[] {
  const anomalies: Anomaly[] = []
  for (const { id, queue, event } of deliveries) {
    const publish = publishes.get(id)
    if (publish !== undefined && publish.type !== 'fail') continue
    const why = publish === undefined ? 'was never published' : 'was refused'
    const events = [...(publish === undefined ? [] : eventsOf(publish)), event.index]
    anomalies.push({ type: 'unexpected', message: `${JSON.stringify(id)} in ${queue} ${why}`, events })
  }
  return anomalies
}

/**
 * `misrouted`: a message is in a queue that is not bound to its topic. Each queue here is bound only to the topic of
 * its own name. `topicOf` gives the topic that a message was published to, by the id in its body; undefined if unknown.
 */
export function misrouted(deliveries: readonly Delivery[], topicOf: (id: Json) => Json | undefined): Anomaly[] {
  return deliveries.flatMap(({ id, queue, topic, event }) => {
    const published = topicOf(id) ?? topic
    if (topic === queue && published === queue) return []
    const what = `${JSON.stringify(id)}, published to ${published}, is in ${queue} with topic ${topic}`
    return [
      { type: 'misrouted', message: `${what}, and that queue is bound only to its own name`, events: [event.index] },
    ]
  })
}

/**
 * The position of a message in publish order. A message certainly precedes another message if its publish completed
 * before the other's was invoked, or if both belong to one operation and it is listed first.
 */
export interface Placed {
  readonly from: number
  readonly to: number
  readonly place: number
}

/**
 * `reordered`: a consumer got a message after one that was certainly published later. `rows` is in the order of
 * delivery.
 */
export function reorderings(rows: readonly { readonly delivery: Delivery; readonly placed: Placed }[]): Anomaly[] {
  const anomalies: Anomaly[] = []
  let latest = rows[0]
  for (const row of rows) {
    const { delivery, placed } = row
    const isSame = placed.from === latest!.placed.from
    if (placed.to < latest!.placed.from || (isSame && placed.place < latest!.placed.place)) {
      const { queue, consumer, message } = delivery
      const what = `${consumer} got ${message} of ${queue} after ${latest!.delivery.message}, which was published later`
      const events = [placed.from, latest!.placed.from, latest!.delivery.event.index, delivery.event.index]
      anomalies.push({ type: 'reordered', message: what, events })
    } else if (placed.from >= latest!.placed.from) latest = row
  }
  return anomalies
}
