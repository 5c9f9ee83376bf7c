/**
 * The checker of workloads/sqs/. It accounts for each message by the rules of check/deliveries.ts, and adds those of
 * visibility timeouts and of message groups.
 *
 * Sends are operations `send` with `{ queue, ids }`, and a `group` for a FIFO queue. They are completed with
 * `{ messages: [{ id, type, message }] }`. Deliveries from a FIFO queue have their `group` and their `sequence` number.
 */
import type { Event, Json } from '../../history.ts'
import type { Anomaly, CheckContext, CheckResult } from '../../workload.ts'
import { anomaliesOf, type Delivery, drops, losses, unexpectedDeliveries } from '../deliveries.ts'
import { type Message, messagesOf, placesOf } from '../fifo.ts'
import { countOf, drainedFrom, eventsOf, fields, isDrained, operationsOf, resultOf } from '../operations.ts'
import { groupAnomalies } from './groups.ts'
import {
  deniedHandles,
  earlyRedeliveries,
  lateResurrections,
  receiptsOf,
  withoutLateConfirmation,
} from './visibility.ts'

export function checkSqs(history: readonly Event[], { concurrency }: Pick<CheckContext, 'concurrency'>): CheckResult {
  const operations = operationsOf(history)
  const drained = isDrained(operations, concurrency)
  const messages = operations.filter(({ f }) => f === 'send').flatMap(messagesOf)
  const confirmed = messages.filter(({ publish }) => publish.type === 'ok')
  const sends = new Map(messages.map(({ id, publish }) => [id, publish]))
  const receipts = receiptsOf(history)
  const deliveries = receipts.map(withoutLateConfirmation)
  const ofFifo = receipts.filter(({ queue }) => queue.endsWith('.fifo'))
  const emptied = { from: drainedFrom(operations), isAcknowledged: (id: Json) => sends.get(id)?.type === 'ok' }
  const anomalies = [
    ...(drained ? [...losses(deliveries, sends), ...drops(withoutDeletedByAnyHandle(deliveries), emptied)] : []),
    ...unexpectedDeliveries(deliveries, sends),
    ...mismatches(deliveries, messages),
    ...anomaliesOf(deliveries),
    ...lateResurrections(receipts),
    ...earlyRedeliveries(receipts),
    ...groupAnomalies(ofFifo, placesOf(confirmed)),
    ...deniedHandles(receipts),
    ...deniedQueues(history),
  ]
  const delivered = new Set(deliveries.map(({ id }) => id))
  const deletions = (all: readonly Delivery[]) => all.filter(({ settled }) => settled !== undefined).length
  const counts = {
    ...countOf(operations, 'send'),
    ...countOf(operations, 'receive'),
    confirmed: confirmed.length,
    delivered: delivered.size,
    deliveries: deliveries.length,
    fifoDeliveries: ofFifo.length,
    redeliveries: deliveries.filter(({ attempt }) => attempt > 1).length,
    recovered: messages.filter(({ id, publish }) => publish.type === 'info' && delivered.has(id)).length,
    timelyDeletions: deletions(deliveries),
    lateDeletions: deletions(receipts) - deletions(deliveries),
  }
  return resultOf(anomalies, counts, drained)
}

/**
 * `misrouted`: a message is in another queue or group than it was sent to. `misnamed`: a message was delivered with
 * another id than its sender was given, even if the send was retried.
 */
function mismatches(deliveries: readonly Delivery[], messages: readonly Message[]): Anomaly[] {
  const byId = new Map(messages.map((message) => [message.id, message]))
  return deliveries.flatMap(({ id, queue, message, event }) => {
    const { publish, place = 0 } = byId.get(id) ?? {}
    if (publish === undefined) return []
    const events = [...eventsOf(publish), event.index]
    const sent = fields(publish.invoke.value)
    const { group = null } = fields(event.value)
    if (sent.queue !== queue || (sent.group ?? null) !== group) {
      return [{ type: 'misrouted', message: `${id} was delivered from ${queue} with the group ${group}`, events }]
    }
    const results = fields(publish.end?.value ?? null).messages
    const { message: name = message } = fields((Array.isArray(results) && results[place]) || null)
    if (name === message) return []
    return [{ type: 'misnamed', message: `${id} was confirmed as ${name} and delivered as ${message}`, events }]
  })
}

/** In a standard SQS queue, the receipt handle of any delivery attempt deletes the message. */
function withoutDeletedByAnyHandle(deliveries: readonly Delivery[]): Delivery[] {
  const deleted = new Set(deliveries.flatMap(({ settle, message }) => (settle === undefined ? [] : [message])))
  return deliveries.filter(({ queue, message }) => queue.endsWith('.fifo') || !deleted.has(message))
}

/** `denied`: a node said that a queue does not exist. */
function deniedQueues(history: readonly Event[]): Anomaly[] {
  return history.flatMap((event) => {
    const error = String(event.error ?? fields(event.value).error)
    if (!/^(QueueDoesNotExist|NonExistentQueue):/.test(error)) return []
    return [{ type: 'denied', message: `a call got ${error}`, events: [event.index] }]
  })
}
