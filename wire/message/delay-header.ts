/** The header with which a publisher asks a delayed exchange for a delay. Consumers get it negated. */
export const DELAY_HEADER = 'x-delay'

/** Returns the delay in milliseconds. Undefined unless the value is a positive number, or a string that holds one. */
export function delayIn(value: unknown): number | undefined {
  const isNumeric = typeof value === 'number' || typeof value === 'bigint' || typeof value === 'string'
  const delayMs = isNumeric ? Math.trunc(Number(value)) : 0
  return delayMs > 0 ? delayMs : undefined
}
