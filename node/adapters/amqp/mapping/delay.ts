/** The header `x-delay` of a message that is published to a delayed exchange. */
import { limits } from '../../../../wire/limits.ts'
import { AmqpError } from '../codec/errors.ts'
import { editHeaders } from '../codec/properties.ts'
import type { Value } from '../codec/types.ts'

export const DELAY_HEADER = 'x-delay'

/**
 * Returns the delay in milliseconds. Undefined unless the value is a positive number, or a string that holds one.
 * Throws AmqpError 406 if the delay is too long.
 */
export function delayOf(value: Value): number | undefined {
  const isNumeric = typeof value === 'number' || typeof value === 'bigint' || typeof value === 'string'
  const delayMs = isNumeric ? Math.trunc(Number(value)) : 0
  if (!(delayMs > 0)) return undefined
  if (delayMs <= limits.ageMsMax) return delayMs
  throw new AmqpError(
    406,
    `invalid header '${DELAY_HEADER}': the delay must be at most ${limits.ageMsMax} milliseconds`,
  )
}

/**
 * Negates the header `x-delay` for consumers, as RabbitMQ's plugin does. So a republished message is not delayed again.
 */
export function withElapsedDelay(properties: Uint8Array, delayMs: number): Uint8Array {
  return editHeaders(properties, { [DELAY_HEADER]: -delayMs })
}
