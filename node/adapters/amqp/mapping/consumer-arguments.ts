/** Parses the arguments of `basic.consume`. */
import type { QueueSettings } from '../../../../wire/model/queue-settings.ts'
import { AmqpError } from '../codec/errors.ts'
import type { Table } from '../codec/types.ts'

const PRIORITY_MAX = 2 ** 31

/**
 * Returns the consumer's priority from its argument `x-priority`, by default 0. Throws AmqpError 406 if it is invalid.
 */
export function priorityIn(table: Table): number {
  const { 'x-priority': given = 0 } = table
  const priority = typeof given === 'number' || typeof given === 'bigint' ? Number(given) : Number.NaN
  if (Number.isInteger(priority) && Math.abs(priority) <= PRIORITY_MAX) return priority
  throw new AmqpError(406, `invalid arg 'x-priority' for a consumer: it must be a whole number of 32 bits`)
}

/**
 * Returns the acknowledgement timeout, milliseconds; infinity if there is none. The consumer's argument overrides the
 * queue's. Throws AmqpError 406.
 */
export function ackTimeoutOf({ amqp }: QueueSettings, table: Table = {}): number {
  const timeoutMs = Number(table['x-consumer-timeout'] ?? amqp?.['x-consumer-timeout'] ?? 0)
  if (!Number.isInteger(timeoutMs) || timeoutMs < 0) {
    throw new AmqpError(406, `invalid arg 'x-consumer-timeout' for a consumer: it must be a number of milliseconds`)
  }
  return timeoutMs === 0 ? Number.POSITIVE_INFINITY : timeoutMs
}
