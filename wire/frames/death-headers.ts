/**
 * The headers `x-first-death-*` and `x-last-death-*`, which RabbitMQ adds to a dead letter. AMQP consumers get them, and
 * the state machine routes by them, so their names and values belong to the machine version.
 */
import type { DeathReason } from './deliver.ts'

export const amqpDeathReasons: Readonly<Record<DeathReason, string>> = {
  rejected: 'rejected',
  failed: 'delivery_limit',
  expired: 'expired',
  length: 'maxlen',
}

export function deathHeadersOf<Value>(
  which: 'first' | 'last',
  death: Readonly<Record<string, Value | undefined>>,
): Record<string, Value> {
  const known = ['exchange', 'queue', 'reason'].filter((field) => death[field] !== undefined)
  return Object.fromEntries(known.map((field) => [`x-${which}-death-${field}`, death[field]!]))
}
