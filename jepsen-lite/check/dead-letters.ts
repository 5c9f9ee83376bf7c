/**
 * Accounts for messages that cycle from their queue to the dead-letter queue and back (rounds.ts).
 *
 * Anomalies: lost, dropped, revived, corrupt, unexpected, duplicated, repeated, resurrected, early.
 */
import type { Event } from '../history.ts'
import type { CheckResult } from '../workload.ts'
import { anomaliesOf, deliveriesOf, losses, unexpectedDeliveries } from './deliveries.ts'
import { countOf, fields, isDrained, operationsOf, resultOf } from './operations.ts'
import { droppedRounds, revivals, roundOf } from './rounds.ts'

export interface DeadLettersOptions {
  /** How many slots must have completed their drain before a message can be reported as lost. */
  readonly concurrency: number
}

export function checkDeadLetters(history: readonly Event[], { concurrency }: DeadLettersOptions): CheckResult {
  const operations = operationsOf(history)
  const drained = isDrained(operations, concurrency)
  const deliveries = deliveriesOf(history)
  const publishes = new Map<unknown, (typeof operations)[number]>()
  for (const operation of operations) {
    if (operation.f === 'publish') publishes.set(fields(operation.invoke.value).id, operation)
  }
  const anomalies = [
    ...(drained ? [...losses(deliveries, publishes), ...droppedRounds(deliveries, ['ack'])] : []),
    ...unexpectedDeliveries(deliveries, publishes),
    ...anomaliesOf(deliveries),
    ...revivals(deliveries, ['ack']),
  ]
  const rounds = deliveries.map(roundOf)
  const counts = {
    ...countOf(operations, 'publish'),
    ...countOf(operations, 'redrive'),
    deliveries: deliveries.length,
    secondRounds: rounds.filter((round) => round === 1).length,
    laterRounds: rounds.filter((round) => round > 1).length,
  }
  return resultOf(anomalies, counts, drained)
}
