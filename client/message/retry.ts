/** The client's own pauses before a message that failed is delivered again. */
export interface RetrySettings {
  /** Pause after the second failure, milliseconds; it doubles with each further one. */
  readonly retryInitialMs: number
  readonly retryMaxMs: number
  /** Whether the user gave pauses. They win over those of the queue then. */
  readonly isOwnRetry: boolean
}

export const defaultRetry: RetrySettings = { retryInitialMs: 100, retryMaxMs: 30_000, isOwnRetry: false }

/** The pause after this attempt. There is none after the first attempt, which mostly failed by chance. */
export function retryPauseMs(attempt: number, { retryInitialMs, retryMaxMs }: RetrySettings): number {
  return attempt <= 1 ? 0 : Math.min(retryMaxMs, retryInitialMs * 2 ** (attempt - 2))
}
