/** The header `x-delay` of a message that is published to a delayed exchange. */
import { limits } from '../../../../wire/limits.ts'
import { DELAY_HEADER, delayIn } from '../../../../wire/message/delay-header.ts'
import { AmqpError } from '../codec/errors.ts'
import { editHeaders } from '../codec/properties.ts'
import type { Value } from '../codec/types.ts'

/** Returns the delay in milliseconds, if the value asks for one. Throws AmqpError 406 if it is too long. */
export function delayOf(value: Value): number | undefined {
  const delayMs = delayIn(value)
  if (delayMs === undefined || delayMs <= limits.ageMsMax) return delayMs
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
