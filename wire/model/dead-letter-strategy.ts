/** The one argument of an AMQP declaration that a queue can change, since releases up to 0.7.0 did not store it. */
import { isObject } from '../guards.ts'

export const STRATEGY = 'x-dead-letter-strategy'

/** Returns the part of a queue's setting `amqp` that cannot change. */
export function withoutStrategy(amqp: unknown): unknown {
  if (!isObject(amqp)) return amqp
  const { [STRATEGY]: _, ...others } = amqp
  return others
}
