/**
 * Waits in tests for a condition, with a deadline, and checks it repeatedly. Tests never wait for a fixed time, which
 * is too long on one machine and too short on another.
 */

export interface EventuallyOptions {
  /** Gives up after this many milliseconds. Default 60,000: the limit is for hangs, and a slow machine must not reach it. */
  readonly withinMs?: number
  /** A description of the condition, for the error message. */
  readonly what?: string
  /** Milliseconds between two checks. Default 10. A costly check should leave more CPU time to the work that it awaits. */
  readonly pollMs?: number
}

/**
 * Resolves with the first value of `check` that is neither undefined, null nor false. A throw counts as "not yet". The
 * last error thrown is the cause of the error at the deadline.
 */
export async function eventually<T>(
  check: () => T | Promise<T>,
  { withinMs = 60_000, what = check.toString(), pollMs = 10 }: EventuallyOptions = {},
): Promise<Exclude<T, undefined | null | false>> {
  const deadline = performance.now() + withinMs
  let cause: unknown
  for (;;) {
    try {
      const value = await check()
      if (value !== undefined && value !== null && value !== false) {
        return value as Exclude<T, undefined | null | false>
      }
      cause = undefined
    } catch (error) {
      cause = error
    }
    if (performance.now() >= deadline) throw new Error(`not within ${withinMs} ms: ${what}`, { cause })
    await new Promise((resolve) => setTimeout(resolve, pollMs))
  }
}
