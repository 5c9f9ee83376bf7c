/**
 * Like `instanceof Error`, but also true for an error of another realm. Jest runs each test in a realm of its own, while
 * the errors of Node's modules belong to the main one.
 */
export function isError(value: unknown): value is Error {
  return value instanceof Error || Object.prototype.toString.call(value) === '[object Error]'
}

/** Like `instanceof AggregateError`, but also true for an error of another realm. */
export function isAggregateError(value: unknown): value is AggregateError {
  if (value instanceof AggregateError) return true
  return isError(value) && value.name === 'AggregateError' && Array.isArray((value as AggregateError).errors)
}

/**
 * Returns the message of an error. Anything can be thrown, even a value that has no message and cannot be turned into a
 * string.
 */
export function errorText(error: unknown): string {
  try {
    // If connecting fails for all addresses of a host name, Node throws an AggregateError with an empty message. It
    // holds one error for each address.
    if (isAggregateError(error) && error.message === '') return error.errors.map(errorText).join(', ')
    const message = isError(error) ? error.message : error
    return typeof message === 'object' && message !== null ? (JSON.stringify(message) ?? 'an object') : String(message)
  } catch {
    return 'an error without a readable text'
  }
}
