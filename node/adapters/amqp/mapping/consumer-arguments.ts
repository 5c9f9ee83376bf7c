/** Parses the arguments of `basic.consume`. */
import type { QueueInfo } from '../../../../wire/model/queue-stats.ts'
import { AmqpError } from '../codec/errors.ts'
import type { Table } from '../codec/types.ts'

const PRIORITY_MAX = 2 ** 31

/** Throws AmqpError 406 if the argument `x-priority` is invalid. */
export function priorityIn(table: Table): number {
  const { 'x-priority': given = 0 } = table
  const priority = typeof given === 'number' || typeof given === 'bigint' ? Number(given) : Number.NaN
  if (Number.isInteger(priority) && Math.abs(priority) <= PRIORITY_MAX) return priority
  throw new AmqpError(406, `invalid arg 'x-priority' for a consumer: it must be a whole number of 32 bits`)
}

/**
 * Returns the acknowledgement timeout in milliseconds, or infinity if there is none. A timeout in the consumer's
 * arguments takes precedence. Otherwise the lower of the queue's argument and the queue's policy applies. Throws
 * AmqpError 406.
 */
export function ackTimeoutOf(
  { amqp, policyDefinition }: Pick<QueueInfo, 'amqp' | 'policyDefinition'>,
  table: Table = {},
): number {
  const ofQueue = [amqp?.['x-consumer-timeout'], policyDefinition?.['consumer-timeout']].filter(Boolean).map(Number)
  const timeoutMs = Number(table['x-consumer-timeout'] ?? (ofQueue.length === 0 ? 0 : Math.min(...ofQueue)))
  if (!Number.isInteger(timeoutMs) || timeoutMs < 0) {
    throw new AmqpError(406, `invalid arg 'x-consumer-timeout' for a consumer: it must be a number of milliseconds`)
  }
  return timeoutMs === 0 ? Number.POSITIVE_INFINITY : timeoutMs
}
