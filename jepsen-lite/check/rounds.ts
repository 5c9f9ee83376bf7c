/**
 * Rules for messages that cycle from their queue to the dead-letter queue and back. Each redrive begins a new *round*,
 * in which attempts count from 1 again. Deliveries record their round after the queue, as in `jobs 2`, so the rules for
 * every workload hold for each round separately. The rules here hold across rounds.
 */
import type { Anomaly } from '../workload.ts'
import type { Delivery } from './deliveries.ts'

export function roundOf({ queue }: Delivery): number {
  return Number(queue.split(' ')[1])
}

/** Returns the delivery's queue name without the round number that the workload appends to it. */
export function queueOf({ queue }: Delivery): string {
  return queue.split(' ')[0]!
}

/** `dropped`: all queues are empty, though no consumer began to ack or move the message in its last observed round. */
export function droppedRounds(deliveries: readonly Delivery[], finish: readonly string[]): Anomaly[] {
  const anomalies: Anomaly[] = []
  for (const [message, group] of Map.groupBy(deliveries, ({ message }) => message)) {
    const last = group.reduce((max, delivery) => Math.max(max, roundOf(delivery)), 0)
    const ofLast = group.filter((delivery) => roundOf(delivery) === last)
    if (ofLast.some(({ settle }) => settle !== undefined && finish.includes(settle.as))) continue
    const what = `${message} is gone after round ${last}, though no consumer accepted it`
    anomalies.push({ type: 'dropped', message: what, events: ofLast.map(({ event }) => event.index) })
  }
  return anomalies
}

/** `revived`: a message returned as a dead letter after the cluster had confirmed its ack or move. */
export function revivals(deliveries: readonly Delivery[], finish: readonly string[]): Anomaly[] {
  const anomalies: Anomaly[] = []
  for (const [message, group] of Map.groupBy(deliveries, ({ message }) => message)) {
    const done = group.find(({ settle, settled }) => settled !== undefined && finish.includes(settle?.as ?? ''))
    if (done === undefined) continue
    const late = group.find((delivery) => roundOf(delivery) > roundOf(done))
    if (late === undefined) continue
    const what = `${message} was delivered in round ${roundOf(late)} after it was accepted in round ${roundOf(done)}`
    anomalies.push({ type: 'revived', message: what, events: [done.event.index, late.event.index] })
  }
  return anomalies
}
