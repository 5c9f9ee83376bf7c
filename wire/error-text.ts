/**
 * Returns the message of an error. Anything can be thrown, even a value that has no message and cannot be turned into a
 * string.
 */
export function errorText(error: unknown): string {
  try {
    // If connecting fails for all addresses of a host name, Node throws an AggregateError with an empty message. It
    // holds one error for each address.
    if (error instanceof AggregateError && error.message === '') return error.errors.map(errorText).join(', ')
    const message = error instanceof Error ? error.message : error
    return typeof message === 'object' && message !== null ? (JSON.stringify(message) ?? 'an object') : String(message)
  } catch {
    return 'an error without a readable text'
  }
}
