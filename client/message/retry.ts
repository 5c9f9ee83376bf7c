/** The client's backoff before the redelivery of a failed message. */
export interface RetrySettings {
  /** The backoff after the second failure, milliseconds. It doubles with each further failure. */
  readonly retryInitialMs: number
  readonly retryMaxMs: number
  /** Whether the application set the backoff. It then overrides the queue's rule. */
  readonly isOwnRetry: boolean
}

export const defaultRetry: RetrySettings = { retryInitialMs: 100, retryMaxMs: 30_000, isOwnRetry: false }

/** The backoff after this attempt. There is none after the first, since most first failures are transient. */
export function backoffMs(attempt: number, { retryInitialMs, retryMaxMs }: RetrySettings): number {
  return attempt <= 1 ? 0 : Math.min(retryMaxMs, retryInitialMs * 2 ** (attempt - 2))
}
