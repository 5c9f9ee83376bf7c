/**
 * Extracts the messages that the receives of one queue got, and finds the anomalies that the linearizability search
 * (fifo-queue.ts) cannot show:
 *
 * - `unexpected`: a received value is not an id.
 * - `repeated`: the same attempt at a message was made twice, and not both were acked. Attempts count from 1.
 * - `resurrected`: a message was redelivered after a confirmed ack, and the later receive's own ack is indeterminate.
 */
import type { Json } from '../history.ts'
import type { Anomaly } from '../workload.ts'
import { eventsOf, fields, type OperationRecord } from './operations.ts'

export interface Received {
  readonly done: OperationRecord
  /** NaN if the received value is not an id. */
  readonly id: number
  readonly attempt: number
  /** Whether the ack was confirmed. */
  readonly isAcked: boolean
}

/** The messages that receives and drains got, in the order of their invocations. */
export function receivedOf(operations: readonly OperationRecord[]): Received[] {
  return operations.flatMap((done): Received[] => {
    const { f, type, end } = done
    const results = fields(end?.value ?? null)
    const item = ({ id, attempt }: { readonly [key: string]: Json }, isAcked: boolean) => ({
      done,
      id: typeof id === 'number' ? id : Number.NaN,
      attempt: Number(attempt),
      isAcked,
    })
    if (f === 'drain') return Array.isArray(results.got) ? results.got.map((each) => item(fields(each), true)) : []
    // A receive that found the queue empty records no `attempt`, and is left out.
    return f === 'receive' && type !== 'fail' && results.attempt !== undefined ? [item(results, type === 'ok')] : []
  })
}

export function checkReceived(queue: string, received: readonly Received[]): Anomaly[] {
  const messages = Map.groupBy(received, ({ id }) => id)
  const strange = messages.get(Number.NaN) ?? []
  messages.delete(Number.NaN)
  const ofMessages = [...messages.values()]
  return [
    ...strange.map((item) => unexpected(queue, item)),
    ...ofMessages.flatMap((ofMessage) => [...repeated(queue, ofMessage), ...resurrected(queue, ofMessage)]),
  ]
}

function unexpected(queue: string, { done }: Received): Anomaly {
  const message = `${queue}: process ${done.process} got a value that is not an id`
  return { type: 'unexpected', message, events: eventsOf(done) }
}

function repeated(queue: string, ofMessage: readonly Received[]): Anomaly[] {
  return [...Map.groupBy(ofMessage, ({ attempt }) => attempt)].flatMap(([attempt, group]) => {
    const isAttempt = Number.isInteger(attempt) && attempt > 0
    if (isAttempt && (group.length === 1 || group.every(({ isAcked }) => isAcked))) return []
    const how = isAttempt ? `was made ${group.length} times` : 'is not a valid attempt number'
    const events = group.flatMap(({ done }) => eventsOf(done))
    return [{ type: 'repeated', message: `${queue}: attempt ${attempt} at ${group[0]!.id} ${how}`, events }]
  })
}

function resurrected(queue: string, ofMessage: readonly Received[]): Anomaly[] {
  const acked = ofMessage.find(({ isAcked }) => isAcked)
  if (acked === undefined) return []
  return ofMessage
    .filter(({ attempt, isAcked }) => !isAcked && attempt > acked.attempt)
    .map(({ done, id, attempt }) => ({
      type: 'resurrected',
      message: `${queue}: ${id} was delivered as attempt ${attempt} after attempt ${acked.attempt} had a confirmed ack`,
      events: [...eventsOf(acked.done), ...eventsOf(done)],
    }))
}
